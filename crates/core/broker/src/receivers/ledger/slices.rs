//! A receiver's messages as slices that can be dropped, and who else holds each.

use alloc::boxed::Box;
use core::ops::Range;

use crate::receivers::ledger::Ledger;
use crate::receivers::queue::QueueItem;
use crate::values::amount::ITEM_BYTES;
use crate::values::backlog::{Backlog, BacklogRun, Removed};
use crate::values::message::MessageHandle;
use crate::values::receiver::QueueName;
use crate::values::settings::WhenQueueFull;

/// A drop is worth making alone if it frees this part of what it takes from its receiver.
const FREED_PART: u64 = 4;

/// Bytes that several receivers hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SharedBytes {
    InMemory(MessageHandle),
    /// Those of the sample with this number.
    OnDisk(u64),
}

/// One message in memory, or the runs of a backlog up to a sample.
#[derive(Clone, Debug)]
pub(crate) struct Slice {
    pub(crate) places: Range<u64>,
    pub(crate) weight: u64,
    /// What it holds with others, and the number of all holders; `None` if no sample tells.
    pub(crate) shared: Option<(SharedBytes, u32)>,
    /// The places whose drop frees room, whatever the others do.
    pub(crate) own: Option<Range<u64>>,
}

impl Ledger<'_> {
    /// The slices of a receiver, from the end at which its rule drops.
    pub(crate) fn slices(&self, name: QueueName) -> Box<dyn Iterator<Item = Slice> + '_> {
        let is_oldest = self.limits(name).when_full == WhenQueueFull::DropOldest;
        let head = self.receivers.queue(name).into_iter().flat_map(|queue| queue.placed());
        let runs = self.receivers.backlog(name).map_or(&[][..], Backlog::runs);
        let on_disk = runs
            .split_inclusive(|run| run.sample.is_some())
            .filter_map(move |runs| self.slice_on_disk(runs, is_oldest));
        let all = head.map(|(place, item)| self.slice_in_memory(*place, item)).chain(on_disk);
        if is_oldest { Box::new(all) } else { Box::new(all.rev()) }
    }

    /// Whether the next drop that a receiver's rule makes frees room.
    pub(crate) fn frees_alone(&self, name: QueueName) -> bool {
        let (Some(queue), backlog) = (self.receivers.queue(name), self.receivers.backlog(name)) else {
            return false;
        };
        let is_oldest = self.limits(name).when_full == WhenQueueFull::DropOldest;
        // The jobs of key queues, and messages that consumers have returned, are older than the queue. They count as their owner's.
        let has_older = match name {
            QueueName::Session(slot) => {
                self.receivers.collectors.queue(slot).is_some_and(|queue| queue.longest_key_queue().is_some())
            }
            QueueName::Group(id) => {
                self.receivers.groups.get(id).is_some_and(|group| group.returned().next().is_some())
            }
        };
        let runs = backlog.map_or(&[][..], Backlog::runs);
        let next_run =
            if is_oldest { runs.first().filter(|_| queue.places().is_empty()) } else { runs.last() };
        (is_oldest && has_older)
            || next_run.is_some_and(|run| is_own(run.size().weight(), run.shared))
            || self.slices(name).next().is_none_or(|slice| slice.own.is_some())
    }

    /// The weight of the newest runs of a backlog that have fewer holders than its oldest sample, if there are such.
    pub(crate) fn newer_weight(&self, name: QueueName) -> Option<u64> {
        let (runs, holders) = (self.receivers.backlog(name)?.runs(), |run: &BacklogRun| {
            Some(self.store.samples.holders(run.sample?))
        });
        let of_oldest = runs.iter().find_map(holders)?;
        let newer = &runs[runs.iter().rposition(|run| holders(run) >= Some(of_oldest))? + 1..];
        newer
            .iter()
            .any(|run| run.sample.is_some() || run.shared == 0)
            .then(|| Removed::of(newer).size.weight())
    }

    fn slice_in_memory(&self, place: u64, item: &QueueItem) -> Slice {
        let (places, holders) = (place..place + 1, self.store.messages.references(item.handle()));
        let shared = Some((SharedBytes::InMemory(item.handle()), holders));
        Slice {
            own: (holders == 1).then(|| places.clone()),
            places,
            weight: item.size() + ITEM_BYTES,
            shared,
        }
    }

    fn slice_on_disk(&self, runs: &[BacklogRun], is_oldest: bool) -> Option<Slice> {
        let (first, last, all) = (runs.first()?, runs.last()?, Removed::of(runs));
        let shared = last
            .sample
            .map(|sample| (SharedBytes::OnDisk(sample.number), self.store.samples.holders(sample)));
        let frees = is_own(all.size.weight(), all.shared)
            || match shared {
                // With very many holders, their items take more room than the messages.
                Some((_, holders)) => {
                    holders == 1
                        || all.size.messages.saturating_mul(ITEM_BYTES * u64::from(holders)) >= all.shared
                }
                None => self.shares_little(),
            };
        let own = frees.then(|| if is_oldest { first.places() } else { last.places() });
        Some(Slice { places: first.first..last.places().end, weight: all.size.weight(), shared, own })
    }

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

fn is_own(weight: u64, shared: u64) -> bool {
    weight - shared >= weight / FREED_PART
}

/// A sample stands for at least this part of the largest backlog that holds it. So the runs grow with the logarithm of a backlog.
const PARTS: u64 = 32;

/// While the budget is far away, a sample stands for at least so many bytes. Most backlogs then have one run.
const FEWEST_BYTES: u64 = 64 << 10;

/// Near the budget a short backlog gets a sample for each such part, so that it can give way.
const PARTS_OF_SHORT: u64 = 8;
