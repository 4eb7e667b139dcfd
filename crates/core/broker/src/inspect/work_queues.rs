//! The status of a work queue, for operators.
//!
//! A work queue gives each message (a *job*) to one subscriber (a *worker*). Jobs with the same key form a *key queue*, and are processed
//! one at a time.

pub(crate) mod scan;
pub(crate) mod warnings;

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use quartet_packet::{PacketId, TopicFilter, Utf8String};

use crate::inspect::work_queues::scan::WorkScan;
use crate::receivers::collectors::CollectorKind;
use crate::receivers::disk_reads::refills::RefillRequest;
use crate::receivers::inspector::Inspector;
use crate::receivers::jobs::in_doubt::short_hash;
use crate::receivers::work_queue::key_queue::{KeyQueue, Stage};
use crate::receivers::work_queue::rules::WorkRules;
use crate::receivers::work_queue::{JobList, WorkProgress, WorkQueue};
use crate::values::backlog::Backlog;
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::mark::Mark;
use crate::values::receiver::QueueName;
use crate::values::timestamp::Timestamp;
use crate::values::undelivered::Undelivered;

/// The maximum number of workers that a `WorkView` lists.
const MAX_LISTED_WORKERS: usize = 100;

/// The status of a work queue and its workers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkView {
    /// The work queue's rules.
    pub rules: WorkRules,
    /// The topic filters that the queue had earlier ([`WorkQueue::former_filters`]).
    pub former_filters: Vec<TopicFilter>,
    /// The counts of finished jobs and failed attempts, and the state of dispatching.
    pub progress: WorkProgress,
    /// The number of unfinished jobs, including those that workers are processing.
    pub waiting: u64,
    /// The number of jobs that workers are processing.
    pub open: u64,
    /// The number of jobs that wait for their next attempt.
    pub paused: u64,
    /// When the oldest unfinished job arrived. `None` if the queue is empty.
    pub oldest: Option<Timestamp>,
    /// Jobs whose last attempt has failed.
    pub dead: u64,
    /// The number of failed jobs that the queue still keeps.
    pub kept: u64,
    /// The number of jobs in doubt: their worker reconnected during the QoS 2 handshake, so it may not have processed them.
    pub in_doubt: u64,
    /// Jobs that the work queue's limits have dropped.
    pub dropped: u64,
    /// Jobs that expired before a worker did them.
    pub expired: u64,
    /// The number of connected workers.
    pub worker_count: u64,
    /// Up to `MAX_LISTED_WORKERS` connected workers: the client id, the number of open jobs, and the number of timed-out jobs.
    pub workers: Vec<(Utf8String, u64, u64)>,
    /// Why the work queue makes no progress. `None` if it is not stalled.
    pub stall: Option<Stall>,
}

/// The status of the first unfinished job with one ordering key. Later jobs with the same key wait for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobView {
    /// The job's message.
    pub job: Delivery,
    /// The job's processing state.
    pub stage: Stage,
    /// The number of failed attempts.
    pub attempts: u32,
    /// The client id of the worker that has the job, or else of the last worker at which it timed out; and whether that worker is
    /// connected.
    pub holder: Option<(Utf8String, bool)>,
    /// The number of later jobs with the same key that wait for this job.
    pub later_jobs: u64,
}

/// Why a work queue makes no progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stall {
    /// Jobs are stuck, because their worker is offline or they are still unfinished after the queue's timeout. The values are the oldest
    /// such job, and the number of them.
    Job(JobView, u64),
    /// Jobs have waited for longer than the time-out, and no worker is connected that may take them.
    NoWorker,
}

