//! The fan-outs of the cluster's dead letters.

use crate::broker::Broker;
use crate::gate::fan_out::collecting::CopyKind;
use crate::gate::fan_out::matching::Matched;
use crate::gate::fan_out::{FanOut, Retention};
use crate::receivers::routes::MessageCopy;
use crate::values::message::Message;
use crate::values::receiver::QueueName;

impl FanOut {
    /// Marks the message as the dead letter with this number, which is older than the letters behind it.
    pub(crate) fn of_retried_letter(self, number: u64) -> Self {
        Self { retried_letter: Some(number), ..self }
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
