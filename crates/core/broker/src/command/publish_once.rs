//! A message of a program that has no session. Its idempotency key does the work of a packet identifier.

use crate::effect::send;
use crate::gate::inbound::{Content, Publisher, Refusal};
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
        if broker.cluster.behaviour < LINKS_SINCE || self.valid_until < broker.cluster.time {
            return;
        }
        let requester = self.requester;
        let outcome = match broker.store.publish_keys.get(self.key) {
            Some(used) if used.content == self.content => PublishOutcome::Repeated,
            Some(_) => PublishOutcome::KeyInUse,
            None => self.publish(broker, effects),
        };
        effects.push(send(requester, ServerPacket::Published(outcome)));
    }

    fn publish(self, broker: &mut Broker, effects: &mut Effects) -> PublishOutcome {
        let refusal = broker.publish(Publisher::Http, Content::New(self.message), effects).err();
        if let Some(limit) = refusal.and_then(Refusal::limit) {
            return PublishOutcome::Refused(limit);
        }
        broker
            .store
            .publish_keys
            .insert(self.key, UsedKey { content: self.content, at: broker.cluster.time });
        PublishOutcome::Published
    }
}
