//! Estimates, by sampling, when disk space that several backlogs (the on-disk parts of queues) share becomes free.
//!
//! A reference count for every message on disk would take unbounded memory. So only some shared messages, the *samples*, are counted. A
//! sample represents the shared bytes that came before it, and ends a *run* (a range of consecutive items) in every backlog that holds
//! it. Those bytes count as free when the last of these runs is dropped. This is exact for queues with the same subscriptions, and right
//! on average for others. The nodes' measurements correct the remaining error (`budget.rs`).

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;

use crate::values::backlog::Sample;

/// For each sampled message, the number of on-disk queues that hold it. Derived from the queues' runs of items, whose number bounds it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Samples(BTreeMap<u64, u32>);

impl Samples {
    pub(crate) fn holders(&self, sample: Sample) -> u32 {
        self.0.get(&sample.number).copied().unwrap_or(0)
    }

    /// Adds one reference to a sampled message.
    pub(crate) fn hold(&mut self, sample: Sample) {
        *self.0.entry(sample.number).or_default() += 1;
    }

    /// Removes one reference to a sampled message. Returns the bytes that this frees: 0 unless it was the last reference.
    pub(crate) fn release(&mut self, sample: Sample) -> u64 {
        let Entry::Occupied(mut holders) = self.0.entry(sample.number) else { return 0 };
        *holders.get_mut() -= 1;
        if *holders.get() > 0 {
            return 0;
        }
        holders.remove();
        sample.bytes.get()
    }
}
