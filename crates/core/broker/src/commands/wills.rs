//! When a session's will is kept, published or dropped.
//!
//! The will is part of the session, and `apply` publishes it in the same step that ends the connection or the session. So it is published
//! exactly once, after everything that the client published and before anything of its next connection. No node has to propose it.
//!
//! Many wills can be due at once: when a node is lost, many sessions expire, or many delays end together. They are then published in the
//! bounded steps of `commands/background.rs`, at one work unit for each receiver. Delays are exact to about a second, like replicated time.

use alloc::boxed::Box;
use core::num::NonZeroU64;

use quartet_packet::QoS;

use crate::broker::Broker;
use crate::commands::connect::Will;
use crate::gate::fan_out::FanOut;
use crate::gate::inbound::{Content, Publisher};
use crate::receivers::session::inbound::content_hash;
use crate::receivers::session::will::SessionWill;
use crate::stores::dead_letters::letter::DeadReason;
use crate::stores::flapping::Device;
use crate::stores::retained::publisher as client_hash;
use crate::values::capability::Capability;
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::faults::FaultKind;
use crate::values::limit::Limit;
use crate::values::message::Message;
use crate::values::message::stored::StoredMessage;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::timestamp::Timestamp;

impl Broker {
    /// Drops the session's previous will, and stores the will of its new connection, if there is one.
    pub(crate) fn replace_will(&mut self, slot: SessionSlot, will: Option<Will>, effects: &mut Effects) {
        self.drop_will(slot, effects);
        let Some(Will { mut message, delay_interval }) = will else {
            return;
        };
        if !self.receivers.links.is_empty() && !self.cluster.replays(OldRule::BeforeRelay) {
            message.published_by = self.receivers.sessions.get(slot).map(|session| session.as_publisher());
        }
        if message.retain
            && !self.cluster.replays(OldRule::BeforeRetainedOrigin)
            && let Some(session) = self.receivers.sessions.get(slot)
        {
            message.record_publisher(session.as_publisher());
        }
        let fingerprint = self
            .receivers
            .sessions
            .get(slot)
            .and_then(|session| self.fingerprint_of_will(session.principal.0.as_bytes(), &message));
        let handle = self.store.messages.allocate_handle();
        let stored = StoredMessage::new(handle, &message);
        self.store.messages.add_references(handle, stored.size, 1);
        message.id = self.cluster.message_id(handle);
        effects.push(Effect::Store { handle, message });
        self.receivers.sessions.change(slot, |session| {
            session.will =
                Some(Box::new(SessionWill { message: stored, delay_interval, due_at: None, fingerprint }));
        });
    }

    /// Drops the will ([MQTT-3.14.4-3], [MQTT-3.1.3-9]).
    pub(crate) fn drop_will(&mut self, slot: SessionSlot, effects: &mut Effects) {
        if let Some(will) = self.take_will(slot) {
            self.store.messages.release(will.message.handle, effects);
        }
    }

    /// Schedules the will of a connection that ended at the time `at` without a normal DISCONNECT. The will is due after its delay, or when
    /// the session ends if that is earlier ([MQTT-3.1.2-8]). Call this after the session's expiry is set. Returns the cost in work units of
    /// publishing a will that is already due.
    pub(crate) fn arm_will(&mut self, slot: SessionSlot, at: Timestamp, effects: &mut Effects) -> u32 {
        if self.receivers.sessions.get(slot).is_none_or(|session| session.will.is_none()) {
            return 0;
        }
        self.receivers.sessions.change(slot, |session| {
            let ends = session.expires_at;
            if let Some(will) = &mut session.will {
                let due_at = at.plus_seconds(will.delay_interval);
                will.due_at = Some(ends.map_or(due_at, |ends| due_at.min(ends)));
            }
        });
        self.publish_due_will(slot, effects)
    }

    /// Publishes the will if it is due. Returns the cost in work units.
    pub(crate) fn publish_due_will(&mut self, slot: SessionSlot, effects: &mut Effects) -> u32 {
        let due = self.receivers.sessions.get(slot).and_then(|session| session.will.as_ref()?.due_at);
        if due.is_some_and(|at| at <= self.cluster.time) { self.publish_will(slot, effects) } else { 0 }
    }

    /// Publishes the will, if there is one. Returns the cost in work units: one for each receiver.
    pub(crate) fn publish_will(&mut self, slot: SessionSlot, effects: &mut Effects) -> u32 {
        let Some(will) = self.take_will(slot) else {
            return 0;
        };
        // The will may be denied now: the ACL may have changed since CONNECT, or the will was not checked then.
        let fingerprint = will.fingerprint;
        let Ok(accepted) =
            self.admit_message(Publisher::Will(slot), Content::Stored(will.message.clone()), effects)
        else {
            self.set_denied_will_aside(slot, &will.message, effects);
            return 0;
        };
        self.note_will_at_limit(slot, fingerprint, accepted.exceeds_limit);
        let work = accepted.copy_count();
        accepted.publish(self, effects);
        self.counts.counters.wills_published += 1;
        work
    }

