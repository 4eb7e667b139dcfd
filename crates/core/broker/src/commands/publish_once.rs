//! [`PublishOnce`]: publishes a message for a program without a session, such as an HTTP client. An idempotency key prevents duplicates, as
//! a packet identifier does at QoS 2.

use alloc::boxed::Box;
use core::num::NonZeroU64;

use quartet_packet::Utf8String;

use crate::broker::Broker;
use crate::gate::idempotency::Keyed;
use crate::gate::inbound::{Content, Publisher};
use crate::stores::publish_keys::UsedKey;
use crate::stores::registry::admission::Login;
use crate::stores::user_usage::user;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::message::Message;
use crate::values::message::key::PublishKey;
use crate::values::old_rule::OldRule;
use crate::values::publish::{KeyRefusal, PublishOutcome};
use crate::values::timestamp::Timestamp;

/// Publishes a message, unless its idempotency key was used before.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PublishOnce {
    /// This connection gets the [`PublishOutcome`].
    pub requester: ConnectionId,
    /// The idempotency key.
    pub key: PublishKey,
    /// A hash of the message, which tells a retry from a different message with the same idempotency key. Used only with keys in the format
    /// from before cluster version 6.
    pub content: u64,
    /// The command is ignored after this time. Otherwise a late duplicate of it could be applied after its key has expired.
    pub valid_until: Timestamp,
    /// The message to publish.
    pub message: Message,
    /// How the user in [`Message::published_by`] logged in. `None` for an operator.
    pub login: Option<Box<Login>>,
    /// Where the idempotency key comes from.
    pub scope: KeyScope,
}

/// Where the idempotency key of a [`PublishOnce`] comes from, which decides the keys that it is compared with.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum KeyScope {
    /// The key comes from a request proposed before cluster version 6, and is checked against the older table of idempotency keys.
    Earlier,
    /// The key came with an HTTP request.
    Http,
    /// The request had no key, so the node generated one.
    Unkeyed,
    /// The key is the one that an MQTT client gave to a message which an operator now republishes, after recovering it from a lost site. It
    /// applies instead of [`PublishOnce::key`].
    Mqtt {
        /// The original publisher's user name.
        user: Utf8String,
        /// The original publisher's idempotency key.
        key: Utf8String,
    },
}

impl Broker {
    /// Whether this idempotency key is in the older table, which holds the keys that were used before cluster version 6.
    #[must_use]
    pub fn has_earlier_key(&self, key: PublishKey) -> bool {
        self.store.publish_keys.earlier.get(key).is_some()
    }
}

impl KeyScope {
    /// Computes the hashes under which the idempotency key is looked up and stored. Returns `None` for a request from before cluster
    /// version 6, whose key goes into a separate, older table.
    pub(super) fn keyed(
        &self,
        key: PublishKey,
        user: Option<&str>,
        message: &Message,
        broker: &Broker,
    ) -> Option<Keyed> {
        match self {
            Self::Earlier => None,
            Self::Http => Some(broker.keyed_over_http(user, key, message)),
            Self::Unkeyed => Some(broker.unkeyed(key)),
            Self::Mqtt { user, key } => {
                Some(broker.keyed_over_mqtt(user.as_str(), &[], key.as_bytes(), message))
            }
        }
    }
}

impl PublishOnce {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if broker.cluster.replays(OldRule::BeforeLinks) || self.valid_until < broker.cluster.time {
            return;
        }
        let requester = self.requester;
        let outcome = self.outcome(broker, effects);
        effects.push(send(requester, ServerPacket::Published(outcome)));
    }

    /// Publishes the message unless its key was used before, and returns the outcome for the requester.
    pub(super) fn outcome(self, broker: &mut Broker, effects: &mut Effects) -> PublishOutcome {
        if let Some((user, login)) = self.user().zip(self.login.as_deref()) {
            broker.registry.note_use(&broker.cluster, user, *login, None);
        }
        match self.earlier_use(broker) {
            Some(used) if used.content == self.content => PublishOutcome::Repeated,
            Some(_) => PublishOutcome::KeyInUse,
            None => match self.scope.keyed(self.key, self.user(), &self.message, broker) {
                Some(keyed) => self.publish_keyed(keyed, broker, effects),
                None => self.publish_by_earlier_rules(broker, effects),
            },
        }
    }

    /// The publisher's user name. `None` for an operator.
    fn user(&self) -> Option<&str> {
        self.message.published_by.as_ref().filter(|_| self.login.is_some()).map(|by| by.user.as_str())
    }

    /// Looks for this idempotency key among those used before cluster version 6, so that a retry across the upgrade is recognised. Ignores
    /// a use by a since removed user with the same name.
    fn earlier_use(&self, broker: &Broker) -> Option<UsedKey> {
        let user = self
            .user()
            .and_then(|name| broker.registry.users.get(name))
            .filter(|_| self.scope == KeyScope::Http);
        let is_own = |used: &UsedKey| {
            self.login.as_ref().is_none_or(|login| login.tenant.is_none())
                && user.is_none_or(|user| user.added_at() <= broker.cluster.calendar.date_of(used.at))
        };
        broker.store.publish_keys.earlier.get(self.key).filter(is_own)
    }

    fn publish_keyed(mut self, keyed: Keyed, broker: &mut Broker, effects: &mut Effects) -> PublishOutcome {
        if let Err(refusal) = broker.try_key(keyed) {
            if self.scope != KeyScope::Unkeyed {
                broker.count_key_refusal(refusal);
            }
            return match refusal {
                KeyRefusal::Repeated => PublishOutcome::Repeated,
                KeyRefusal::OtherContent => PublishOutcome::KeyInUse,
                KeyRefusal::NoRoom => PublishOutcome::TooManyKeys,
            };
        }
        broker.note_key(keyed, None, &mut self.message);
        let outcome = self.publish(broker, effects);
        if outcome.is_published() {
            broker.use_key(keyed);
        }
        outcome
    }

    fn publish_by_earlier_rules(self, broker: &mut Broker, effects: &mut Effects) -> PublishOutcome {
        let user = self.user().and_then(|name| NonZeroU64::new(user(broker.cluster.seed, name.as_bytes())));
        if user
            .is_some_and(|user| !broker.store.publish_keys.earlier.ensure_capacity(user, broker.cluster.time))
        {
            return PublishOutcome::TooManyKeys;
        }
        let (key, used) = (self.key, UsedKey { content: self.content, at: broker.cluster.time, user });
        let outcome = self.publish(broker, effects);
        if outcome.is_published() {
            broker.store.publish_keys.earlier.insert(key, used);
        }
        outcome
    }

    fn publish(mut self, broker: &mut Broker, effects: &mut Effects) -> PublishOutcome {
        self.message.id = broker.naming_era().map(|era| era.of_request(self.requester, self.key));
        let publisher = self.login.map_or(Publisher::Http, |login| Publisher::HttpUser(*login));
        match broker.admit_message(publisher, Content::New(self.message), effects) {
            Ok(accepted) => {
                let receivers = accepted.receiver_count(broker);
                accepted.publish(broker, effects);
                PublishOutcome::Published(receivers)
            }
            Err(refusal) => refusal.limit().map_or(PublishOutcome::Denied, PublishOutcome::Refused),
        }
    }
}
