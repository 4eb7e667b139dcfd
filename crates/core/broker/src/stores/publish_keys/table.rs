//! [`KeyTable`]: which keys are remembered, within a room in bytes.
//!
//! A key lasts a day if there is room, and never less than ten minutes. When room is needed, the client that holds most gives up its oldest
//! keys. So a publisher that was down for an hour is still recognised beside busy ones.
//!
//! A client's keys of one millisecond go together, since they share a row.

#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use core::num::NonZeroU64;
use core::ops::Bound::{Excluded, Included, Unbounded};

use crate::stores::publish_keys::batch::{BatchChanges, KeyBatch, KeyBatchId};
use crate::stores::publish_keys::slots::{List, Slots};
use crate::stores::publish_keys::{PROMISED, REMEMBERED, UsedKey};
use crate::values::message::key::PublishKey;
use crate::values::timestamp::Timestamp;

/// The memory of one key, with its share of the buckets.
pub const KEY_BYTES: u64 = 46;

/// The memory of a client that holds keys, in all indexes.
const HOLDER_BYTES: u64 = 128;

/// A user leaves so small a part of what it holds free for the others. So nobody takes all room.
const LEFT_FOR_OTHERS: u64 = 32;

/// While the clients with old keys have no more than this part of the room, they give up none for a client that holds more.
const SPARED: u64 = 64;

/// A new client's key costs as much as this many keys.
const EVICTIONS: usize = 4;

/// The holder of the keys that a node makes up for a request without one, since it may propose that request several times.
pub(crate) const UNKEYED: NonZeroU64 = NonZeroU64::MAX;

/// Seconds for which such a request counts: longer than it waits for its answer.
pub const UNKEYED_FOR: u32 = 60;

/// Most of those keys, which take no room from real ones: 30,000 requests a second. Beyond it the oldest go early.
const MOST_UNKEYED: u32 = 1_800_000;

/// A client that holds keys.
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
    /// All holders, by their oldest key.
    by_age: BTreeSet<(Timestamp, NonZeroU64)>,
    /// The holders that have a key from `ripe_until` or before, by the number of their keys; and the sum of those numbers.
    ripe: BTreeSet<(u32, NonZeroU64)>,
    ripe_keys: u64,
    /// It catches up before each decision, so the decision does not depend on when the state was loaded.
    ripe_until: Option<Timestamp>,
    bytes: u64,
    bytes_by_user: BTreeMap<Option<NonZeroU64>, u64>,
    /// When a key last gave way, and its age in milliseconds. It is only for the status, and no part of the state.
    pub(crate) last_eviction: Option<(Timestamp, u64)>,
    digest: u64,
    /// Changes since the last checkpoint.
    pub(crate) changed: BatchChanges,
}

impl KeyTable {
    /// The hash of the message that has used this key.
    pub(crate) fn content(&self, key: PublishKey) -> Option<u64> {
        self.slots.get(key).map(|slot| slot.content)
    }

    /// Makes room for one more key of this client; false if there is none.
    pub(crate) fn make_room(
        &mut self,
        user: Option<NonZeroU64>,
        holder: NonZeroU64,
        room: u64,
        now: Timestamp,
    ) -> bool {
        let held = self.holders.get(&holder).map_or(0, |holder| holder.keys.len);
        let (before, cost) = (self.bytes, KEY_BYTES + if held == 0 { HOLDER_BYTES } else { 0 });
        let left_free = self.bytes_by_user.get(&user).unwrap_or(&0) / LEFT_FOR_OTHERS;
        // In a table that is too full, a key may still take the place of older ones.
        let fits = |table: &Self| table.bytes + cost + left_free <= room || table.bytes + cost <= before;
        if holder == UNKEYED || fits(self) {
            return true;
        }
        self.ripen(now);
        for _ in 0..EVICTIONS {
            let is_spared = |most: u32| most < held && self.ripe_keys * KEY_BYTES <= room / SPARED;
            let Some((_, largest)) = self.ripe.last().copied().filter(|(most, _)| !is_spared(*most)) else {
                break;
            };
            self.evict(largest, now);
            if fits(self) {
                return true;
            }
        }
        false
    }

    /// Remembers a new key.
    pub(crate) fn insert(&mut self, key: PublishKey, used: UsedKey, holder: NonZeroU64) {
        if holder == UNKEYED && self.unkeyed.len >= MOST_UNKEYED {
            self.forget_oldest(UNKEYED);
        }
        self.remember(key, used, holder);
        self.changed.add(key, used, holder);
    }

    /// Restores a row of a state whose time is `now`. Rows come in their order.
    pub(crate) fn restore(&mut self, batch: KeyBatch, now: Timestamp) {
        for (key, content) in batch.keys.iter().copied() {
            self.remember(key, UsedKey { content, at: batch.id.at, user: batch.user }, batch.id.holder);
        }
        if batch.id.at >= now {
            self.changed.0.insert(batch.id, Some(batch));
        }
    }

    /// All keys as changes to an empty store.
    pub(crate) fn all(&self) -> BatchChanges {
        let mut all = BatchChanges::default();
        self.iter().for_each(|(key, used, holder)| all.add(key, used, holder));
        all
    }

