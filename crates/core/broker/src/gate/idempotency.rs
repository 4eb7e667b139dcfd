//! Recognises repeated messages by their idempotency keys. [`Keyed`] holds the hashes that the key table stores for one message.
//!
//! | protocol | a key is unique for | a repeated message has the same |
//! | --- | --- | --- |
//! | MQTT | a user and a topic, since a fleet may share its user | payload |
//! | HTTP | a user or an operator | topic and payload |
//!
//! Properties are not compared, because a program that repeats a message may give it a new trace id or expiry. A user that is removed and
//! added again does not inherit its old keys.

use alloc::sync::Arc;
use core::num::NonZeroU64;

use crate::broker::Broker;
use crate::stores::publish_keys::table::UNKEYED;
use crate::stores::publish_keys::{KeyCounts, UsedKey};
use crate::stores::user_usage::user;
use crate::values::message::Message;
use crate::values::message::key::PublishKey;
use crate::values::old_rule::OldRule;
use crate::values::publish::KeyRefusal;
use crate::values::receiver::SessionSlot;

/// The name of the user property that carries an idempotency key.
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// The table of idempotency keys tracks its usage per user. All operators count as one user, with this value in place of the hash of a
/// name.
const OPERATORS: NonZeroU64 = NonZeroU64::MIN;

/// The hashes of an idempotency key, of its message and of its publisher.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Keyed {
    key: PublishKey,
    /// The hash of the message. It distinguishes a repeated message from a different message with the same key.
    content: u64,
    /// The hash of the publisher's user, to which the key's space in the table of idempotency keys is charged.
    user: Option<NonZeroU64>,
    /// The hash of the publishing client. When the table is full, the client with the most keys loses its oldest ones.
    holder: NonZeroU64,
}

impl Keyed {
    /// If the publisher belongs to a tenant, mixes the tenant into the hashes, so that its keys match nobody else's. When the key table is
    /// full, the whole tenant counts as one user.
    fn in_tenant_of(self, client_id: &[u8], message: &Message, broker: &Broker) -> Self {
        let client_id = message
            .published_by
            .as_ref()
            .map(|by| by.client_id.as_str())
            .or_else(|| str::from_utf8(client_id).ok());
        let Some(tenant) = client_id.and_then(|id| broker.tenant_of_publisher(id, &message.topic)) else {
            return self;
        };
        let tenant = tenant.0.get().to_le_bytes();
        Self {
            key: broker.hash(&[&tenant, &self.key.0]),
            user: Some(broker.holder(&[&tenant])),
            holder: broker.holder(&[&tenant, &self.holder.get().to_le_bytes()]),
            ..self
        }
    }

    /// A 64-bit hash of the key.
    pub(crate) fn word(self) -> u64 {
        low_64_bits(self.key)
    }
}

impl Broker {
    /// Hashes the idempotency key of a PUBLISH. `name` is the publisher's user name.
    pub(crate) fn keyed_over_mqtt(
        &self,
        name: &str,
        client_id: &[u8],
        key: &[u8],
        message: &Message,
    ) -> Keyed {
        // Hash the topic without its `$delayed/…` prefix, because a retry of a delayed message may ask for a shorter delay. A cancellation
        // keeps its prefix, so that it is not taken for a retry of the message that it cancels.
        let delay = self.cluster.delay_of(&message.topic).filter(|delay| !delay.cancels());
        let topic = delay.as_ref().map_or(&message.topic, |delay| &delay.topic);
        Keyed {
            key: self.hash(&[b"mqtt", name.as_bytes(), &self.added(name), topic.as_bytes(), key]),
            content: low_64_bits(self.hash(&[&message.payload])),
            user: NonZeroU64::new(user(self.cluster.seed, name.as_bytes())),
            holder: self.holder(&[b"mqtt", name.as_bytes(), client_id]),
        }
        .in_tenant_of(client_id, message, self)
    }

    /// Hashes the idempotency key of an HTTP request. `name` is the user's name, or `None` for an operator. `key` is a hash that already
    /// includes the name of the user or operator.
    pub(crate) fn keyed_over_http(&self, name: Option<&str>, key: PublishKey, message: &Message) -> Keyed {
        Keyed {
            key: self.hash(&[b"http", &name.map(|name| self.added(name)).unwrap_or_default(), &key.0]),
            content: low_64_bits(self.hash(&[message.topic.as_bytes(), &message.payload])),
            user: name
                .map_or(Some(OPERATORS), |name| NonZeroU64::new(user(self.cluster.seed, name.as_bytes()))),
            holder: self.holder(&[b"http", &[name.is_some().into()], name.unwrap_or_default().as_bytes()]),
        }
        .in_tenant_of(&[], message, self)
    }

