//! [`Slots`]: a compact hash table for millions of idempotency keys, at 44 bytes each. The keys are also linked in lists by age.
//!
//! A library's hash table with a second index by age needs more than twice the memory, and blocks `apply` while it doubles. This table
//! grows by one bucket per key (linear hashing). The keys are hashed with the cluster's seed, so a client cannot choose its bucket.

use alloc::vec::Vec;

use crate::values::collections::prefetch::prefetch;
use crate::values::message::key::PublishKey;
use crate::values::timestamp::Timestamp;

/// The slot index that marks the end of a bucket's chain or of a list.
const NONE: u32 = u32::MAX;

/// The number of slots in one separately allocated page.
const SLOTS_PER_PAGE: usize = 1024;

#[derive(Clone, Copy, Debug)]
pub(super) struct Slot {
    pub(super) key: PublishKey,
    pub(super) content: u64,
    pub(super) at: Timestamp,
    /// The index of the next slot in the same hash bucket.
    chain: u32,
    /// The index of the next slot in the same [`List`], or in the free list if this slot is unused.
    next: u32,
}

/// The idempotency keys of one client, as a linked list through the table's slots, oldest first.
#[derive(Clone, Copy, Debug)]
pub(super) struct List {
    first: u32,
    last: u32,
    pub(super) len: u32,
}

#[derive(Clone, Debug)]
pub(super) struct Slots {
    pages: Vec<Vec<Slot>>,
    buckets: Vec<u32>,
    free: u32,
    len: usize,
}

impl Default for List {
    fn default() -> Self {
        Self { first: NONE, last: NONE, len: 0 }
    }
}

impl Default for Slots {
    fn default() -> Self {
        Self { pages: Vec::new(), buckets: Vec::new(), free: NONE, len: 0 }
    }
}

impl Slots {
    pub(super) fn get(&self, key: PublishKey) -> Option<&Slot> {
        let first = *self.buckets.get(self.bucket(key))?;
        core::iter::successors(self.slot(first), |slot| self.slot(slot.chain)).find(|slot| slot.key == key)
    }

    pub(super) fn iter(&self, list: List) -> impl Iterator<Item = &Slot> {
        core::iter::successors(self.slot(list.first), |slot| self.slot(slot.next))
    }

    /// When the oldest idempotency key in this list was used. `None` if the list is empty.
    pub(super) fn oldest(&self, list: List) -> Option<Timestamp> {
        self.slot(list.first).map(|slot| slot.at)
    }

    /// Adds a new key to the end of a list.
    pub(super) fn push(&mut self, list: &mut List, key: PublishKey, content: u64, at: Timestamp) {
        self.len += 1;
        if self.len > self.buckets.len() {
            self.split();
        }
        let index = self.allocate(Slot { key, content, at, chain: NONE, next: NONE });
        self.chain(index, key);
        self.append(list, index);
    }

    /// Removes the first key of a list.
    pub(super) fn pop(&mut self, list: &mut List) -> Option<Slot> {
        let (index, slot) = (list.first, *self.slot(list.first)?);
        *list = if list.len > 1 {
            List { first: slot.next, len: list.len - 1, ..*list }
        } else {
            List::default()
        };
        let bucket = self.bucket(slot.key);
        let mut chain =
            core::iter::successors(Some(self.buckets[bucket]), |index| Some(self.slot(*index)?.chain));
        match chain.find(|before| self.slot(*before).is_some_and(|before| before.chain == index)) {
            Some(before) => self.slot_mut(before).chain = slot.chain,
            None => self.buckets[bucket] = slot.chain,
        }
        self.slot_mut(index).next = core::mem::replace(&mut self.free, index);
        self.len -= 1;
        if self.len == 0 {
            *self = Self::default();
        }
        Some(slot)
    }

    fn append(&mut self, list: &mut List, index: u32) {
        match list.len {
            0 => list.first = index,
            _ => self.slot_mut(list.last).next = index,
        }
        (list.last, list.len) = (index, list.len + 1);
    }

    fn chain(&mut self, index: u32, key: PublishKey) {
        let bucket = self.bucket(key);
        self.slot_mut(index).chain = core::mem::replace(&mut self.buckets[bucket], index);
    }

    /// Adds a bucket, and moves about half the keys of an existing bucket into it.
    fn split(&mut self) {
        let new = self.buckets.len();
        self.buckets.push(NONE);
        let Some(bit) = new.checked_ilog2() else { return };
        let old = new - (1 << bit);
        // Buckets are split in order, so prefetch the slots that the next two splits will read.
        let first_of = |bucket: usize| self.slot(*self.buckets.get(bucket)?);
        first_of(old + 2).inspect(|first| prefetch(*first));
        first_of(old + 1).and_then(|first| self.slot(first.chain)).inspect(|second| prefetch(*second));
        let mut index = core::mem::replace(&mut self.buckets[old], NONE);
        while let Some(slot) = self.slot(index).copied() {
            self.chain(index, slot.key);
            index = slot.chain;
        }
    }

    fn bucket(&self, key: PublishKey) -> usize {
        let hash = to_usize(u32::from_le_bytes([key.0[0], key.0[1], key.0[2], key.0[3]]));
        let mask = self.buckets.len().next_power_of_two() - 1;
        if hash & mask < self.buckets.len() { hash & mask } else { hash & (mask >> 1) }
    }

    fn allocate(&mut self, slot: Slot) -> u32 {
        if let Some(next) = self.slot(self.free).map(|free| free.next) {
            let index = core::mem::replace(&mut self.free, next);
            *self.slot_mut(index) = slot;
            return index;
        }
        // The free list is empty, so all existing slots are in use and the new slot goes at the end.
        let index = self.len - 1;
        if index.is_multiple_of(SLOTS_PER_PAGE) {
            self.pages.push(Vec::new());
        }
        self.pages[index / SLOTS_PER_PAGE].push(slot);
        u32::try_from(index).unwrap_or(NONE)
    }

    fn slot(&self, index: u32) -> Option<&Slot> {
        self.pages.get(to_usize(index) / SLOTS_PER_PAGE)?.get(to_usize(index) % SLOTS_PER_PAGE)
    }

    fn slot_mut(&mut self, index: u32) -> &mut Slot {
        &mut self.pages[to_usize(index) / SLOTS_PER_PAGE][to_usize(index) % SLOTS_PER_PAGE]
    }
}

fn to_usize(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}
