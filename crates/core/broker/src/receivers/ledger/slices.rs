//! Splits a receiver's messages into *slices*, the units of eviction, and estimates how many receivers hold each slice.
//!
//! On disk, messages are summarized in *runs* (ranges of consecutive items). Only some shared messages, the *samples*, have a reference
//! count. A sample represents the shared bytes that were queued before it (see `stores/samples.rs`).
//! Failed jobs, and jobs that wait behind their key, count as held by one queue until the next checkpoint corrects that.

use alloc::boxed::Box;
use core::ops::Range;

use crate::receivers::ledger::Ledger;
use crate::receivers::queue::QueueItem;
use crate::values::amount::ITEM_BYTES;
use crate::values::backlog::{Backlog, BacklogRun, Removed};
use crate::values::message::MessageHandle;
use crate::values::receiver::QueueName;
use crate::values::settings::WhenQueueFull;

/// Dropping a message frees its bytes only if no other queue holds it. Evicting from a single receiver is worthwhile if at least `1 /
/// FREED_PART` of the dropped bytes become free.
const FREED_PART: u64 = 4;

/// Only some of the messages that on-disk queues share get a reference count. They are at least `1 / PARTS` of the largest such queue
/// apart, so the memory for tracking a queue grows only logarithmically with its size.
const PARTS: u64 = 32;

/// While most of the disk budget is free, at most one shared on-disk message per this many bytes gets a reference count. Most on-disk
/// queues then need only one summary record in memory.
const MIN_SAMPLE_BYTES: u64 = 64 << 10;

/// Evicting shared messages needs reference counts, which only some on-disk messages get. Once a quarter of the disk budget is used, a
/// short queue gets one for every eighth of its size, so that it can be evicted from too.
const PARTS_OF_SHORT: u64 = 8;

/// Identifies stored bytes that several receivers may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SharedBytes {
    InMemory(MessageHandle),
    /// A range of shared messages on disk, identified by the number of the one message whose reference count stands for the whole range.
    OnDisk(u64),
}

/// A unit of eviction: one message in memory, or a range of on-disk messages that are assumed to be held by the same queues.
#[derive(Clone, Debug)]
pub(crate) struct Slice {
    pub(crate) positions: Range<u64>,
    pub(crate) weight: u64,
    /// Identifies these messages across queues, with the number of queues that hold them. `None` if that is unknown, because none of the
    /// messages has a reference count.
    pub(crate) shared: Option<(SharedBytes, u32)>,
    /// The queue positions that this receiver can drop alone to free space. `None` if other queues hold the same messages and would have to
    /// drop them too.
    pub(crate) exclusive: Option<Range<u64>>,
}

