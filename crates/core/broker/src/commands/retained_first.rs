//! Tells a connection when its live QoS 0 messages must wait behind retained messages ([`ServerPacket::AwaitsRetained`]).
//!
//! QoS 1 and 2 wait behind a replay in the session's queue. Live QoS 0 bypasses the log, so it waits in the client's node, which limits
//! that wait. It goes on when the replay ends (`outbound/replaying.rs`), before the queue does: QoS 1 must not overtake the QoS 0 before
//! it.
//!
//! A replay may itself have to wait for a queue. Live QoS 0 then waits from the start only for a new filter. Many clients subscribe again
//! after each reconnect, and their live messages should not wait for their backlog.

use alloc::vec::Vec;

use quartet_packet::TopicFilter;

use crate::broker::Broker;
use crate::stores::retained::lookup::LookupStep;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::old_rule::OldRule;
use crate::values::receiver::SessionSlot;

/// The steps of the search for a first retained message. After these, the filter is taken to have one.
const LOOK_AHEAD: usize = 8;

impl Broker {
    /// Holds live QoS 0 back for a new filter whose replay cannot begin yet, unless that has nothing to send.
    pub(crate) fn hold_live_qos0_behind_retained(
        &self,
        slot: SessionSlot,
        filter: &TopicFilter,
        effects: &mut Effects,
    ) {
        if self.receivers.sessions.get(slot).is_none_or(|session| session.outbound.replays_retained()) {
            return;
        }
        let mut from = Vec::new();
        for _ in 0..LOOK_AHEAD {
            match self.store.retained.seek(filter.as_bytes(), &from) {
                LookupStep::Done => return,
                LookupStep::SkipTo(to) => from = to,
                LookupStep::Match { .. } => break,
            }
        }
        self.set_qos0_hold(slot, true, effects);
    }

    pub(crate) fn set_qos0_hold(&self, slot: SessionSlot, awaits: bool, effects: &mut Effects) {
        let client = self.receivers.sessions.get(slot).filter(|session| session.link.is_none());
        if let Some(to) = client.and_then(|session| self.cluster.live(session))
            && !self.cluster.replays(OldRule::BeforeRetainedFirst)
        {
            effects.push(send(to, ServerPacket::AwaitsRetained(awaits)));
        }
    }
}
