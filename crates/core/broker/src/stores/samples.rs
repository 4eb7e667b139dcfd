//! Estimates, by sampling, when disk space that several backlogs (the on-disk parts of queues) share becomes free.
//!
//! Counting references to every message on disk would take unbounded memory. So only occasional messages, the *samples*, get a reference
//! count, and each stands for the shared bytes queued before it. Those bytes count as free once every queue has dropped the range of items
//! that ends with the sample. This is exact for queues with the same subscriptions, and right on average for others. The nodes' disk
//! measurements correct the remaining error (`budget.rs`).

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;

use crate::values::backlog::Sample;

/// Reference counts for a small selection of the messages that several on-disk queues share, used to estimate when disk space becomes free.
/// They are derived from the queues' in-memory summaries, whose size bounds this map.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Samples(BTreeMap<u64, u32>);

impl Samples {
    pub(crate) fn holders(&self, sample: Sample) -> u32 {
        self.0.get(&sample.number).copied().unwrap_or(0)
    }

    /// Records that one more on-disk queue holds this message, which is tracked to estimate when shared disk space becomes free.
    pub(crate) fn hold(&mut self, sample: Sample) {
        *self.0.entry(sample.number).or_default() += 1;
    }

    /// Records that an on-disk queue has dropped this tracked message. Returns the estimated disk bytes that become free: 0 while another
    /// queue still holds it.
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
