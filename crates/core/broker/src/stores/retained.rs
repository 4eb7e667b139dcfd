//! Retained messages: the newest message of each topic that was published with RETAIN (MQTT 5.0 section 3.3.1.3).
//!
//! Retained messages are in one ordered map whose topics sort level by level, so that all subtopics of a topic form one range. `lookup.rs`
//! matches filters against it. The map holds no payloads, only metadata and a counted [handle](MessageHandle) to the stored message.
//!
//! ```text
//!   PUBLISH, RETAIN, payload        PUBLISH, RETAIN, payload           expiry, or PUBLISH, RETAIN, no payload
//!   (none) ──────────────► set, no. n ──────────────► set, no. m > n ──────────────────────────────────────► (none)
//! ```
//!
//! An operator can also remove a retained message, with [`RemoveRetained`](crate::commands::cluster::RemoveRetained).
//!
//! A new subscriber must get each message once: either as retained or live. So retained messages are numbered, and a SUBSCRIBE replays only
//! those numbered before it. The log index cannot serve as this number, because one entry holds many commands. Nor can the key in the
//! message store, because a will is stored long before it is published.
//!
//! A QoS 1 or 2 message that exceeds the limits is rejected with 0x97 and not published. MQTT 3 can only reject by closing the
//! connection. So for MQTT 3, for QoS 0 and for wills, the message is published but not retained, and the topic loses its old value. A
//! message that replaces a larger one of the same user is always kept.

pub(crate) mod lookup;
mod tenants;

use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::Hasher;
use core::mem;
use core::num::NonZeroU64;

use bytes::Bytes;
use quartet_packet::{QoS, Topic};
use siphasher::sip::SipHasher13;

use crate::stores::retained::tenants::{Account, TenantRetained};
use crate::stores::user_usage::{ANONYMOUS, UserUsage, Users};
use crate::values::amount::Amount;
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::faults::{FaultKind, Faults};
use crate::values::limit::Limit;
use crate::values::message::MessageHandle;
use crate::values::settings::Settings;
use crate::values::subscription::Subscription;
use crate::values::timestamp::Timestamp;

/// Replaces `/` in keys. No topic contains NUL ([MQTT-1.5.4-2]) and NUL sorts first, so `a` and all of `a/…` sort before `a!`.
const SEPARATOR: u8 = 0;

/// A topic with each `/` replaced by `SEPARATOR`, so that topics sort level by level.
type Key = Arc<[u8]>;

/// One retained message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RetainedMessage {
    /// The key of the content in the message store. This reference keeps the content from being freed.
    pub handle: MessageHandle,
    /// The QoS as published.
    pub qos: QoS,
    /// When the message's Message Expiry Interval ends and it is removed ([MQTT-3.3.2-5]).
    pub expires_at: Option<Timestamp>,
    /// Topic, properties and payload, in bytes.
    pub size: u32,
    /// The order in which the message was retained. A subscription replays only messages from before its SUBSCRIBE, and gets later ones
    /// live.
    pub number: u64,
    /// The seeded hash of the publisher's client id, for No Local ([MQTT-3.8.3-3]).
    pub publisher: u64,
    /// The hash of the publisher's user name, for per-user limits; 0 for an anonymous publisher.
    pub user: u64,
    /// The date at which the message was set, in milliseconds since 1970. An `Option<Timestamp>` would take twice the memory.
    pub set_at: Option<NonZeroU64>,
}

impl RetainedMessage {
    /// The date at which the message was set. `None` if it was imported, or set before cluster version 6.
    #[must_use]
    pub fn date(&self) -> Option<Timestamp> {
        self.set_at.map(|date| Timestamp(date.get()))
    }

