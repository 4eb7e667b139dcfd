//! A message of a program that has no session. Its idempotency key does the work of a packet identifier.

use alloc::boxed::Box;
use core::num::NonZeroU64;

use crate::effect::send;
use crate::gate::inbound::{Content, Publisher};
use crate::session::users::user;
use crate::{
    Broker, Capability, ConnectionId, Effects, Limit, Login, Message, PublishKey, ServerPacket, Timestamp,
    UsedKey,
};

/// Publishes a message, unless its key was used before.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PublishOnce {
    /// This connection gets the [`PublishOutcome`].
    pub requester: ConnectionId,
    /// The idempotency key.
    pub key: PublishKey,
    /// A hash of the message, to notice a key that is used for two messages.
    pub content: u64,
    /// After this time the command changes nothing. So a late copy cannot come after its key is forgotten.
    pub valid_until: Timestamp,
    /// The message.
    pub message: Message,
    /// How the user of [`Message::published_by`] has come in; `None` for an operator.
    pub login: Option<Box<Login>>,
}

/// The result of a [`PublishOnce`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PublishOutcome {
    /// The message is published.
    Published,
    /// The message was published before with this key.
    Repeated,
    /// Another message was published with this key.
    KeyInUse,
    /// A limit refuses the message. The key stays unused.
    Refused(Limit),
    /// The ACL, a ban or the state of its user forbids it.
    Denied,
    /// The message's user has too many recent keys.
    TooManyKeys,
}

impl PublishOnce {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if !broker.cluster.has(Capability::Links) || self.valid_until < broker.cluster.time {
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
        let by = self.message.published_by.as_ref().filter(|_| self.login.is_some());
        let user = by.and_then(|by| NonZeroU64::new(user(broker.cluster.seed, by.user.as_bytes())));
        if user.is_some_and(|user| !broker.store.publish_keys.make_room(user, broker.cluster.time)) {
            return PublishOutcome::TooManyKeys;
        }
        let publisher = self.login.map_or(Publisher::Http, |login| Publisher::HttpUser(*login));
        if let Err(refusal) = broker.publish(publisher, Content::New(self.message), effects) {
            return refusal.limit().map_or(PublishOutcome::Denied, PublishOutcome::Refused);
        }
        broker
            .store
            .publish_keys
            .insert(self.key, UsedKey { content: self.content, at: broker.cluster.time, user });
        PublishOutcome::Published
    }
}