    /// Hashes the `key` that a node has generated for a request without an idempotency key. It ensures that the request is published once,
    /// however often the node proposes it.
    pub(crate) fn unkeyed(&self, key: PublishKey) -> Keyed {
        Keyed { key: self.hash(&[b"none", &key.0]), content: 0, user: None, holder: UNKEYED }
    }

    /// A 64-bit hash of the key's text alone, without its user and topic.
    pub(crate) fn word_of_key(&self, key: &[u8]) -> u64 {
        low_64_bits(self.hash(&[b"text", key]))
    }

    /// Checks that the key is new and fits in the table, evicting old keys if necessary. It neither stores the key nor counts a rejection.
    pub(crate) fn try_key(&mut self, keyed: Keyed) -> Result<(), KeyRefusal> {
        let (capacity, table) = (self.key_table_capacity(), &mut self.store.publish_keys.table);
        match table.content(keyed.key) {
            Some(content) if content == keyed.content => Err(KeyRefusal::Repeated),
            Some(_) => Err(KeyRefusal::OtherContent),
            None if table.ensure_capacity(keyed.user, keyed.holder, capacity, self.cluster.time) => Ok(()),
            None => Err(KeyRefusal::NoRoom),
        }
    }

    /// Makes room for a new key of a link among that link's own keys.
    pub(crate) fn trim_link_keys(&mut self, keyed: Keyed) {
        let capacity = self.key_table_capacity();
        self.store.publish_keys.table.trim_link(keyed.holder, capacity);
    }

    /// Stores the key of a published message. The key must have passed [`try_key`](Self::try_key).
    pub(crate) fn use_key(&mut self, Keyed { key, content, user, holder }: Keyed) {
        let used = UsedKey { content, at: self.cluster.time, user };
        self.store.publish_keys.table.insert(key, used, holder);
    }

    /// Stores the key's hash with the message, if a link or a stream may take it. `publisher` is the session that publishes it.
    pub(crate) fn note_key(&self, keyed: Keyed, publisher: Option<SessionSlot>, message: &mut Message) {
        let receivers = &self.receivers;
        if keyed.holder == UNKEYED
            || self.cluster.replays(OldRule::BeforeKeysAcrossLinks)
            || receivers.links.is_empty()
        {
            return;
        }
        if let Some(session) = publisher.and_then(|slot| receivers.sessions.get(slot)) {
            message.record_publisher(session.as_publisher());
        }
        if let Some(by) = &mut message.published_by {
            Arc::make_mut(by).key = Some(keyed.key);
        }
    }

    pub(crate) fn count_key_refusal(&mut self, refusal: KeyRefusal) {
        let KeyCounts { repeated, conflicts, refused } = &mut self.store.publish_keys.counts;
        *match refusal {
            KeyRefusal::Repeated => repeated,
            KeyRefusal::OtherContent => conflicts,
            KeyRefusal::NoRoom => refused,
        } += 1;
    }

    /// Removes expired idempotency keys. Only those stored before cluster version 6 use `budget`. Newer keys have a separate work budget,
    /// so that their expiry keeps up under any load.
    pub(crate) fn expire_keys(&mut self, budget: &mut u32) {
        let (capacity, now, keys) =
            (self.key_table_capacity(), self.cluster.time, &mut self.store.publish_keys);
        keys.earlier.expire(now, budget);
        keys.table.expire(capacity, now, &mut self.cluster.settings.work_per_entry.max(1));
    }

    /// The date at which this user was added, or 0 if it is not in the registry. It is hashed into idempotency keys, so that a new user
    /// with the same name does not inherit the old user's keys.
    fn added(&self, name: &str) -> [u8; 8] {
        self.registry.users.get(name).map_or(0, |user| user.added_at().0).to_le_bytes()
    }

    fn holder(&self, parts: &[&[u8]]) -> NonZeroU64 {
        NonZeroU64::MIN.saturating_add(low_64_bits(self.hash(parts)) >> 1)
    }

    /// Hashes `parts` with the cluster's seed. Clients do not know the seed, so they cannot construct collisions.
    fn hash(&self, parts: &[&[u8]]) -> PublishKey {
        PublishKey(u128::from(self.cluster.seed).to_le_bytes()).derive(parts)
    }
}

fn low_64_bits(key: PublishKey) -> u64 {
    u64::from_le_bytes(core::array::from_fn(|index| key.0[index]))
}