    /// Whether the message has expired, though it may not be removed yet.
    pub(crate) fn expired(&self, now: Timestamp) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }

    /// Whether the subscription has No Local, and its client published this message ([MQTT-3.8.3-3]).
    pub(crate) fn is_excluded_by_no_local(
        &self,
        subscription: &Subscription,
        seed: u64,
        client_id: &str,
    ) -> bool {
        subscription.options.no_local && self.is_published_by(seed, client_id)
    }

    pub(crate) fn is_published_by(&self, seed: u64, client_id: &str) -> bool {
        self.publisher == publisher(seed, client_id.as_bytes())
    }

    /// The copy for a new subscription. Its RETAIN is always 1, regardless of the subscription's options (MQTT 5.0 section 3.3.1.3).
    pub(crate) fn delivery(&self, qos: QoS, subscription_identifiers: Vec<u32>) -> Delivery {
        let (retain, expires_at) = (true, self.expires_at);
        Delivery {
            retain,
            expires_at,
            subscription_identifiers,
            ..Delivery::new(self.handle, qos, self.size)
        }
    }

    fn digest_part(&self, key: &[u8]) -> u64 {
        let Self { handle, qos, expires_at, size, number, publisher, user, set_at } = self;
        let hasher = DigestHasher::new(DigestKind::Retained)
            .bytes(key)
            .word(handle.0)
            .word(u64::from(qos.value()))
            .optional(expires_at.map(|at| at.0))
            .word(u64::from(*size))
            .word(*number)
            .word(*publisher)
            .word(*user);
        // A missing date adds nothing, so that older releases compute the same digest.
        set_at.iter().fold(hasher, |hasher, date| hasher.word(date.get())).finish()
    }

    fn amount(&self) -> Amount {
        Amount { messages: 1, bytes: self.size.into() }
    }

    /// What the message counts towards its user's limits.
    fn usage(&self) -> UserUsage {
        UserUsage { retained: 1, retained_bytes: u64::from(self.size), ..UserUsage::default() }
    }
}

/// All retained messages. `Settings::maximum_retained_messages` and `maximum_retained_bytes` bound them. `$SYS` messages are exempt, but
/// the number of `$SYS` topics bounds those.
#[derive(Clone, Debug, Default)]
pub(crate) struct RetainedMessages {
    by_topic: BTreeMap<Key, RetainedMessage>,
    /// The keys by the hash of their last level, for filters such as `devices/+/command`.
    by_last_level: BTreeSet<(u64, Key)>,
    deadlines: BTreeSet<(Timestamp, Key)>,
    /// Bytes of the messages that count towards the limits.
    bytes: u64,
    /// Number of `$SYS` messages, which count towards no limit.
    system: usize,
    system_bytes: u64,
    users: Users,
    pub(crate) tenants: TenantRetained,
    next_number: u64,
    digest: u64,
    /// The topics that changed since the last checkpoint, each with its new message or `None` if it was deleted.
    changed: BTreeMap<Key, Option<RetainedMessage>>,
    pub(crate) faults: Faults,
}

/// Equality ignores the derived indexes, and which changes a checkpoint has written.
impl PartialEq for RetainedMessages {
    fn eq(&self, other: &Self) -> bool {
        // The ignored fields are derived from the others, or are not replicated.
        let Self {
            by_topic,
            by_last_level: _,
            deadlines: _,
            bytes: _,
            system: _,
            system_bytes: _,
            users: _,
            tenants: _,
            next_number,
            digest: _,
            changed: _,
            faults: _,
        } = self;
        *by_topic == other.by_topic && *next_number == other.next_number
    }
}

impl Eq for RetainedMessages {}

impl RetainedMessages {
    pub(crate) fn with_next_number(next_number: u64) -> Self {
        Self { next_number, ..Self::default() }
    }

    /// The sequence number for the next retained message. A SUBSCRIBE records it, and replays only messages with lower numbers.
    pub(crate) fn next_number(&self) -> u64 {
        self.next_number
    }

    /// Allocates the sequence number for a new retained message.
    pub(crate) fn allocate_number(&mut self) -> u64 {
        let number = self.next_number;
        self.next_number += 1;
        number
    }

