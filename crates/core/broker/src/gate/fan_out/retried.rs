//! The fan-outs of the cluster's dead letters.

use quartet_packet::QoS;

use crate::broker::Broker;
use crate::gate::fan_out::collecting::CopyKind;
use crate::gate::fan_out::matching::Matched;
use crate::gate::fan_out::{FanOut, Retention};
use crate::receivers::ledger::limits::QueueLoad;
use crate::receivers::routes::MessageCopy;
use crate::values::limit::Limit;
use crate::values::message::Message;
use crate::values::receiver::QueueName;
use crate::values::settings::WhenQueueFull;

impl FanOut {
    /// Marks the message as the dead letter with this number, which is older than the letters behind it.
    pub(crate) fn of_retried_letter(self, number: u64) -> Self {
        Self { retried_letter: Some(number), ..self }
    }

    /// Whether the message would be gone afterwards, although somebody subscribes who is denied it.
    pub(crate) fn is_denied_to_all(&self) -> bool {
        !self.has_receivers()
            && !self.matched.denied.is_empty()
            && !matches!(self.retention, Retention::Set { .. })
    }

    /// The limit at which a queue would drop a message for this one. A retry comes faster than the publishers for which that rule was
    /// written, so it waits. A queue that nobody reads now is passed over if another takes the message, or an abandoned one would stop
    /// every retry.
    pub(crate) fn limit_that_would_drop(&self, broker: &Broker) -> Option<Limit> {
        let ledger = broker.ledger();
        let sessions = self.matched.sessions.iter().filter(|(_, copy, _)| copy.qos > QoS::AtMostOnce);
        let groups = self.matched.groups.iter().map(|id| QueueName::Group(*id));
        let mut is_taken = !self.matched.streams.is_empty();
        let mut of_unread = None;
        for name in sessions.map(|(slot, ..)| QueueName::Session(*slot)).chain(groups) {
            // A queue that is empty and still has no room would never take the message.
            let drops = ledger.limits(name).when_full != WhenQueueFull::Keep
                && ledger.size_charged_to(name).messages > 0;
            match ledger.excess(name, QueueLoad::new(1, self.size), 0).filter(|_| drops) {
                None => is_taken = true,
                Some(excess) if is_read(broker, name) => return Some(excess.limit),
                Some(excess) => of_unread = Some(excess.limit),
            }
        }
        of_unread.filter(|_| !is_taken)
    }

    /// Creates a fan-out to the one receiver from which the dead letter with this number was taken.
    pub(crate) fn for_returned_letter(broker: &Broker, message: Message, number: u64, to: QueueName) -> Self {
        let mut matched = Matched::default();
        let Some(letter) = broker.store.dead_letters.get(number) else {
            return Self::new(message, matched, Retention::Unchanged);
        };
        let delivery = &letter.delivery;
        match to {
            QueueName::Group(id) => matched.groups.push(id),
            QueueName::Session(slot) => {
                let subscription_identifiers = delivery.subscription_identifiers.clone();
                let copy =
                    MessageCopy { qos: delivery.qos, retain_as_published: true, subscription_identifiers };
                matched.sessions.push((slot, copy, CopyKind::Plain));
            }
        }
        // A subscriber that passes RETAIN on, such as a bridge, would otherwise replace a newer value with this one.
        let is_current = match broker.retained(&message.topic) {
            Some(retained) => retained.handle.number() == delivery.handle.number(),
            None => message.payload.is_empty(),
        };
        Self {
            retain: delivery.retain && is_current,
            moved: Some(delivery.lifetime()),
            ..Self::new(message, matched, Retention::Unchanged)
        }
    }
}

/// Whether the queue is a link's, or has a connected client.
fn is_read(broker: &Broker, name: QueueName) -> bool {
    let reads = |slot| {
        let session = broker.receivers.sessions.get(slot);
        session.is_some_and(|session| session.link.is_some() || broker.cluster.live(session).is_some())
    };
    match name {
        QueueName::Session(slot) => reads(slot),
        QueueName::Group(id) => {
            let group = broker.receivers.groups.get(id);
            let consumers = group.and_then(|group| broker.receivers.sessions.consumers().of(&group.filter));
            consumers.is_some_and(|consumers| consumers.receiving().any(reads))
        }
    }
}
