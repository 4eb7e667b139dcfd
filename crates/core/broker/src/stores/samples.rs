//! Samples tell when bytes that several backlogs share become free.
//!
//! A count of references for each message on disk would take memory without bound. So only some shared messages are counted. Each of
//! these samples stands for the shared bytes that came before it, and ends a run in every backlog that holds it. Those bytes count as free
//! when the last of these runs is dropped. That is exact for queues with the same subscriptions, and right on average for others. The
//! nodes' measures correct the rest (`budget.rs`).

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;

use crate::values::backlog::Sample;

/// The number of backlogs that hold each sample. It is derived from their runs, which bound it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Samples(BTreeMap<u64, u32>);

impl Samples {
    pub(crate) fn holders(&self, sample: Sample) -> u32 {
        self.0.get(&sample.number).copied().unwrap_or(0)
    }

    pub(crate) fn hold(&mut self, sample: Sample) {
        *self.0.entry(sample.number).or_default() += 1;
    }

    /// Returns the bytes that are free now.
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