    /// Whether the limits would let this message be retained if no other were.
    pub(crate) fn could_hold(&self, topic: &Topic, size: u32, user: u64, settings: &Settings) -> bool {
        let fits = |messages: u64, bytes: u64| messages > 0 && u64::from(size) <= bytes;
        self.tenants.account_of(topic).is_none_or(|account| fits(account.quota.messages, account.quota.bytes))
            && fits(settings.maximum_retained_messages.into(), settings.maximum_retained_bytes)
            && (user == ANONYMOUS
                || fits(settings.maximum_user_retained_messages.into(), settings.maximum_user_retained_bytes))
    }

    /// Returns the limit that retaining this message would exceed, or `None` if it fits. Replacing a message with one that is no larger is
    /// always allowed, unless the old one was another user's and the new publisher is at its per-user limit. Room for `others` has to stay
    /// free.
    pub(crate) fn exceeded_limit(
        &self,
        topic: &Topic,
        size: u32,
        user: u64,
        others: Amount,
        settings: &Settings,
    ) -> Option<Limit> {
        if is_system(topic.as_bytes(), b'/') {
            return None;
        }
        // What fits beside the topic's present message also fits in its place. So only a full store has to look that up.
        self.exceeded_limit_replacing(None, topic, size, user, others, settings)?;
        self.exceeded_limit_replacing(self.get(topic), topic, size, user, others, settings)
    }

    fn exceeded_limit_replacing(
        &self,
        old: Option<&RetainedMessage>,
        topic: &Topic,
        size: u32,
        user: u64,
        others: Amount,
        settings: &Settings,
    ) -> Option<Limit> {
        let size = u64::from(size);
        let fits =
            |replaced: Option<&RetainedMessage>, (count, bytes): (u64, u64), (max, max_bytes): (u32, u64)| {
                let replaced = replaced.map(|old| u64::from(old.size));
                let count_fits = replaced.is_some() || count + others.messages < u64::from(max);
                let bytes_fit = bytes - replaced.unwrap_or(0) + size + others.bytes <= max_bytes;
                count_fits && (bytes_fit || replaced.is_some_and(|replaced| size <= replaced))
            };
        if let Some(Account { used, quota }) = self.tenants.account_of(topic)
            && !fits(
                old,
                (used.messages, used.bytes),
                (quota.messages.try_into().unwrap_or(u32::MAX), quota.bytes),
            )
        {
            return Some(Limit::TenantRetained);
        }
        let max = (settings.maximum_retained_messages, settings.maximum_retained_bytes);
        if !fits(old, (length(self.len() - self.system), self.bytes), max) {
            return Some(Limit::Retained);
        }
        if user == ANONYMOUS {
            return None;
        }
        let usage = self.users.of(user);
        let max = (settings.maximum_user_retained_messages, settings.maximum_user_retained_bytes);
        let own = old.filter(|old| old.user == user);
        (!fits(own, (usage.retained, usage.retained_bytes), max)).then_some(Limit::UserRetained)
    }

    /// Whether a message of this size takes more space than the topic's current one.
    pub(crate) fn grows_by(&self, topic: &Topic, size: u32) -> bool {
        !is_system(topic.as_bytes(), b'/') && self.get(topic).is_none_or(|old| size > old.size)
    }

    /// Sets a topic's message; returns the previous one.
    pub(crate) fn set(&mut self, topic: &Topic, retained: RetainedMessage) -> Option<MessageHandle> {
        let (key, replaced) = match self.by_topic.entry(key(topic)) {
            Entry::Occupied(mut entry) => (Arc::clone(entry.key()), Some(entry.insert(retained.clone()))),
            Entry::Vacant(entry) => (Arc::clone(entry.insert_entry(retained.clone()).key()), None),
        };
        match &replaced {
            Some(old) => self.subtract(&key, old),
            None => _ = self.by_last_level.insert((last_level_hash(&key, SEPARATOR), Arc::clone(&key))),
        }
        self.digest ^= retained.digest_part(&key);
        match is_system(&key, SEPARATOR) {
            true => {
                self.system += 1;
                self.system_bytes += u64::from(retained.size);
            }
            false => self.bytes += u64::from(retained.size),
        }
        self.users.update(retained.user, UserUsage::default(), retained.usage());
        self.tenants.update(&key, Amount::default(), retained.amount());
        if let Some(at) = retained.expires_at {
            self.deadlines.insert((at, Arc::clone(&key)));
        }
        self.changed.insert(key, Some(retained));
        replaced.map(|old| old.handle)
    }

