//! Spreads a message for very many absent clients over several entries (invariant 12).
//!
//! Its own entry finds the receivers, and notes the absent ones in [`Broadcasts`](crate::receivers::broadcasts::Broadcasts). Left-over work then queues their
//! copies. No client can notice that: a session gets what it lacks before it is resumed, ends, or gets another message.

use crate::broker::Broker;
use crate::gate::fan_out::refusal::Admitted;
use crate::gate::fan_out::{Custody, FanOut, FanOutRun};
use crate::receivers::routes::MessageCopy;
use crate::values::capability::Capability;
use crate::values::delivery::Delivery;
use crate::values::effect::effects::Effects;
use crate::values::mark::Mark;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::settings::WhenQueueFull;

/// A message is spread from so many receivers for each unit of `work_per_entry`: 32,768 by default, tens of milliseconds.
const SPREAD_FROM: u32 = 128;

/// The copies that one unit of left-over work queues.
const COPIES_IN_A_UNIT: u32 = 32;

/// Beyond so many broadcasts, each new one costs its entry the oldest. Otherwise one entry would have to make up for all of them.
const MOST_PENDING: usize = 8;

impl FanOut {
    pub(super) fn is_spread(&self, broker: &Broker) -> bool {
        self.width() / SPREAD_FROM >= broker.cluster.settings.work_per_entry.max(1)
            && broker.cluster.has(Capability::Turns)
            && !self.system
    }
}

impl FanOutRun<'_> {
    /// Notes a copy for later; false if it has to be given now.
    pub(super) fn postpone(&mut self, slot: SessionSlot, copy: &MessageCopy) -> bool {
        let session = self.broker.receivers.sessions.get(slot);
        let is_absent = session.is_some_and(|session| session.connection.is_none() && session.link.is_none());
        // The room that such a queue has now is why the publisher was not refused.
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
    /// Whether absent clients still lack copies of a message that is spread over several entries.
    #[must_use]
    pub fn is_broadcasting(&self) -> bool {
        !self.receivers.broadcasts.0.is_empty()
    }

    pub(crate) fn continue_broadcasts(&mut self, units: u32, effects: &mut Effects) {
        while self.receivers.broadcasts.0.len() > MOST_PENDING
            && self.cluster.has(Capability::ChargedCopies)
            && let Some(slot) = self.receivers.broadcasts.next_slot()
        {
            self.give_postponed(slot, effects);
        }
        for _ in 0..units.saturating_mul(COPIES_IN_A_UNIT) {
            let Some(slot) = self.receivers.broadcasts.next_slot() else { return };
            self.give_postponed(slot, effects);
        }
    }

    /// Queues all copies that a session lacks.
    pub(crate) fn catch_up(&mut self, slot: SessionSlot, effects: &mut Effects) {
        while self.give_postponed(slot, effects) {}
    }

    fn give_postponed(&mut self, slot: SessionSlot, effects: &mut Effects) -> bool {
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
            admitted: is_admitted.then_some(Admitted { exempt: None }),
            link_time: None,
            is_new: false,
            unstored: None,
            in_backlogs: Some(handle),
            sharing: Default::default(),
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