impl Ledger<'_> {
    /// A receiver's messages in ranges that can be evicted, in the order in which it drops them: oldest first for `drop-oldest`, otherwise
    /// newest first.
    pub(crate) fn slices(&self, name: QueueName) -> Box<dyn Iterator<Item = Slice> + '_> {
        let is_oldest = self.limits(name).when_full == WhenQueueFull::DropOldest;
        let head = self.receivers.queue(name).into_iter().flat_map(|queue| queue.positioned_items());
        let runs = self.receivers.backlog(name).map_or(&[][..], Backlog::runs);
        let on_disk = runs
            .split_inclusive(|run| run.sample.is_some())
            .filter_map(move |runs| self.slice_on_disk(runs, is_oldest));
        let all = head.map(|(position, item)| self.slice_in_memory(*position, item)).chain(on_disk);
        if is_oldest { Box::new(all) } else { Box::new(all.rev()) }
    }

    /// Whether the next eviction from this receiver frees space even if no other receiver drops the same messages.
    pub(crate) fn frees_alone(&self, name: QueueName) -> bool {
        let (Some(queue), backlog) = (self.receivers.queue(name), self.receivers.backlog(name)) else {
            return false;
        };
        let is_oldest = self.limits(name).when_full == WhenQueueFull::DropOldest;
        // Jobs in per-key queues and messages that consumers have returned are older than all queued messages, so `drop-oldest` evicts them
        // first. They are treated as unshared.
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
            if is_oldest { runs.first().filter(|_| queue.positions().is_empty()) } else { runs.last() };
        (is_oldest && has_older)
            || next_run.is_some_and(|run| frees_enough(run.size().weight(), run.shared))
            || self.slices(name).next().is_none_or(|slice| slice.exclusive.is_some())
    }

    /// Estimates a queue's size in bytes without its old messages, which other queues keep on disk anyway. Counts only the newest on-disk
    /// messages, which fewer queues hold than hold its oldest. `None` if no such messages are known.
    pub(crate) fn newer_weight(&self, name: QueueName) -> Option<u64> {
        let (runs, holders) = (self.receivers.backlog(name)?.runs(), |run: &BacklogRun| {
            Some(self.store.samples.holders(run.sample?))
        });
        let of_oldest = runs.iter().find_map(holders)?;
        let newer = &runs[runs.iter().rposition(|run| holders(run) >= Some(of_oldest))? + 1..];
        newer
            .iter()
            .any(|run| run.sample.is_some() || run.shared == 0)
            .then(|| Removed::from_runs(newer).size.weight())
    }

    fn slice_in_memory(&self, position: u64, item: &QueueItem) -> Slice {
        let (positions, holders) = (position..position + 1, self.store.messages.references(item.handle()));
        let shared = Some((SharedBytes::InMemory(item.handle()), holders));
        Slice {
            exclusive: (holders == 1).then(|| positions.clone()),
            positions,
            weight: item.size() + ITEM_BYTES,
            shared,
        }
    }

    fn slice_on_disk(&self, runs: &[BacklogRun], is_oldest: bool) -> Option<Slice> {
        let (first, last, all) = (runs.first()?, runs.last()?, Removed::from_runs(runs));
        let shared = last
            .sample
            .map(|sample| (SharedBytes::OnDisk(sample.number), self.store.samples.holders(sample)));
        let frees = frees_enough(all.size.weight(), all.shared)
            || match shared {
                // If very many queues hold the messages, their queue entries take more space than the messages themselves. Then it helps
                // even if only one queue drops them.
                Some((_, holders)) => {
                    holders == 1
                        || all.size.messages.saturating_mul(ITEM_BYTES * u64::from(holders)) >= all.shared
                }
                None => self.shares_little(),
            };
        let exclusive = frees.then(|| if is_oldest { first.positions() } else { last.positions() });
        Some(Slice {
            positions: first.first..last.positions().end,
            weight: all.size.weight(),
            shared,
            exclusive,
        })
    }

    /// To save memory, only some of the messages that on-disk queues share get a reference count. Returns how many shared bytes apart they
    /// are, for a queue of `weight` bytes.
    pub(crate) fn sample_interval(&self, weight: u64) -> u64 {
        let usage = self.budget_usage();
        let budget = usage.budget.unwrap_or(u64::MAX);
        let of_short = if usage.used > budget / 4 { weight / PARTS_OF_SHORT } else { u64::MAX };
        MIN_SAMPLE_BYTES.min(budget / PARTS).min(of_short).max(weight / PARTS)
    }

    /// Whether on-disk queues share hardly any messages: their sizes add up to little more than the disk space in use. If so, eviction can
    /// assume that dropping a message from one queue frees it.
    pub(crate) fn shares_little(&self) -> bool {
        let counted = self.total_on_disk().weight();
        counted - counted / PARTS <= self.store.budget.estimated_backlog_bytes()
    }
}

/// Whether it is worthwhile for one receiver to drop `weight` bytes, of which `shared` bytes stay stored for other receivers.
fn frees_enough(weight: u64, shared: u64) -> bool {
    weight - shared >= weight / FREED_PART
}