    /// Restores a message from its stored row. Returns false if the topic already had a message.
    pub(crate) fn restore(&mut self, topic: &Topic, retained: RetainedMessage) -> bool {
        let replaced = self.set(topic, retained);
        self.changed.clear();
        replaced.is_none()
    }

    /// The number of topics that changed since the last checkpoint.
    pub(crate) fn changed(&self) -> usize {
        self.changed.len()
    }

    /// Takes the changes since the last checkpoint. The caller must write them.
    pub(crate) fn take_changed(&mut self) -> ChangedTopics {
        ChangedTopics(mem::take(&mut self.changed))
    }

    /// Returns all messages as rows to write, for a full copy of the state.
    pub(crate) fn all(&self) -> ChangedTopics {
        let all = self.by_topic.iter();
        ChangedTopics(all.map(|(key, retained)| (Arc::clone(key), Some(retained.clone()))).collect())
    }

    /// Removes a topic's message and returns it.
    pub(crate) fn remove(&mut self, topic: &Topic) -> Option<MessageHandle> {
        self.remove_key(&key(topic))
    }

    /// Removes and returns a topic's message, unless a newer one has replaced the message `number` that the caller saw. Never removes a
    /// `$SYS` message.
    pub(crate) fn remove_numbered(&mut self, topic: &Topic, number: u64) -> Option<MessageHandle> {
        let same = self.get(topic).is_some_and(|retained| retained.number == number);
        (same && !is_system(topic.as_bytes(), b'/')).then(|| self.remove(topic)).flatten()
    }

    /// Removes one expired message and returns it.
    pub(crate) fn expire(&mut self, now: Timestamp) -> Option<MessageHandle> {
        let (at, key) = self.deadlines.first()?;
        if *at > now {
            return None;
        }
        let key = Arc::clone(key);
        let expired = self.remove_key(&key);
        self.faults.expect(expired, FaultKind::Index)
    }

    fn remove_key(&mut self, key: &[u8]) -> Option<MessageHandle> {
        let (key, old) = self.by_topic.remove_entry(key)?;
        self.subtract(&key, &old);
        self.changed.insert(Arc::clone(&key), None);
        let indexed = self.by_last_level.remove(&(last_level_hash(&key, SEPARATOR), key));
        self.faults.require(indexed, FaultKind::Index);
        Some(old.handle)
    }

    /// Takes a message that has left the map out of the totals and the expiry index.
    fn subtract(&mut self, key: &Key, old: &RetainedMessage) {
        self.digest ^= old.digest_part(key);
        match is_system(key, SEPARATOR) {
            true => {
                self.system -= 1;
                self.system_bytes -= u64::from(old.size);
            }
            false => self.bytes -= u64::from(old.size),
        }
        self.users.update(old.user, old.usage(), UserUsage::default());
        self.tenants.update(key, old.amount(), Amount::default());
        if let Some(at) = old.expires_at {
            let indexed = self.deadlines.remove(&(at, Arc::clone(key)));
            self.faults.require(indexed, FaultKind::Index);
        }
    }

    pub(crate) fn get(&self, topic: &Topic) -> Option<&RetainedMessage> {
        self.by_topic.get(&key(topic))
    }

