//! [`CollectorIndex`]: totals and deadlines of all streams and work queues, so that a message pays only for those that take it.
//!
//! Commands change a collector through a plain reference. So the index catches up when the next one is borrowed, and queries look at the
//! last borrowed one themselves.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::receivers::collectors::Collector;
use crate::receivers::stream::BoundedStreams;
use crate::values::amount::Amount;
use crate::values::backlog::BacklogId;
use crate::values::collections::index::replace;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::Timestamp;

/// The figures of one collector, or of all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CollectorSums {
    pub(crate) on_disk: Amount,
    pub(crate) in_memory: Amount,
    pub(crate) jobs: u64,
    pub(crate) queues: u64,
    /// The work queues that have stopped at the work limit of an entry.
    pub(crate) behind: u64,
    /// The work queues whose dead letters await an acknowledgement.
    pub(crate) with_letters: u64,
    pub(crate) bounded_streams: BoundedStreams,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Summary {
    pub(super) sums: CollectorSums,
    pub(super) deadline: Option<Timestamp>,
    /// Whether a work queue has work that waits neither for a deadline nor for an answer to a job.
    is_busy: bool,
    stream: Option<BacklogId>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct CollectorIndex {
    /// The last borrowed collector, and what the other fields say of it.
    pub(super) borrowed: Option<(SessionSlot, Summary)>,
    pub(super) sums: CollectorSums,
    pub(super) deadlines: BTreeSet<(Timestamp, SessionSlot)>,
    pub(super) busy: BTreeSet<SessionSlot>,
    pub(super) streams: BTreeMap<BacklogId, SessionSlot>,
    /// Each worker with the work queues from which it may have jobs.
    pub(super) workers: BTreeSet<(SessionSlot, SessionSlot)>,
}

impl CollectorSums {
    pub(super) fn of(collector: &Collector) -> Self {
        let on_disk = collector.size_on_disk();
        let queue = match collector {
            Collector::Queue(queue) => queue,
            Collector::Stream(stream) => {
                return Self { on_disk, bounded_streams: BoundedStreams::of(stream), ..Self::default() };
            }
        };
        Self {
            on_disk,
            in_memory: queue.in_memory(),
            jobs: queue.size().messages,
            queues: 1,
            behind: queue.progress.is_behind.into(),
            with_letters: (!queue.letters.jobs.is_empty()).into(),
            bounded_streams: BoundedStreams::default(),
        }
    }

    pub(super) fn with_change(mut self, before: Self, after: Self) -> Self {
        let Self { on_disk, in_memory, jobs, queues, behind, with_letters, bounded_streams } = after;
        self.bounded_streams = self.bounded_streams.with_change(before.bounded_streams, bounded_streams);
        self.on_disk.replace_part(before.on_disk, on_disk);
        self.in_memory.replace_part(before.in_memory, in_memory);
        self.jobs = self.jobs + jobs - before.jobs;
        self.queues = self.queues + queues - before.queues;
        self.behind = self.behind + behind - before.behind;
        self.with_letters = self.with_letters + with_letters - before.with_letters;
        self
    }
}

impl Summary {
    pub(super) fn of(collector: &Collector) -> Self {
        let sums = CollectorSums::of(collector);
        match collector {
            Collector::Stream(stream) => {
                Self { sums, deadline: stream.next_deadline(), is_busy: false, stream: Some(stream.items.id) }
            }
            Collector::Queue(queue) => Self {
                sums,
                deadline: queue.next_deadline(),
                is_busy: queue.indexes.has_work() || sums.behind + sums.with_letters > 0,
                stream: None,
            },
        }
    }
}

impl CollectorIndex {
    pub(super) fn update(&mut self, slot: SessionSlot, both @ [before, after]: [Summary; 2]) {
        self.sums = self.sums.with_change(before.sums, after.sums);
        replace(&mut self.deadlines, both.map(|one| Some((one.deadline?, slot))));
        replace(&mut self.busy, both.map(|one| one.is_busy.then_some(slot)));
        if before.stream != after.stream {
            before.stream.iter().for_each(|id| _ = self.streams.remove(id));
            self.streams.extend(after.stream.map(|id| (id, slot)));
        }
    }

    /// Marks a collector as borrowed. A work queue counts as busy meanwhile.
    pub(super) fn lend(&mut self, slot: SessionSlot, mut summary: Summary) {
        if summary.stream.is_none() && !core::mem::replace(&mut summary.is_busy, true) {
            self.busy.insert(slot);
        }
        self.borrowed = Some((slot, summary));
    }
}
