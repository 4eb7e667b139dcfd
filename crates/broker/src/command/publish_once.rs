//! A message of a program that has no session. Its idempotency key does the work of a packet identifier.

use crate::effect::send;
use crate::routing::fan_out::{FanOut, QueueAdmission};
use crate::session::users::ANONYMOUS;
use crate::{
    Broker, ConnectionId, Effects, LINKS_SINCE, Limit, Message, PublishKey, ServerPacket, Timestamp, UsedKey,
};

/// Publishes a message, unless its key was used before.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PublishOnce {
    /// It gets the [`PublishOutcome`].
    pub requester: ConnectionId,
    /// The idempotency key.
    pub key: PublishKey,
    /// A hash of the message, to notice a key that is used for two messages.
    pub content: u64,
    /// After this time the command changes nothing. So a late copy cannot come after its key is forgotten.
    pub valid_until: Timestamp,
    /// The message.
    pub message: Message,
}

/// The result of a [`PublishOnce`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PublishOutcome {
    /// The message is published.
    Published,
    /// It was published before with this key.
    Repeated,
    /// Another message was published with this key.
    KeyInUse,
    /// A limit refuses it. The key stays unused.
    Refused(Limit),
}

impl PublishOnce {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if broker.behaviour < LINKS_SINCE || self.valid_until < broker.time {
            return;
        }
        let requester = self.requester;
        let outcome = match broker.publish_keys.get(self.key) {
            Some(used) if used.content == self.content => PublishOutcome::Repeated,
            Some(_) => PublishOutcome::KeyInUse,
            None => self.publish(broker, effects),
        };
        effects.push(send(requester, ServerPacket::Published(outcome)));
    }

    fn publish(self, broker: &mut Broker, effects: &mut Effects) -> PublishOutcome {
        if let Some(limit) = broker.message_limit(&self.message, ANONYMOUS, effects) {
            broker.counters.reached.count(limit);
            return PublishOutcome::Refused(limit);
        }
        if let Some(delay) = broker.delay_of(&self.message.topic) {
            if let Err(limit) = broker.delay(&delay, self.message, effects) {
                broker.count_refused(limit);
                return PublishOutcome::Refused(limit);
            }
        } else {
            let mut fan_out = FanOut::of_message(broker, self.message, None);
            if let QueueAdmission::Full(limit) = fan_out.queue_admission(None, broker, effects) {
                return PublishOutcome::Refused(limit);
            }
            fan_out.run(broker, effects);
        }
        broker.publish_keys.insert(self.key, UsedKey { content: self.content, at: broker.time });
        PublishOutcome::Published
    }
}