    /// When the first message expires.
    pub(crate) fn first_deadline(&self) -> Option<Timestamp> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_topic.len()
    }

    /// The number of `$SYS` messages.
    pub(crate) fn system(&self) -> usize {
        self.system
    }

    /// Bytes of topics, properties and payloads, without `$SYS`.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// How many retained messages and bytes each user has published, for per-user limits.
    pub(crate) fn users(&self) -> &Users {
        &self.users
    }

    /// Bytes of `$SYS` messages.
    pub(crate) fn system_bytes(&self) -> u64 {
        self.system_bytes
    }

    /// All retained messages, ordered by topic, level by level.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Topic, &RetainedMessage)> {
        self.by_topic.iter().map(|(key, retained)| (topic(key), retained))
    }

    /// The topics that have a retained message, ordered level by level and starting at `from`.
    pub(crate) fn topics_from(&self, from: &str) -> impl Iterator<Item = String> {
        self.by_topic.range(Key::from(position(from))..).map(|(key, _)| position_text(key))
    }

    pub(crate) fn deadlines(&self) -> impl Iterator<Item = (Timestamp, Topic)> {
        self.deadlines.iter().map(|(at, key)| (*at, topic(key)))
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let entries = self.by_topic.iter();
        entries.fold(0, |digest, (key, retained)| digest ^ retained.digest_part(key))
    }

    /// Recomputes the total bytes from scratch. Returns the bytes of ordinary messages, and the bytes of `$SYS` messages.
    pub(crate) fn recompute_bytes(&self) -> (u64, u64) {
        self.by_topic.iter().fold((0, 0), |(bytes, system), (key, retained)| {
            let size = u64::from(retained.size);
            if is_system(key, SEPARATOR) { (bytes, system + size) } else { (bytes + size, system) }
        })
    }
}

/// The topics that changed, each with its new retained message or `None` if it was deleted.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChangedTopics(BTreeMap<Key, Option<RetainedMessage>>);

impl ChangedTopics {
    /// Returns all changes and forgets them.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = (Topic, Option<RetainedMessage>)> {
        mem::take(&mut self.0).into_iter().map(|(key, retained)| (topic(&key), retained))
    }
}

/// Hashes a client id for [`RetainedMessage::publisher`], so that No Local subscriptions can skip the client's own messages.
pub(crate) fn publisher(seed: u64, client_id: &[u8]) -> u64 {
    let mut hasher = SipHasher13::new_with_keys(seed, length(client_id.len()));
    hasher.write(client_id);
    hasher.finish()
}

/// Whether a topic belongs to `$SYS`; `separator` stands between its levels.
fn is_system(topic: &[u8], separator: u8) -> bool {
    topic.strip_prefix(b"$SYS").is_some_and(|below| below.first() == Some(&separator))
}

/// The hash of the last level of a key or a filter. A collision is harmless: it only adds steps to a search.
fn last_level_hash(text: &[u8], separator: u8) -> u64 {
    let level = text.rsplit(|byte| *byte == separator).next().unwrap_or(text);
    DigestHasher::new(DigestKind::Retained).bytes(level).finish()
}

fn key(topic: &Topic) -> Key {
    let bytes = topic.as_bytes().iter();
    bytes.map(|byte| if *byte == b'/' { SEPARATOR } else { *byte }).collect()
}

/// Whether a search that continues at `from` has still to reach this topic.
pub(crate) fn is_ahead(topic: &Topic, from: &[u8]) -> bool {
    *key(topic) >= *from
}

fn topic(key: &[u8]) -> Topic {
    Topic::from_bytes(Bytes::from(with_slashes(key))).expect("keys are made of topics")
}

fn with_slashes(key: &[u8]) -> Vec<u8> {
    key.iter().map(|byte| if *byte == SEPARATOR { b'/' } else { *byte }).collect()
}

/// Converts the point at which a search for retained topics continues to text, for paged listings. [`position`] is the inverse.
pub(crate) fn position_text(position: &[u8]) -> String {
    // The bytes consist of whole topic levels, so they are valid UTF-8.
    String::from_utf8(with_slashes(position)).unwrap_or_default()
}

/// Converts the continuation text of a paged listing to the map key at which the search for retained topics resumes. Any text is valid.
pub(crate) fn position(text: &str) -> Vec<u8> {
    text.bytes().map(|byte| if byte == b'/' { SEPARATOR } else { byte }).collect()
}

/// Returns the topic that a search has just matched, given the key `next` at which that search continues.
pub(crate) fn topic_before(next: &[u8]) -> Topic {
    topic(next.strip_suffix(&[SEPARATOR]).unwrap_or(next))
}
