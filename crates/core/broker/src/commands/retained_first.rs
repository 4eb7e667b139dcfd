//! Tells a connection when its live QoS 0 messages must wait behind retained messages ([`ServerPacket::AwaitsRetained`]).
//!
//! QoS 1 and 2 wait behind a replay in the session's queue. Live QoS 0 bypasses the log, so it waits in the client's node. It does so from
//! the SUBSCRIBE of a new filter until the last replay ends. A filter that is subscribed again behind a backlog holds it only once its replay
//! begins: many clients do that after each reconnect, and would get nothing live until their whole queue is empty.

use alloc::vec::Vec;

use quartet_packet::TopicFilter;

use crate::broker::Broker;
use crate::stores::retained::lookup::LookupStep;
use crate::values::capability::Capability;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::receiver::SessionSlot;

/// The steps of the search for a first retained message. After these, the filter is taken to have one.
const LOOK_AHEAD: usize = 8;

impl Broker {
    /// Whether a subscription of the session has still to get retained messages.
    pub(crate) fn awaits_retained(&self, slot: SessionSlot) -> bool {
        let session = self.receivers.sessions.get(slot);
        session.is_some_and(|session| session.outbound.replays().of_retained().next().is_some())
    }

    /// Holds live QoS 0 back for a new filter whose replay is pending, unless that has nothing to send. Without a queue the replay begins
    /// at once, and [`follow_replays`](Self::follow_replays) does this.
    pub(crate) fn hold_live_for(&self, slot: SessionSlot, filter: &TopicFilter, effects: &mut Effects) {
        if self.receivers.sessions.get(slot).is_none_or(|session| session.outbound.queue().is_empty()) {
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
        self.tell_awaits_retained(slot, true, effects);
    }

    /// Holds or releases live QoS 0, after a step that may have begun or ended a replay. Call it only if the session awaited retained
    /// messages before that step.
    pub(crate) fn follow_replays(&self, slot: SessionSlot, effects: &mut Effects) {
        let Some(session) = self.receivers.sessions.get(slot) else { return };
        match session.outbound.replays().of_retained().next() {
            Some((_, first)) if first.position > session.outbound.front_position() => {}
            first => self.tell_awaits_retained(slot, first.is_some(), effects),
        }
    }

    fn tell_awaits_retained(&self, slot: SessionSlot, awaits: bool, effects: &mut Effects) {
        let client = self.receivers.sessions.get(slot).filter(|session| session.link.is_none());
        if let Some(to) = client.and_then(|session| self.cluster.live(session))
            && self.cluster.has(Capability::RetainedFirst)
        {
            effects.push(send(to, ServerPacket::AwaitsRetained(awaits)));
        }
    }
}