    /// Keeps a will that the ACL denies as a dead letter. That of a client which an operator has locked out is meant to be dropped.
    fn set_denied_will_aside(&mut self, slot: SessionSlot, will: &StoredMessage, effects: &mut Effects) {
        self.counts.counters.wills_denied += 1;
        if self.cluster.has(Capability::SafeDefaults)
            && will.qos > QoS::AtMostOnce
            && self.revocation(slot).is_none()
        {
            let letter =
                self.unpublished_letter(DeadReason::WillDenied, self.letter_client(slot), will, None);
            self.keep_letter(letter, effects);
        }
        self.store.messages.release(will.handle, effects);
    }

    fn note_will_at_limit(
        &mut self,
        slot: SessionSlot,
        fingerprint: Option<NonZeroU64>,
        exceeds_limit: bool,
    ) {
        if !exceeds_limit && self.receivers.flapping.0.is_empty() {
            return;
        }
        let Some(session) = self.receivers.sessions.get(slot) else { return };
        let connected_in = session.last_connect;
        let by_id = Device::ClientId(client_hash(self.cluster.seed, session.client_id.as_bytes()));
        let by_will = fingerprint.map(|fingerprint| Device::UserAndWill(fingerprint.get()));
        let now = self.cluster.time;
        let flapping = &mut self.receivers.flapping;
        if !exceeds_limit {
            for device in by_will.into_iter().chain([by_id]) {
                flapping.forget_device(device);
            }
            return;
        }
        if let Some(by_will) = by_will
            && !flapping.has_recent_will(by_id, now)
            && !flapping.has_will_after(by_will, connected_in)
        {
            flapping.count_will(by_will, now, self.cluster.index);
        }
        flapping.count_will(by_id, now, self.cluster.index);
    }

    fn fingerprint_of_will(&self, user: &[u8], message: &Message) -> Option<NonZeroU64> {
        let may_pass_limits = message.qos > QoS::AtMostOnce && self.cluster.has(Capability::WaitingLine);
        may_pass_limits.then(|| content_hash(client_hash(self.cluster.seed, user), message))
    }

    /// Whether so many wills of this client have lately passed a limit that it has to pause before it connects with another.
    #[must_use]
    pub fn has_to_pause_for_wills(&self, client_id: &[u8]) -> bool {
        self.receivers
            .flapping
            .has_to_pause(Device::ClientId(client_hash(self.cluster.seed, client_id)), self.cluster.time)
    }

    /// The limit at which a client has to pause before it connects with this will again (`stores/flapping.rs`). One whose own queue is full
    /// never has to, since only it can empty that.
    pub(super) fn limit_for_will(
        &self,
        client_id: &[u8],
        user: &[u8],
        session: Option<SessionSlot>,
        is_persistent: bool,
        will: &Will,
    ) -> Option<Limit> {
        let flapping = &self.receivers.flapping;
        if flapping.0.is_empty() {
            return None;
        }
        // A client that has or wants a persistent session does not change its id.
        let is_flapping_with_new_ids = session.is_none()
            && !is_persistent
            && self.fingerprint_of_will(user, &will.message).is_some_and(|fingerprint| {
                flapping.has_to_pause(Device::UserAndWill(fingerprint.get()), self.cluster.time)
            });
        if !(is_flapping_with_new_ids || self.has_to_pause_for_wills(client_id))
            || session.is_some_and(|slot| {
                self.ledger().limit_that_holds_publishers(QueueName::Session(slot)).is_some()
            })
        {
            return None;
        }
        FanOut::exceeded_keep_limit(&will.message.topic, self).map(|(_, limit)| limit)
    }

    /// Publishes delayed wills that are due, within the budget.
    pub(crate) fn publish_due_wills(&mut self, budget: &mut u32, effects: &mut Effects) {
        while let Some((at, slot)) = self.receivers.sessions.indexes().first_will() {
            if at > self.cluster.time || *budget == 0 {
                return;
            }
            let is_there = self.receivers.sessions.get(slot).is_some_and(|session| session.will.is_some());
            self.counts.faults.require(is_there, FaultKind::Index);
            *budget = budget.saturating_sub(1 + self.publish_will(slot, effects));
        }
    }

    fn take_will(&mut self, slot: SessionSlot) -> Option<Box<SessionWill>> {
        self.receivers.sessions.get(slot)?.will.as_ref()?;
        self.receivers.sessions.change(slot, |session| session.will.take()).flatten()
    }
}