    fn remember(&mut self, key: PublishKey, used: UsedKey, holder: NonZeroU64) {
        self.digest ^= used.element(key, Some(holder));
        self.change(holder, used.user, |slots, holder| {
            slots.push(&mut holder.keys, key, used.content, used.at)
        });
    }

    /// Forgets keys that are too old, and those beyond a room that has become smaller. One millisecond of a client is one unit of the budget.
    pub(crate) fn expire(&mut self, room: u64, now: Timestamp, budget: &mut u32) {
        self.ripen(now);
        while *budget > 0 {
            if self.slots.oldest(self.unkeyed).is_some_and(|at| at.plus_seconds(UNKEYED_FOR) < now) {
                self.forget_oldest(UNKEYED);
            } else if let Some((_, holder)) =
                self.by_age.first().filter(|(at, _)| at.plus_seconds(REMEMBERED) <= now)
            {
                self.forget_oldest(*holder);
            } else if let Some((_, largest)) = self.ripe.last().filter(|_| self.bytes > room) {
                self.evict(*largest, now);
            } else {
                return;
            }
            *budget -= 1;
        }
    }

    /// Notes the holders whose oldest key has had its promised time.
    fn ripen(&mut self, now: Timestamp) {
        let Some(until) = now.0.checked_sub(u64::from(PROMISED) * 1000).map(Timestamp) else { return };
        let from = self
            .ripe_until
            .replace(until)
            .map_or(Unbounded, |from| Excluded((from.min(until), NonZeroU64::MAX)));
        for (_, holder) in self.by_age.range((from, Included((until, NonZeroU64::MAX)))) {
            let keys = self.holders.get(holder).map_or(0, |holder| holder.keys.len);
            self.ripe.insert((keys, *holder));
            self.ripe_keys += u64::from(keys);
        }
    }

    fn evict(&mut self, holder: NonZeroU64, now: Timestamp) {
        self.last_eviction = self.forget_oldest(holder).map(|at| (now, now.0 - at.0));
    }

    /// Forgets the keys of a holder's oldest millisecond, and returns that.
    fn forget_oldest(&mut self, id: NonZeroU64) -> Option<Timestamp> {
        let mut digest = self.digest;
        let oldest = self.change(id, None, |slots, holder| {
            let oldest = slots.oldest(holder.keys)?;
            while slots.oldest(holder.keys) == Some(oldest) {
                let slot = slots.pop(&mut holder.keys)?;
                digest ^= UsedKey { content: slot.content, at: slot.at, user: holder.user }
                    .element(slot.key, Some(id));
            }
            Some(oldest)
        });
        self.digest = digest;
        self.changed.0.extend(oldest.map(|at| (KeyBatchId { at, holder: id }, None)));
        oldest
    }

    /// Changes the keys of a holder, and what follows from them. A new holder belongs to `user`.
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
        self.follow(id, user, [before, after]);
        result
    }

    /// Updates the indexes for a holder's oldest time and number of keys, before and after a change.
    fn follow(&mut self, id: NonZeroU64, user: Option<NonZeroU64>, states: [(Option<Timestamp>, u32); 2]) {
        use crate::values::collections::index::replace;
        replace(&mut self.by_age, states.map(|(oldest, _)| Some((oldest?, id))));
        let ripe =
            states.map(|(oldest, keys)| (oldest.is_some() && oldest <= self.ripe_until).then_some(keys));
        replace(&mut self.ripe, ripe.map(|keys| Some((keys?, id))));
        self.ripe_keys = self.ripe_keys + u64::from(ripe[1].unwrap_or(0)) - u64::from(ripe[0].unwrap_or(0));
        let [before, after] =
            states.map(|(_, keys)| if keys == 0 { 0 } else { HOLDER_BYTES + u64::from(keys) * KEY_BYTES });
        self.bytes = self.bytes + after - before;
        let of_user = self.bytes_by_user.entry(user).or_default();
        *of_user = *of_user + after - before;
        if *of_user == 0 {
            self.bytes_by_user.remove(&user);
        }
    }

    /// Each key with its holder.
    pub(super) fn iter(&self) -> impl Iterator<Item = (PublishKey, UsedKey, NonZeroU64)> {
        let holders = self.holders.iter().map(|(id, holder)| (*id, *holder));
        holders.chain([(UNKEYED, Holder { user: None, keys: self.unkeyed })]).flat_map(
            |(id, Holder { user, keys })| {
                let used = move |content, at| UsedKey { content, at, user };
                self.slots.iter(keys).map(move |slot| (slot.key, used(slot.content, slot.at), id))
            },
        )
    }

    /// When the oldest key of a publisher was used.
    pub(crate) fn oldest(&self) -> Option<Timestamp> {
        self.by_age.first().map(|(at, _)| *at)
    }

    /// The bytes that count towards the room.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The number of the keys that publishers have given.
    pub(crate) fn len(&self) -> u64 {
        (self.bytes - HOLDER_BYTES * crate::values::digest::length(self.holders.len())) / KEY_BYTES
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }
}
