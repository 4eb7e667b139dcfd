//! Spreads the fan-out to very many offline clients over several log entries (invariant 12). Such a fan-out is a *broadcast*.
//!
//! The entry that publishes the message finds the receivers, and records the offline ones in
//! [`Broadcasts`](crate::receivers::broadcasts::Broadcasts). Background work then queues their copies. No client can notice the delay: a
//! session gets its postponed copies before it resumes, ends, or gets another message.

use crate::broker::Broker;
use crate::gate::fan_out::refusal::Admitted;
use crate::gate::fan_out::{Custody, FanOut, FanOutRun};
use crate::receivers::routes::MessageCopy;
use crate::values::delivery::Delivery;
use crate::values::effect::effects::Effects;
use crate::values::mark::Mark;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::settings::WhenQueueFull;
use crate::values::waiting::Leeway;

/// A fan-out is spread over several log entries if it has at least this many receivers for each unit of `work_per_entry`. By default that
/// is 32,768 receivers, which take tens of milliseconds.
const MIN_RECEIVERS_PER_UNIT: u32 = 128;

/// In a fan-out to very many offline clients, queueing this many copies costs one unit of a log entry's work budget.
const COPIES_PER_UNIT: u32 = 32;

/// The maximum number of fan-outs to very many offline clients that may wait for background work. A log entry that adds one more must
/// finish the oldest. Otherwise they would pile up, and a single entry might have to finish all of them.
const MAX_PENDING_BROADCASTS: usize = 8;

impl FanOut {
    pub(super) fn is_spread(&self, broker: &Broker) -> bool {
        self.copy_count() / MIN_RECEIVERS_PER_UNIT >= broker.cluster.settings.work_per_entry.max(1)
            && !broker.cluster.replays(OldRule::BeforeTurns)
            && !self.system
    }
}

impl FanOutRun<'_> {
    /// Leaves the queueing of an offline session's copy to background work, so that a very large fan-out does not hold up this log entry.
    /// Returns `false` if the copy has to be delivered now.
    pub(super) fn postpone(&mut self, slot: SessionSlot, copy: &MessageCopy) -> bool {
        let session = self.broker.receivers.sessions.get(slot);
        let is_absent = session.is_some_and(|session| session.connection.is_none() && session.link.is_none());
        // Only the copies for offline clients can wait. A queue that rejects publishers when it is full (policy `Refuse`) also gets its
        // copy now, because the space for which the message was accepted may be gone later.
        if !is_absent
            || self.broker.ledger().limits(QueueName::Session(slot)).when_full == WhenQueueFull::Refuse
        {
            return false;
        }
        let delivery = Delivery {
            handle: self.store_for_backlogs(),
            qos: self.qos.min(copy.qos),
            retain: self.retain && copy.retain_as_published,
            subscription_identifiers: copy.subscription_identifiers.clone(),
            ..self.as_published()
        };
        self.note_postponed(QueueName::Session(slot));
        self.broker.receivers.broadcasts.add(slot, delivery, self.admitted.is_some())
    }
}

impl Broker {
    /// Whether background work still has to queue copies of a widely subscribed message for offline clients.
    #[must_use]
    pub fn is_broadcasting(&self) -> bool {
        !self.receivers.broadcasts.0.is_empty()
    }

    /// Background work: continues the fan-outs to offline clients that were too large for one log entry, oldest message first, within a
    /// budget of `units`.
    pub(crate) fn continue_broadcasts(&mut self, units: u32, effects: &mut Effects) {
        while self.receivers.broadcasts.0.len() > MAX_PENDING_BROADCASTS
            && !self.cluster.replays(OldRule::BeforeChargedCopies)
            && let Some(slot) = self.receivers.broadcasts.next_slot()
        {
            self.deliver_postponed(slot, effects);
        }
        for _ in 0..units.saturating_mul(COPIES_PER_UNIT) {
            let Some(slot) = self.receivers.broadcasts.next_slot() else { return };
            self.deliver_postponed(slot, effects);
        }
    }

    /// Queues all messages that unfinished large fan-outs still owe this session. Called before the session resumes, ends or gets a newer
    /// message, so that none is missed or reordered.
    pub(crate) fn catch_up(&mut self, slot: SessionSlot, effects: &mut Effects) {
        while self.deliver_postponed(slot, effects) {}
    }

    /// Queues the oldest message that an unfinished large fan-out still owes this session. Returns `false` if there is none.
    fn deliver_postponed(&mut self, slot: SessionSlot, effects: &mut Effects) -> bool {
        let Some((delivery, is_admitted, sample)) = self.receivers.broadcasts.take(slot) else {
            return false;
        };
        let Delivery { handle, qos, retain, expires_at, size, subscription_identifiers, .. } = delivery;
        let mut run = FanOutRun {
            birth: None,
            broker: self,
            effects,
            handle,
            qos,
            retain,
            expires_at,
            message_expiry: None,
            size,
            system: false,
            takes_reserve: false,
            leeway: Leeway::None,
            is_always_retained: false,
            admitted: is_admitted.then_some(Admitted { exempt: None }),
            link_time: None,
            moved: None,
            is_new: false,
            unstored: None,
            in_backlogs: Some(handle),
            sharing: Default::default(),
            is_charged: false,
            references: 0,
            holds_reference: false,
            custody: Custody::Nobody,
        };
        run.note_postponed(QueueName::Session(slot));
        run.give(slot, MessageCopy { qos, retain_as_published: true, subscription_identifiers }, Mark::None);
        sample.into_iter().for_each(|sample| run.mark_sample(sample));
        true
    }
}
