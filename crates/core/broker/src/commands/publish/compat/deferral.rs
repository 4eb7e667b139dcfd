//! Before cluster version 9: makes the PUBLISH of an MQTT 3.x client wait, unacknowledged, while there is no room for it.
//!
//! MQTT 3.x cannot reject a message. So the client gets no answer, and its connection proposes the message again. Until that succeeds, the
//! client's later messages are deferred too, which keeps their order. What is full may be a queue that must not drop messages (policy
//! `Keep`), the store of delayed or of retained messages, or the table of idempotency keys.

use alloc::boxed::Box;

use crate::broker::Broker;
use crate::commands::publish::holding::GoesOn;
use crate::gate::fan_out::FanOut;
use crate::gate::idempotency::Keyed;
use crate::mutant;

use crate::values::effect::ServerPacket;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::old_rule::OldRule;
use crate::values::publish::{KeyRefusal, Publish};

impl Publish {
    /// Returns `None` if the PUBLISH has gone back to its connection.
    pub(in crate::commands::publish) fn defer_by_old_rules(
        &self,
        keyed: Option<Keyed>,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Option<GoesOn> {
        if !self.defer_if_no_room(keyed, broker, effects) {
            return Some(GoesOn { room: None });
        }
        self.clone().return_to_connection(broker, effects);
        None
    }

    /// Returns true if this PUBLISH has to wait. The session records the first one that waits, until there is room for it.
    fn defer_if_no_room(&self, keyed: Option<Keyed>, broker: &mut Broker, effects: &mut Effects) -> bool {
        let Some(packet_id) = self.packet_id else { return false };
        let Some(session) = broker.receivers.sessions.get(self.session) else { return false };
        if session.version.is_v5() {
            return false;
        }
        let first_deferred = session.deferred;
        let own_waiting = session.waiting();
        let is_duplicate = self.is_duplicate_awaiting_pubrel(packet_id, keyed, session, broker);
        if first_deferred.is_some_and(|first| first != packet_id) {
            // A duplicate never waits. Its PUBREL could overtake it, and it would then be a new message.
            if is_duplicate && !broker.cluster.replays(OldRule::BeforeStandardFirst) {
                return false;
            }
            if !mutant!(broker.cluster.mutants, DeferredOvertaken) {
                return true;
            }
        }

        let waits = !is_duplicate && !self.try_make_room(keyed, own_waiting, broker, effects);
        if first_deferred.is_some() != waits {
            let deferred = if waits { Some(packet_id) } else { None };
            broker.receivers.sessions.change(self.session, |session| session.deferred = deferred);
        }
        waits
    }

    /// Returns a deferred PUBLISH to its connection, which proposes it again.
    pub(in crate::commands::publish) fn return_to_connection(self, broker: &Broker, effects: &mut Effects) {
        let session = broker.receivers.sessions.get(self.session);
        let is_first = session.is_some_and(|session| session.deferred == self.packet_id);
        effects
            .send(self.connection, || ServerPacket::Deferred { publish: Box::new(self.detach()), is_first });
    }

    /// Returns whether a new message may go on. Others may be evicted for it. If a limit stops it, that is counted. `own_waiting` is the
    /// number of messages in the publisher's own queue.
    fn try_make_room(
        &self,
        keyed: Option<Keyed>,
        own_waiting: u64,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> bool {
        if let Some(keyed) = keyed
            && self.reason_to_refuse(broker).is_none()
        {
            match broker.try_key(keyed) {
                Err(KeyRefusal::NoRoom) => {
                    broker.count_key_refusal(KeyRefusal::NoRoom);
                    return false;
                }
                // The message will be dropped, so it needs no room.
                Err(KeyRefusal::Repeated) => return true,
                Ok(_) | Err(KeyRefusal::OtherContent) => {}
            }
        }
        let Some(limit) = self.make_room_or_find_blocking_limit(own_waiting, broker, effects) else {
            return true;
        };
        broker.queues().count_refused(limit);
        false
    }

    /// Finds the limit that has no room for the message. One that will be refused needs none.
    fn make_room_or_find_blocking_limit(
        &self,
        own_waiting: u64,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Option<Limit> {
        if broker.cluster.settings.wait_for_room
            && self.message.retain
            && self.reason_to_refuse(broker).is_none()
            && let Some(limit) = broker.expire_then_check_session_limits(self.session, &self.message, effects)
        {
            return Some(limit);
        }
        if let Some(delay) = broker.cluster.delay_of(&self.message.topic) {
            // Make the publisher wait for disk space only if something besides its own queue uses that space. While it waits, it cannot
            // acknowledge messages, so its own queue would never drain.
            let is_space_shared = !broker.store.delayed.is_empty()
                || broker.receivers.waiting() > own_waiting
                || broker.ledger().streams_keep();
            if !is_space_shared || self.reason_to_refuse(broker).is_some() {
                return None;
            }
            let session = broker.receivers.sessions.get(self.session);
            let user = session.map(|session| session.principal.0.clone()).unwrap_or_default();
            return broker.admit_delayed(&delay, user.as_str(), self.message.size(), effects).err();
        }
        let may_be_full =
            broker.ledger().streams_keep() || broker.ledger().may_keep() && broker.receivers.waiting() > 0;
        if !may_be_full || self.reason_to_refuse(broker).is_some() {
            return None;
        }
        FanOut::for_new_message(broker, self.message.clone(), Some(self.session)).blocking_limit(
            self.session,
            broker,
            effects,
        )
    }
}
