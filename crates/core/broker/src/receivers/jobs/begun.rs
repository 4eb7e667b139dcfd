//! Determines which jobs a worker can have started. Only those jobs use up an attempt when they time out or the worker disconnects.
//!
//! A worker reads its jobs in order. So it has seen every job up to the latest that it acknowledged, and the job after that. Later jobs may
//! still be unread in its socket.

use alloc::vec::Vec;

use quartet_packet::PacketId;

use crate::receivers::jobs::WorkQueues;
use crate::receivers::work_queue::KeyQueueName;
use crate::values::message::MessageHandle;
use crate::values::old_rule::OldRule;
use crate::values::receiver::SessionSlot;

/// The job that a worker is presumably processing: the first that was sent after its latest acknowledged job.
#[derive(Clone, Copy)]
pub(crate) struct CurrentJob {
    pub(super) id: PacketId,
    sequence: u64,
    message: Option<MessageHandle>,
}

impl WorkQueues<'_> {
    /// Records how far a worker has acknowledged its jobs, so that jobs that it cannot have started are not charged a failed attempt.
    /// `latest` is the highest send sequence number just acknowledged, or `None` if there is nothing new. Only the work queues from which
    /// the worker has jobs keep the record.
    pub(crate) fn note_answered(&mut self, worker: SessionSlot, latest: Option<u64>) {
        let latest = latest
            .max(self.latest_answered(worker))
            .filter(|_| !self.cluster.replays(OldRule::BeforeFairAttempts));
        let changes =
            self.receivers.collectors.queues_that_gave_jobs_to(worker).filter_map(|(slot, queue)| {
                let has_jobs = queue.has_jobs_at(worker);
                let wanted = latest.filter(|_| has_jobs);
                (!has_jobs || wanted.as_ref() != queue.answered.get(&worker))
                    .then_some((slot, wanted, has_jobs))
            });
        for (slot, wanted, has_jobs) in Vec::from_iter(changes) {
            self.receivers.collectors.set_has_jobs(worker, slot, has_jobs);
            if let Some(queue) = self.receivers.collectors.queue_mut(slot) {
                queue.answered.remove(&worker);
                queue.answered.extend(wanted.map(|sequence| (worker, sequence)));
            }
        }
    }

    pub(crate) fn latest_answered(&self, worker: SessionSlot) -> Option<u64> {
        self.receivers
            .collectors
            .queues_that_gave_jobs_to(worker)
            .filter_map(|(_, queue)| queue.answered.get(&worker).copied())
            .max()
    }

    /// The job that a worker is presumably processing: the first that was sent after its latest acknowledged job. `None` if there is none.
    /// Scans the whole in-flight window.
    pub(crate) fn current_job(&self, worker: SessionSlot) -> Option<CurrentJob> {
        let session = self
            .receivers
            .sessions
            .get(worker)
            .filter(|_| !self.cluster.replays(OldRule::BeforeFairAttempts))?;
        let answered = self.latest_answered(worker);
        let later = session
            .outbound
            .inflight()
            .iter()
            .filter(|(_, sent)| sent.is_job() && Some(sent.sequence) > answered);
        later.min_by_key(|(_, sent)| sent.sequence).map(|(id, sent)| CurrentJob {
            id: *id,
            sequence: sent.sequence,
            message: sent.step.handle(),
        })
    }

    /// Whether a worker seems to hang on `current`, a job that the broker has already ended without its acknowledgement. The sign is that a
    /// later job, that of `key`, has timed out twice at this worker. The worker may also have left both jobs unacknowledged on purpose.
    /// Only a reconnect shows which, because the later job is then sent first.
    pub(crate) fn is_at_ended_job(
        &self,
        worker: SessionSlot,
        (slot, key): KeyQueueName,
        current: Option<CurrentJob>,
    ) -> bool {
        let key_queue = self.receivers.collectors.queue(slot).and_then(|queue| queue.key_queues.get(&key));
        let late = key_queue
            .into_iter()
            .flat_map(|key_queue| &key_queue.handling.late)
            .filter(|(at, _)| *at == worker);
        late.count() > 1
            && current.is_some_and(|CurrentJob { id, .. }| {
                self.receivers.collectors.queues_that_gave_jobs_to(worker).any(|(_, queue)| {
                    queue.unanswered.contains_key(&(worker, id))
                        && !queue.indexes.late.contains_key(&(worker, id))
                })
            })
    }

    /// Whether the worker can have started the job with packet identifier `id`. Only then does a timeout or disconnect use up an attempt.
    /// Workers read in order, so this holds for jobs sent no later than `current`, the job presumably in progress. It also holds for a
    /// retry of that job, because many client libraries can fail a job only by not acknowledging it.
    pub(crate) fn can_have_begun(
        &self,
        worker: SessionSlot,
        id: PacketId,
        current: Option<CurrentJob>,
    ) -> bool {
        let sent =
            self.receivers.sessions.get(worker).and_then(|session| session.outbound.inflight().get(&id));
        sent.zip(current).is_none_or(|(sent, CurrentJob { sequence, message, .. })| {
            sent.sequence <= sequence || sent.step.handle() == message
        })
    }
}
