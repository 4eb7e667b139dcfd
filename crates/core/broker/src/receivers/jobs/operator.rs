//! Retries or deletes jobs at an operator's request. A job in flight to a connected worker is left alone, unless the worker has reconnected
//! during the handshake and may have lost the job.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use quartet_packet::ReasonCode;

use crate::receivers::jobs::WorkQueues;
use crate::receivers::queue::Queue;
use crate::receivers::session::outbound::acknowledgements::AckOutcome;
use crate::receivers::work_queue::KeyQueueName;
use crate::receivers::work_queue::key_queue::{KeyQueue, Stage};
use crate::values::amount::Amount;
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::mark::Mark;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::undelivered::Undelivered;

/// What an operator does with jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum JobAction {
    /// Retries the jobs. A failed job moves to the end of the queue with its attempt count reset. A job that is first for its key becomes
    /// ready to send at once.
    Retry,
    /// The jobs are deleted.
    Purge,
}

/// An operator's change to the jobs of one work queue. The proposing node keeps the lists short.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum JobChange {
    /// Retries or deletes these failed jobs. Each is given with its position in the list, as the proposing node read it from disk.
    Failed(JobAction, Vec<(u64, Delivery)>),
    /// Retries or deletes these jobs, which their workers may have lost in a restart. Each is given with its position in the list of such
    /// jobs.
    InDoubt(JobAction, Vec<(u64, Delivery)>),
    /// Retries or deletes jobs that are first for their ordering key. Each is identified by the number of its message.
    Current(JobAction, Vec<u64>),
    /// Deletes all failed jobs.
    PurgeFailed,
    /// Clears the list of jobs that workers may have lost in a restart.
    PurgeInDoubt,
    /// Deletes all jobs, failed or not. The cost is bounded by the number of jobs in memory.
    PurgeAll,
}

impl JobChange {
    pub(crate) fn apply(self, slot: SessionSlot, work: &mut WorkQueues<'_>, effects: &mut Effects) {
        let Some(queue) = work.receivers.collectors.queue(slot) else { return };
        let purged = match self {
            Self::Failed(action, jobs) => length(
                jobs.into_iter()
                    .filter_map(|(position, job)| change_failed(work, slot, position, job, action, effects))
                    .count(),
            ),
            Self::Current(action, numbers) => {
                let numbers = BTreeSet::from_iter(numbers);
                let named = queue.key_queues().filter(|(_, key_queue)| {
                    key_queue.jobs.front().is_some_and(|job| numbers.contains(&job.handle.number()))
                });
                let keys = Vec::from_iter(named.map(|(key, _)| key));
                length(
                    keys.into_iter()
                        .filter_map(|key| change_current(work, (slot, key), action, effects))
                        .count(),
                )
            }
            // These possibly lost jobs were already counted as delivered, so return without also counting them as removed.
            Self::InDoubt(action, jobs) => {
                return jobs
                    .into_iter()
                    .for_each(|(position, job)| work.change_in_doubt(slot, position, job, action, effects));
            }
            Self::PurgeInDoubt => return work.clear_in_doubt(slot),
            Self::PurgeFailed => purge_failed(work, slot),
            Self::PurgeAll => {
                let keys = Vec::from_iter(queue.key_queues.keys().copied());
                let in_key_queues: u64 =
                    keys.into_iter().map(|key| purge_key_queue(work, (slot, key), effects)).sum();
                work.clear_in_doubt(slot);
                in_key_queues + purge_new(work, slot, effects) + purge_failed(work, slot)
            }
        };
        work.queues().count_undelivered(QueueName::Session(slot), Undelivered::Removed, purged, effects);
    }
}

/// Retries or deletes one failed job. Returns the job only if it was deleted.
fn change_failed(
    work: &mut WorkQueues<'_>,
    slot: SessionSlot,
    position: u64,
    job: Delivery,
    action: JobAction,
    effects: &mut Effects,
) -> Option<Delivery> {
    let Mark::Failed(key, ..) = job.mark else { return None };
    let removed = work.receivers.collectors.queue_mut(slot)?.failed.as_mut()?.remove(position, job.size)?;
    if action == JobAction::Purge {
        work.store.budget.subtract_dropped(removed);
        return Some(job);
    }
    work.store.budget.subtract_dropped(Amount { bytes: 0, ..removed });
    let job = Delivery { mark: Mark::Key(key), link_time: work.cluster.time, ..job };
    work.queues().spill(QueueName::Session(slot), job, false, effects);
    None
}

/// Retries or deletes the first job of a key. Returns the job only if it was deleted.
fn change_current(
    work: &mut WorkQueues<'_>,
    name: KeyQueueName,
    action: JobAction,
    effects: &mut Effects,
) -> Option<Delivery> {
    if let Stage::Open(open) = work.change_key_queue(name, |key_queue| key_queue.stage)? {
        work.receivers
            .sessions
            .get(open.worker)
            .filter(|session| open.is_resumed || work.cluster.live(session).is_none())?;
        // Act as if PUBREC had arrived. If the worker returns, it gets PUBREL instead of the job, which frees the packet identifier on both
        // sides.
        let outcome = work
            .receivers
            .sessions
            .change(open.worker, |session| session.outbound.pubrec(open.packet_id, ReasonCode::Success));
        if let Some(AckOutcome::Received(handle)) = outcome {
            work.store.messages.release(handle, effects);
        }
    }
    if action == JobAction::Purge {
        return work
            .change_key_queue(name, KeyQueue::finish)?
            .inspect(|job| work.store.messages.release(job.handle, effects));
    }
    work.change_key_queue(name, |key_queue| {
        (key_queue.handling.since, key_queue.handling.turn) = Default::default()
    });
    work.end_attempt(name, Stage::Ready, effects);
    None
}

fn purge_key_queue(work: &mut WorkQueues<'_>, name: KeyQueueName, effects: &mut Effects) -> u64 {
    let take_later_jobs = |key_queue: &mut KeyQueue| {
        (
            Vec::from_iter(core::iter::from_fn(|| key_queue.remove(1))),
            key_queue.backlog.take().map(|backlog| backlog.size()).unwrap_or_default(),
        )
    };
    let (jobs, on_disk) = work.change_key_queue(name, take_later_jobs).unwrap_or_default();
    jobs.iter().for_each(|job| work.store.messages.release(job.handle, effects));
    work.store.budget.subtract_dropped(on_disk);
    length(jobs.len())
        + on_disk.messages
        + u64::from(change_current(work, name, JobAction::Purge, effects).is_some())
}

/// Deletes the new jobs that are not yet sorted into per-key queues, and returns their number.
fn purge_new(work: &mut WorkQueues<'_>, slot: SessionSlot, effects: &mut Effects) -> u64 {
    let name = QueueName::Session(slot);
    let jobs = work
        .receivers
        .change_queue(name, |queue| Vec::from_iter(core::iter::from_fn(|| queue.pop())))
        .unwrap_or_default();
    jobs.iter().for_each(|job| work.store.messages.release(job.handle(), effects));
    length(jobs.len()) + work.queues().drop_from_backlog(name, Queue::drop_backlog)
}

fn purge_failed(work: &mut WorkQueues<'_>, slot: SessionSlot) -> u64 {
    let dropped = work
        .receivers
        .collectors
        .queue_mut(slot)
        .and_then(|queue| {
            queue.letters.jobs.clear();
            Some(queue.failed.as_mut()?.clear())
        })
        .unwrap_or_default();
    work.store.budget.subtract_dropped(dropped);
    dropped.messages
}
