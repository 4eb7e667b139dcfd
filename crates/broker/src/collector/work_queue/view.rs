//! A work queue for operators.

use alloc::vec::Vec;

use quartet_packet::{PacketId, Utf8String};

use crate::stored::digest::length;
use crate::{Broker, CollectorKind, Stage, Timestamp, Undelivered, WorkProgress, WorkRules};

/// Most workers that a view names.
const NAMED: usize = 100;

/// A work queue with its link and its workers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkView {
    /// Its rules.
    pub rules: WorkRules,
    /// What it has done.
    pub progress: WorkProgress,
    /// Jobs that are not finished, open ones included.
    pub waiting: u64,
    /// Those at a worker.
    pub open: u64,
    /// Those that wait for their next attempt.
    pub paused: u64,
    /// When the oldest one came.
    pub oldest: Option<Timestamp>,
    /// Jobs whose last attempt has failed.
    pub dead: u64,
    /// Those of them that it keeps now.
    pub kept: u64,
    /// Jobs that its limits have dropped.
    pub dropped: u64,
    /// Jobs that expired before a worker did them.
    pub expired: u64,
    /// The number of connected workers.
    pub worker_count: u64,
    /// The first of them, each with its number of open jobs.
    pub workers: Vec<(Utf8String, u64)>,
}

impl Broker {
    /// The work queue with this name. It looks at each of its lines and workers.
    #[must_use]
    pub fn work_view(&self, name: &str) -> Option<WorkView> {
        let (queue, link) = (self.work_queue(name)?, self.link(&CollectorKind::Queue.link(name))?);
        let (workers, lines) = (self.workers(queue), || queue.lines.values());
        let named = workers.iter().take(NAMED).filter_map(|worker| {
            let open = queue.indexes.open.range((worker.slot, PacketId::MIN)..=(worker.slot, PacketId::MAX));
            Some((self.sessions.get(worker.slot)?.client_id.clone(), length(open.count())))
        });
        let undelivered = self.sessions.get(link.slot)?.undelivered.as_deref();
        Some(WorkView {
            rules: queue.rules.clone(),
            progress: queue.progress,
            waiting: link.queued + queue.jobs(),
            open: queue.open(),
            paused: length(lines().filter(|line| matches!(line.stage, Stage::Paused(_))).count()),
            oldest: lines()
                .filter_map(|line| Some(line.jobs.front()?.link_time))
                .chain(self.oldest_of_link(&link))
                .min(),
            dead: undelivered.map_or(0, |counts| counts.of(Undelivered::DeadLetter))
                + queue.failed.as_ref().map_or(0, |failed| failed.end - 1),
            kept: queue.kept(),
            dropped: link.overflowed,
            expired: link.expired,
            worker_count: length(workers.len()),
            workers: named.collect(),
        })
    }
}
