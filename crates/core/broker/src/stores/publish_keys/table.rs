//! [`KeyTable`]: decides which idempotency keys are kept, within a capacity in bytes.
//!
//! An idempotency key is kept for a day if memory allows, and never for less than ten minutes. After that it may be evicted. When the table
//! is full, the client with the most keys loses its oldest ones. So busy publishers do not push out the keys of a publisher that was down
//! for an hour.
//!
//! The idempotency keys that a client used in the same millisecond are removed together, because they are stored in one database row.

#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use core::num::NonZeroU64;
use core::ops::Bound::{Excluded, Included, Unbounded};

use crate::stores::publish_keys::batch::{BatchChanges, KeyBatch, KeyBatchId};
use crate::stores::publish_keys::slots::{List, Slots};
use crate::stores::publish_keys::{MAX_KEY_LIFETIME, MIN_KEY_LIFETIME, UsedKey};
use crate::values::collections::index::replace;
use crate::values::digest::length;
use crate::values::message::key::PublishKey;
use crate::values::timestamp::Timestamp;

/// The bytes of memory that one key takes, including its share of the hash buckets.
pub(crate) const KEY_BYTES: u64 = 46;

/// The memory overhead in bytes for each client that has idempotency keys in the table.
const HOLDER_BYTES: u64 = 128;

/// A user may add an idempotency key only if the table's free space stays at least 1/32 of what the user's keys take. So one user cannot
/// fill the table and lock out the others.
const HEADROOM_DIVISOR: u64 = 32;

/// Keeps a busy publisher from evicting the few idempotency keys of quiet clients. They are protected while the clients with keys old
/// enough to evict together use at most 1/64 of the table.
const PROTECTED_DIVISOR: u64 = 64;

/// The maximum number of evictions to free memory for one new idempotency key. Four are enough, because even a client's first key, with its
/// overhead, takes only about as much as four keys.
const MAX_EVICTIONS: usize = 4;

/// The pseudo-client that owns the idempotency keys which nodes generate. A node generates one for a publish request without a key, so that
/// proposing the request again does not publish it twice.
pub(crate) const UNKEYED: NonZeroU64 = NonZeroU64::MAX;

/// If a publish request has no idempotency key, its node generates one for its own retries. Such a key is kept for this many seconds, which
/// is longer than a request waits for its answer.
pub const UNKEYED_FOR: u32 = 60;

/// The maximum number of idempotency keys that nodes have generated for requests without one: enough for 30,000 requests a second. Beyond
/// it the oldest are removed early. These keys do not count towards the table's capacity.
const MAX_UNKEYED: u32 = 1_800_000;

/// The most keys of one link. It needs only those of the messages that the other broker may resend, which are 1,024 at most.
const MAX_LINK_KEYS: u64 = 16_384;

/// A link's keys take at most the table's capacity divided by this number.
const LINK_DIVISOR: u64 = 8;

/// The idempotency keys that one client has used, and the user whose share of the table they count towards.
#[derive(Clone, Copy, Debug)]
struct Holder {
    user: Option<NonZeroU64>,
    keys: List,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct KeyTable {
    slots: Slots,
    holders: BTreeMap<NonZeroU64, Holder>,
    unkeyed: List,
    /// All clients with keys, ordered by the time of their oldest key.
    by_age: BTreeSet<(Timestamp, NonZeroU64)>,
    /// The clients with an idempotency key that is old enough to evict, ordered by their number of keys. The largest loses keys first.
    evictable: BTreeSet<(u32, NonZeroU64)>,
    /// The total number of keys of the clients that are candidates for eviction. While it is small, busier clients cannot evict them.
    evictable_keys: u64,
    /// Keys used at or before this time are old enough to evict. It is refreshed before each eviction, so that a restarted replica evicts
    /// the same keys as the others.
    evictable_until: Option<Timestamp>,
    bytes: u64,
    bytes_by_user: BTreeMap<Option<NonZeroU64>, u64>,
    /// The time of the last eviction, and the evicted key's age in milliseconds. Only for statistics; not replicated.
    pub(crate) last_eviction: Option<(Timestamp, u64)>,
    digest: u64,
    /// Changes since the last checkpoint.
    pub(crate) changed: BatchChanges,
}

impl KeyTable {
    /// The hash of the message that was published with this idempotency key. `None` if the key is unknown.
    pub(crate) fn content(&self, key: PublishKey) -> Option<u64> {
        self.slots.get(key).map(|slot| slot.content)
    }

