//! Looks at all keys of a work queue in short steps. There may be 32,768, which is too many for one read of the state.
//!
//! Entries may be applied between two steps. So a count may mix moments, but a job is shown only if it is still there at the end.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::inspect::work_queues::{JobView, Stall, WorkView};
use crate::receivers::inspector::Inspector;
use crate::receivers::work_queue::WorkQueue;
use crate::receivers::work_queue::key_queue::{KeyQueue, OpenJob, Stage};
use crate::values::digest::length;
use crate::values::message::MessageHandle;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::Timestamp;

/// The keys of one step, which takes a fifth of a millisecond.
const STEP_KEYS: usize = 512;

/// A worker may forget a job when it reconnects, and a work queue without a timeout would wait for it forever. Such a job is reported as
/// stalled after this many seconds.
const FORGOTTEN_AFTER_SECONDS: u32 = 300;

/// The first unfinished job of a key. Older jobs sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FirstJob {
    message: MessageHandle,
    key: u64,
}

impl FirstJob {
    /// `None` if the job has ended meanwhile.
    fn view(self, inspector: Inspector<'_>, queue: &WorkQueue) -> Option<JobView> {
        inspector.job_view(queue.key_queues.get(&self.key)?).filter(|view| view.job.handle == self.message)
    }
}

/// Visits the keys of one step, from the key `from` on. Returns the first key of the next step, or `None` after the last.
fn visit_keys(queue: &WorkQueue, from: u64, mut visit: impl FnMut(FirstJob, &KeyQueue)) -> Option<u64> {
    let mut keys = queue.key_queues.range(from..);
    for (key, key_queue) in keys.by_ref().take(STEP_KEYS) {
        if let Some(job) = key_queue.jobs.front() {
            visit(FirstJob { message: job.handle, key: *key }, key_queue);
        }
    }
    keys.next().map(|(key, _)| *key)
}

/// Gathers the [`WorkView`] of one work queue.
#[derive(Debug, Default)]
pub struct WorkScan {
    next_key: u64,
    /// The jobs that wait for their next attempt.
    pub(super) paused: u64,
    /// When the oldest job arrived.
    pub(super) oldest: Option<Timestamp>,
    stalled: u64,
    oldest_stalled: Option<FirstJob>,
    /// A connected worker may have been sent several jobs. Only the earliest can be overdue, because the others just wait their turn.
    earliest_of_workers: BTreeMap<SessionSlot, EarliestJob>,
}

#[derive(Debug)]
struct EarliestJob {
    /// Its place in the order in which the worker was sent messages.
    sequence: Option<u64>,
    job: FirstJob,
    is_overdue: bool,
}

impl WorkScan {
    /// Takes the next step. The last one gives the view, or `None` if there is no such queue.
    pub fn step(&mut self, inspector: Inspector<'_>, name: &str) -> ControlFlow<Option<WorkView>> {
        let Some(queue) = inspector.receivers.work_queue(name) else { return ControlFlow::Break(None) };
        match visit_keys(queue, self.next_key, |job, key_queue| self.count(inspector, queue, job, key_queue))
        {
            Some(key) => {
                self.next_key = key;
                ControlFlow::Continue(())
            }
            None => ControlFlow::Break(inspector.view_after(self, queue)),
        }
    }

    fn count(&mut self, inspector: Inspector<'_>, queue: &WorkQueue, job: FirstJob, key_queue: &KeyQueue) {
        let arrived = key_queue.jobs.front().map(|job| job.link_time);
        self.oldest = self.oldest.into_iter().chain(arrived).min();
        self.paused += u64::from(matches!(key_queue.stage, Stage::Paused(_)));
        let since = key_queue.handling.since;
        let is_overdue = inspector.is_overdue(queue, since);
        match key_queue.stage {
            Stage::Open(open) => {
                let Some(worker) = inspector.receivers.sessions.get(open.worker) else { return };
                if inspector.cluster.live(worker).is_none()
                    || is_forgotten(open, since, inspector.cluster.time)
                {
                    self.count_stalled(job);
                } else if !open.is_resumed {
                    let sequence = worker.outbound.sequence_of(open.packet_id);
                    if self
                        .earliest_of_workers
                        .get(&open.worker)
                        .is_none_or(|earliest| sequence < earliest.sequence)
                    {
                        self.earliest_of_workers
                            .insert(open.worker, EarliestJob { sequence, job, is_overdue });
                    }
                }
            }
            Stage::Paused(_) | Stage::Withheld(_) if is_overdue => self.count_stalled(job),
            Stage::Ready | Stage::Paused(_) | Stage::Withheld(_) | Stage::Dead(_) => {}
        }
    }

    fn count_stalled(&mut self, job: FirstJob) {
        self.stalled += 1;
        self.oldest_stalled = Some(self.oldest_stalled.map_or(job, |oldest| oldest.min(job)));
    }

    /// The oldest of the stalled jobs, with their number. Call it after the last step.
    pub(super) fn stall(&self, inspector: Inspector<'_>, queue: &WorkQueue) -> Option<Stall> {
        let overdue = || self.earliest_of_workers.values().filter(|earliest| earliest.is_overdue);
        let oldest = overdue().map(|earliest| earliest.job).chain(self.oldest_stalled).min()?;
        Some(Stall::Job(oldest.view(inspector, queue)?, self.stalled + length(overdue().count())))
    }
}

/// Whether a worker that has reconnected may have forgotten a job, which has no timeout and so would stay open for ever.
fn is_forgotten(open: OpenJob, since: Option<Timestamp>, now: Timestamp) -> bool {
    open.is_resumed
        && open.deadline.is_none()
        && since.is_none_or(|since| since.plus_seconds(FORGOTTEN_AFTER_SECONDS) <= now)
}

/// Finds the oldest jobs of a work queue that are each the first of their key.
#[derive(Debug)]
pub struct JobSearch<F> {
    is_wanted: F,
    limit: usize,
    next_key: u64,
    /// By the number of the message. At most `limit`.
    found: BTreeMap<u64, FirstJob>,
}

impl<F: Fn(u64) -> bool> JobSearch<F> {
    /// A search for up to `limit` jobs whose message number `is_wanted`.
    pub fn new(is_wanted: F, limit: usize) -> Self {
        Self { is_wanted, limit, next_key: 0, found: BTreeMap::new() }
    }

    /// Takes the next step. The last one gives the jobs, oldest first.
    pub fn step(&mut self, inspector: Inspector<'_>, name: &str) -> ControlFlow<Vec<JobView>> {
        let Some(queue) = inspector.receivers.work_queue(name) else { return ControlFlow::Break(Vec::new()) };
        let next_key = visit_keys(queue, self.next_key, |job, _| {
            if (self.is_wanted)(job.message.number()) {
                self.found.insert(job.message.number(), job);
            }
            if self.found.len() > self.limit {
                self.found.pop_last();
            }
        });
        match next_key {
            Some(key) => {
                self.next_key = key;
                ControlFlow::Continue(())
            }
            None => {
                ControlFlow::Break(self.found.values().filter_map(|job| job.view(inspector, queue)).collect())
            }
        }
    }
}
