//! [`Keyed`]: a message with an idempotency key, as the table knows it.
//!
//! | way in | a key belongs to | a repeat has the same |
//! | --- | --- | --- |
//! | MQTT | a user and a topic, since a fleet may share its user | payload |
//! | HTTP | a user or an operator | topic and payload |
//!
//! Properties do not count, since a program that repeats a message gives it a new trace id or expiry. A user that is removed and added again
//! is another user.

use core::hash::Hasher as _;
use core::num::NonZeroU64;

use siphasher::sip128::{Hasher128 as _, SipHasher13};

use crate::broker::Broker;
use crate::stores::publish_keys::table::UNKEYED;
use crate::stores::publish_keys::{KeyCounts, UsedKey};
use crate::stores::user_usage::user;
use crate::values::digest::length;
use crate::values::message::Message;
use crate::values::message::key::PublishKey;
use crate::values::publish::KeyRefusal;

/// The user property that carries a key.
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// Without a setting, keys get this part of the lowest memory mark.
const PART_OF_MEMORY: u64 = 8;

/// And at least this: the two million keys that earlier releases had room for.
const LEAST_ROOM: u64 = 100_000_000;

/// Slots have numbers of 32 bits.
const MOST_ROOM: u64 = 128 << 30;

/// Stands for the user of all operators.
const OPERATORS: NonZeroU64 = NonZeroU64::MIN;

/// A key with its message and its publisher.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Keyed {
    key: PublishKey,
    content: u64,
    user: Option<NonZeroU64>,
    holder: NonZeroU64,
}

impl Keyed {
    /// Keeps the keys of a tenant's client apart from all others. When room is short, the whole tenant counts as one user.
    fn in_tenant_of(self, client_id: &[u8], message: &Message, broker: &Broker) -> Self {
        let client_id = message
            .published_by
            .as_ref()
            .map(|by| by.client_id.as_str())
            .or_else(|| str::from_utf8(client_id).ok());
        let Some(tenant) = client_id.and_then(|id| broker.publishing_tenant(id, &message.topic)) else {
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

    /// A word that differs with the key.
    pub(crate) fn word(self) -> u64 {
        low(self.key)
    }
}

impl Broker {
    pub(crate) fn keyed_over_mqtt(
        &self,
        name: &str,
        client_id: &[u8],
        key: &[u8],
        message: &Message,
    ) -> Keyed {
        // A program that repeats a delayed message may name a shorter delay. But one that cancels it does not repeat it.
        let delay = self.cluster.delay_of(&message.topic).filter(|delay| !delay.is_cancellation());
        let topic = delay.as_ref().map_or(&message.topic, |delay| &delay.topic);
        Keyed {
            key: self.hash(&[b"mqtt", name.as_bytes(), &self.added(name), topic.as_bytes(), key]),
            content: low(self.hash(&[&message.payload])),
            user: NonZeroU64::new(user(self.cluster.seed, name.as_bytes())),
            holder: self.holder(&[b"mqtt", name.as_bytes(), client_id]),
        }
        .in_tenant_of(client_id, message, self)
    }

    /// `key` covers the name of its user or operator already. An operator has no `name` here.
    pub(crate) fn keyed_over_http(&self, name: Option<&str>, key: PublishKey, message: &Message) -> Keyed {
        Keyed {
            key: self.hash(&[b"http", &name.map(|name| self.added(name)).unwrap_or_default(), &key.0]),
            content: low(self.hash(&[message.topic.as_bytes(), &message.payload])),
            user: name
                .map_or(Some(OPERATORS), |name| NonZeroU64::new(user(self.cluster.seed, name.as_bytes()))),
            holder: self.holder(&[b"http", &[name.is_some().into()], name.unwrap_or_default().as_bytes()]),
        }
        .in_tenant_of(&[], message, self)
    }

    /// `key` is made up, so that the request counts once however often it is proposed.
    pub(crate) fn unkeyed(&self, key: PublishKey) -> Keyed {
        Keyed { key: self.hash(&[b"none", &key.0]), content: 0, user: None, holder: UNKEYED }
    }

    /// Whether the key is new and has room, which this makes if it can. It counts nothing.
    pub(crate) fn try_key(&mut self, keyed: Keyed) -> Result<(), KeyRefusal> {
        let (room, table) = (self.key_room(), &mut self.store.publish_keys.table);
        match table.content(keyed.key) {
            Some(content) if content == keyed.content => Err(KeyRefusal::Repeated),
            Some(_) => Err(KeyRefusal::OtherContent),
            None if table.make_room(keyed.user, keyed.holder, room, self.cluster.time) => Ok(()),
            None => Err(KeyRefusal::NoRoom),
        }
    }

    /// Remembers the key of a message that is published. [`try_key`](Self::try_key) has allowed it.
    pub(crate) fn use_key(&mut self, Keyed { key, content, user, holder }: Keyed) {
        let used = UsedKey { content, at: self.cluster.time, user };
        self.store.publish_keys.table.insert(key, used, holder);
    }

    pub(crate) fn count_key_refusal(&mut self, refusal: KeyRefusal) {
        let KeyCounts { repeated, conflicts, refused } = &mut self.store.publish_keys.counts;
        *match refusal {
            KeyRefusal::Repeated => repeated,
            KeyRefusal::OtherContent => conflicts,
            KeyRefusal::NoRoom => refused,
        } += 1;
    }

    /// Forgets keys that are too old. The table has a budget of its own, so that it keeps up under any load.
    pub(crate) fn expire_keys(&mut self, budget: &mut u32) {
        let (room, now, keys) = (self.key_room(), self.cluster.time, &mut self.store.publish_keys);
        keys.earlier.expire(now, budget);
        keys.table.expire(room, now, &mut self.cluster.settings.work_per_entry.max(1));
    }

    pub(crate) fn key_room(&self) -> u64 {
        match self.cluster.settings.idempotency_key_memory {
            0 => (self.store.room.smallest_memory().unwrap_or(0) / PART_OF_MEMORY).max(LEAST_ROOM),
            set => set,
        }
        .min(MOST_ROOM)
    }

    /// When the user with this name was added; 0 if the cluster does not manage it.
    fn added(&self, name: &str) -> [u8; 8] {
        self.registry.users.get(name).map_or(0, |user| user.added_at().0).to_le_bytes()
    }

    fn holder(&self, parts: &[&[u8]]) -> NonZeroU64 {
        NonZeroU64::MIN.saturating_add(low(self.hash(parts)) >> 1)
    }

    /// Clients do not know the seed.
    fn hash(&self, parts: &[&[u8]]) -> PublishKey {
        let mut hasher = SipHasher13::new_with_keys(self.cluster.seed, 0);
        for part in parts {
            hasher.write(&length(part.len()).to_le_bytes());
            hasher.write(part);
        }
        PublishKey(hasher.finish128().as_u128().to_le_bytes())
    }
}

fn low(key: PublishKey) -> u64 {
    u64::from_le_bytes(core::array::from_fn(|place| key.0[place]))
}