    /// Evicts old keys if necessary, so that one more key of this client fits in `capacity` bytes. Returns false if it does not fit.
    pub(crate) fn ensure_capacity(
        &mut self,
        user: Option<NonZeroU64>,
        holder: NonZeroU64,
        capacity: u64,
        now: Timestamp,
    ) -> bool {
        let held = self.holders.get(&holder).map_or(0, |holder| holder.keys.len);
        let (before, cost) = (self.bytes, KEY_BYTES + if held == 0 { HOLDER_BYTES } else { 0 });
        let left_free = self.bytes_by_user.get(&user).unwrap_or(&0) / HEADROOM_DIVISOR;
        // Even above the capacity, a new key is accepted if evictions have freed as many bytes as it takes.
        let fits = |table: &Self| table.bytes + cost + left_free <= capacity || table.bytes + cost <= before;
        if holder == UNKEYED || fits(self) {
            return true;
        }
        self.update_evictable(now);
        for _ in 0..MAX_EVICTIONS {
            let is_protected =
                |count: u32| count < held && self.evictable_keys * KEY_BYTES <= capacity / PROTECTED_DIVISOR;
            let Some((_, largest)) =
                self.evictable.last().copied().filter(|(count, _)| !is_protected(*count))
            else {
                break;
            };
            self.evict(largest, now);
            if fits(self) {
                return true;
            }
        }
        false
    }

    /// Forgets a link's oldest keys, however young, if it has too many. Its traffic must not lock out the publishers here.
    pub(crate) fn trim_link(&mut self, link: NonZeroU64, capacity: u64) {
        let most = MAX_LINK_KEYS.min(capacity / LINK_DIVISOR / KEY_BYTES);
        if self.holders.get(&link).is_some_and(|holder| u64::from(holder.keys.len) >= most) {
            self.forget_oldest(link);
        }
    }

    /// Remembers a new key.
    pub(crate) fn insert(&mut self, key: PublishKey, used: UsedKey, holder: NonZeroU64) {
        if holder == UNKEYED && self.unkeyed.len >= MAX_UNKEYED {
            self.forget_oldest(UNKEYED);
        }
        self.remember(key, used, holder);
        self.changed.add(key, used, holder);
    }

    /// Restores the keys of a stored row. `now` is the stored state's time. Rows must come in ascending order.
    pub(crate) fn restore(&mut self, batch: KeyBatch, now: Timestamp) {
        for (key, content) in batch.keys.iter().copied() {
            self.remember(key, UsedKey { content, at: batch.id.at, user: batch.user }, batch.id.holder);
        }
        if batch.id.at >= now {
            self.changed.0.insert(batch.id, Some(batch));
        }
    }

    /// Returns all keys as rows to write, for a full copy of the state.
    pub(crate) fn all(&self) -> BatchChanges {
        let mut all = BatchChanges::default();
        self.iter().for_each(|(key, used, holder)| all.add(key, used, holder));
        all
    }

    fn remember(&mut self, key: PublishKey, used: UsedKey, holder: NonZeroU64) {
        self.digest ^= used.digest_part(key, Some(holder));
        self.change(holder, used.user, |slots, holder| {
            slots.push(&mut holder.keys, key, used.content, used.at)
        });
    }

    /// Removes expired idempotency keys, and evicts keys while the table exceeds `capacity`, which may have shrunk. Each removed row (one
    /// client's keys of one millisecond) decrements `budget`, which limits the work of one log entry.
    pub(crate) fn expire(&mut self, capacity: u64, now: Timestamp, budget: &mut u32) {
        self.update_evictable(now);
        while *budget > 0 {
            if self.slots.oldest(self.unkeyed).is_some_and(|at| at.plus_seconds(UNKEYED_FOR) < now) {
                self.forget_oldest(UNKEYED);
            } else if let Some((_, holder)) =
                self.by_age.first().filter(|(at, _)| at.plus_seconds(MAX_KEY_LIFETIME) <= now)
            {
                self.forget_oldest(*holder);
            } else if let Some((_, largest)) = self.evictable.last().filter(|_| self.bytes > capacity) {
                self.evict(*largest, now);
            } else {
                return;
            }
            *budget -= 1;
        }
    }

    /// Makes a client a candidate for eviction once its oldest idempotency key has been kept for the guaranteed ten minutes.
    fn update_evictable(&mut self, now: Timestamp) {
        let Some(until) = now.0.checked_sub(u64::from(MIN_KEY_LIFETIME) * 1000).map(Timestamp) else {
            return;
        };
        let from = self
            .evictable_until
            .replace(until)
            .map_or(Unbounded, |from| Excluded((from.min(until), NonZeroU64::MAX)));
        for (_, holder) in self.by_age.range((from, Included((until, NonZeroU64::MAX)))) {
            let keys = self.holders.get(holder).map_or(0, |holder| holder.keys.len);
            self.evictable.insert((keys, *holder));
            self.evictable_keys += u64::from(keys);
        }
    }

