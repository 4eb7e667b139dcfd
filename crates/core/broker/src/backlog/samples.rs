//! Samples tell when bytes that several backlogs share become free.
//!
//! A count of references for each message on disk would take memory without bound. So only some shared messages are counted. Each of
//! these samples stands for the shared bytes that came before it, and ends a run in every backlog that holds it. Those bytes count as free
//! when the last of these runs is dropped. That is exact for queues with the same subscriptions, and right on average for others. The
//! nodes' measures correct the rest (`budget.rs`).

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;
use core::num::NonZeroU64;

use smallvec::SmallVec;

use super::summary::Amount;
use crate::views::Queues;
use crate::{Backlog, BacklogRun, Ledger, QueueName, Receivers};

/// A sample stands for at least this part of the largest backlog that holds it. So the runs grow with the logarithm of a backlog.
const PARTS: u64 = 32;

/// While the budget is far away, a sample stands for at least so many bytes. Most backlogs then have one run.
const FEWEST_BYTES: u64 = 64 << 10;

/// Near the budget a short backlog gets a sample for each such part, so that it can give way.
const PARTS_OF_SHORT: u64 = 8;

/// A message that several backlogs have got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Sample {
    /// The message's number.
    pub number: u64,
    /// The shared bytes that it stands for, its own included.
    pub bytes: NonZeroU64,
}

/// The number of backlogs that hold each sample. It is derived from their runs, which bound it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Samples(BTreeMap<u64, u32>);

/// What has left a backlog.
#[derive(Debug, Default)]
pub(crate) struct Removed {
    pub(crate) size: Amount,
    /// The bytes of `size` that other backlogs have got too.
    pub(crate) shared: u64,
    pub(crate) samples: SmallVec<[Sample; 1]>,
}

impl Removed {
    pub(crate) fn of(runs: &[BacklogRun]) -> Self {
        Self {
            size: runs.iter().map(BacklogRun::size).fold(Amount::default(), Amount::plus),
            shared: runs.iter().map(|run| run.shared).sum(),
            samples: runs.iter().filter_map(|run| run.sample).collect(),
        }
    }
}

impl Samples {
    pub(crate) fn of(receivers: &Receivers) -> Self {
        let sessions = receivers.sessions.iter().map(|(slot, _)| QueueName::Session(slot));
        let names = sessions.chain(receivers.groups.iter().map(|(id, _)| QueueName::Group(id)));
        let runs = names.filter_map(|name| receivers.backlog(name)).flat_map(Backlog::runs);
        let mut samples = Self::default();
        runs.filter_map(|run| run.sample).for_each(|sample| samples.hold(sample));
        samples
    }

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

impl Ledger<'_> {
    /// The shared bytes after which a backlog of this weight gets its next sample.
    pub(crate) fn bytes_of_sample(&self, weight: u64) -> u64 {
        let all = self.usage();
        let budget = all.budget.unwrap_or(u64::MAX);
        let of_short = if all.used > budget / 4 { weight / PARTS_OF_SHORT } else { u64::MAX };
        FEWEST_BYTES.min(budget / PARTS).min(of_short).max(weight / PARTS)
    }

    /// Whether the backlogs together count hardly more than is stored. Then what was shared has one holder left.
    pub(crate) fn shares_little(&self) -> bool {
        let counted = self.in_backlogs().weight();
        counted - counted / PARTS <= self.store.room.estimate()
    }
}

impl Queues<'_> {
    /// Gives the budget back what a drop has freed.
    pub(crate) fn free(&mut self, dropped: &Removed) {
        let released: u64 = dropped.samples.iter().map(|sample| self.store.samples.release(*sample)).sum();
        self.store
            .room
            .free(Amount { bytes: dropped.size.bytes - dropped.shared + released, ..dropped.size });
    }
}