impl Inspector<'_> {
    /// The names of the work queues that have unfinished jobs, in no particular order. No other can be stalled.
    #[must_use]
    pub fn work_queues_with_jobs(self) -> Vec<String> {
        let mut names = Vec::new();
        for (slot, queue) in self.receivers.collectors.queues() {
            if queue.jobs() > 0
                || self.receivers.sessions.get(slot).is_some_and(|new_jobs| new_jobs.waiting() > 0)
            {
                names.push(String::from(&*queue.name));
            }
        }
        names
    }

    /// The status of the named work queue, if it exists. This scans all of the queue's keys at once. What runs often takes the steps of a
    /// [`WorkScan`] instead.
    #[must_use]
    pub fn work_view(self, name: &str) -> Option<WorkView> {
        let mut scan = WorkScan::default();
        loop {
            if let ControlFlow::Break(view) = scan.step(self, name) {
                return view;
            }
        }
    }

    /// Adds to what a scan has found in the keys of `queue` all that takes no scan.
    fn view_after(self, scan: &WorkScan, queue: &WorkQueue) -> Option<WorkView> {
        let link = self.link(&CollectorKind::Queue.internal_link_name(&queue.name))?;
        let workers = self.receivers.workers(self.cluster, self.rights, queue);
        let named = workers.iter().take(MAX_LISTED_WORKERS).filter_map(|worker| {
            let open = queue.indexes.open.range((worker.slot, PacketId::MIN)..=(worker.slot, PacketId::MAX));
            Some((
                self.receivers.sessions.get(worker.slot)?.client_id.clone(),
                length(open.count()),
                worker.timed_out,
            ))
        });
        let undelivered = self.receivers.sessions.get(link.slot)?.undelivered.as_deref();
        let oldest = scan.oldest.into_iter().chain(self.oldest_of_link(&link)).min();
        Some(WorkView {
            rules: queue.rules.clone(),
            former_filters: queue.former_filters.clone(),
            progress: queue.progress,
            waiting: link.queued + queue.jobs(),
            open: queue.open(),
            paused: scan.paused,
            oldest,
            stall: scan
                .stall(self, queue)
                .or((workers.is_empty() && self.is_overdue(queue, oldest)).then_some(Stall::NoWorker)),
            dead: undelivered.map_or(0, |counts| counts.of(Undelivered::DeadLetter)) + queue.ever_kept(),
            kept: queue.kept(),
            in_doubt: queue.list(JobList::InDoubt).map_or(0, Backlog::message_count),
            dropped: link.overflowed,
            expired: link.expired,
            worker_count: length(workers.len()),
            workers: named.collect(),
        })
    }

    fn is_overdue(self, queue: &WorkQueue, since: Option<Timestamp>) -> bool {
        since.and_then(|since| queue.rules.deadline(since)).is_some_and(|at| at <= self.cluster.time)
    }

    fn job_view(self, key_queue: &KeyQueue) -> Option<JobView> {
        let holder = if let Stage::Open(open) = key_queue.stage {
            Some(open.worker)
        } else {
            key_queue.handling.late.last().map(|(worker, _)| *worker)
        };
        let holder = holder.and_then(|slot| self.receivers.sessions.get(slot));
        Some(JobView {
            job: key_queue.jobs.front()?.clone(),
            stage: key_queue.stage,
            attempts: key_queue.attempts,
            holder: holder.map(|session| (session.client_id.clone(), self.cluster.live(session).is_some())),
            later_jobs: key_queue.in_memory().plus(key_queue.on_disk()).messages - 1,
        })
    }

    /// Returns the disk read for one page of a work queue's failed jobs, or of the jobs that a reconnected worker may not have processed.
    /// The page has up to `limit` jobs from the position `from` on. `None` if there are no more.
    #[must_use]
    pub fn listed_jobs(self, name: &str, list: JobList, from: u64, limit: u64) -> Option<RefillRequest> {
        let slot = self.receivers.collector_slot(CollectorKind::Queue, name)?;
        let listed = self.receivers.collectors.queue(slot)?.list(list)?;
        let positions =
            listed.runs().iter().map(|run| run.positions()).find(|positions| positions.end > from)?;
        let from = from.max(positions.start);
        Some(RefillRequest {
            queue: QueueName::Session(slot),
            backlog: listed.id,
            from,
            count: limit.min(positions.end - from),
        })
    }

    /// For a job in doubt (one that may not have been processed), returns its worker's client id and whether the worker is connected.
    /// `None` for other jobs, or if the worker's session is gone.
    #[must_use]
    pub fn worker_in_doubt(self, job: &Delivery) -> Option<(Utf8String, bool)> {
        let Mark::InDoubt(_, worker, check) = job.mark else { return None };
        let session =
            self.receivers.sessions.get(worker).filter(|session| short_hash(&session.client_id) == check)?;
        Some((session.client_id.clone(), self.cluster.live(session).is_some()))
    }
}