    fn evict(&mut self, holder: NonZeroU64, now: Timestamp) {
        self.last_eviction = self.forget_oldest(holder).map(|at| (now, now.0 - at.0));
    }

    /// Removes a client's oldest idempotency key, and its other keys of the same millisecond. Returns when they were used, or `None` if the
    /// client has no keys.
    fn forget_oldest(&mut self, id: NonZeroU64) -> Option<Timestamp> {
        let mut digest = self.digest;
        let oldest = self.change(id, None, |slots, holder| {
            let oldest = slots.oldest(holder.keys)?;
            while slots.oldest(holder.keys) == Some(oldest) {
                let slot = slots.pop(&mut holder.keys)?;
                digest ^= UsedKey { content: slot.content, at: slot.at, user: holder.user }
                    .digest_part(slot.key, Some(id));
            }
            Some(oldest)
        });
        self.digest = digest;
        self.changed.0.extend(oldest.map(|at| (KeyBatchId { at, holder: id }, None)));
        oldest
    }

    /// Runs `change` on a client's keys, and updates the indexes and totals. An unknown client is added with `user` as its user.
    fn change<R>(
        &mut self,
        id: NonZeroU64,
        user: Option<NonZeroU64>,
        change: impl FnOnce(&mut Slots, &mut Holder) -> R,
    ) -> R {
        if id == UNKEYED {
            let mut holder = Holder { user: None, keys: self.unkeyed };
            let result = change(&mut self.slots, &mut holder);
            self.unkeyed = holder.keys;
            return result;
        }
        let holder = self.holders.entry(id).or_insert(Holder { user, keys: List::default() });
        let before = (self.slots.oldest(holder.keys), holder.keys.len);
        let result = change(&mut self.slots, holder);
        let (user, after) = (holder.user, (self.slots.oldest(holder.keys), holder.keys.len));
        if after.1 == 0 {
            self.holders.remove(&id);
        }
        self.update_indexes(id, user, [before, after]);
        result
    }

    /// Updates the indexes and totals. `states` holds the time of the client's oldest key and its key count, before and after a change.
    fn update_indexes(
        &mut self,
        id: NonZeroU64,
        user: Option<NonZeroU64>,
        states: [(Option<Timestamp>, u32); 2],
    ) {
        replace(&mut self.by_age, states.map(|(oldest, _)| Some((oldest?, id))));
        let evictable =
            states.map(|(oldest, keys)| (oldest.is_some() && oldest <= self.evictable_until).then_some(keys));
        replace(&mut self.evictable, evictable.map(|keys| Some((keys?, id))));
        self.evictable_keys =
            self.evictable_keys + u64::from(evictable[1].unwrap_or(0)) - u64::from(evictable[0].unwrap_or(0));
        let [before, after] =
            states.map(|(_, keys)| if keys == 0 { 0 } else { HOLDER_BYTES + u64::from(keys) * KEY_BYTES });
        self.bytes = self.bytes + after - before;
        let of_user = self.bytes_by_user.entry(user).or_default();
        *of_user = *of_user + after - before;
        if *of_user == 0 {
            self.bytes_by_user.remove(&user);
        }
    }

    /// Iterates over all keys, each with its record and the hash of its client.
    pub(super) fn iter(&self) -> impl Iterator<Item = (PublishKey, UsedKey, NonZeroU64)> {
        let holders = self.holders.iter().map(|(id, holder)| (*id, *holder));
        holders.chain([(UNKEYED, Holder { user: None, keys: self.unkeyed })]).flat_map(
            |(id, Holder { user, keys })| {
                let used = move |content, at| UsedKey { content, at, user };
                self.slots.iter(keys).map(move |slot| (slot.key, used(slot.content, slot.at), id))
            },
        )
    }

    /// When the oldest idempotency key was used. Ignores the keys that nodes generate for requests without one.
    pub(crate) fn oldest(&self) -> Option<Timestamp> {
        self.by_age.first().map(|(at, _)| *at)
    }

    /// The bytes of memory that count towards the table's capacity.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The number of idempotency keys that publishers have supplied. Excludes the keys that nodes generate for requests without one.
    pub(crate) fn len(&self) -> u64 {
        (self.bytes - HOLDER_BYTES * length(self.holders.len())) / KEY_BYTES
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }
}
