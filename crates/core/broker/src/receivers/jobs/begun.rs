//! Which jobs a worker can have begun. Only those lose an attempt when their time is over, or when the worker is lost.
//!
//! A worker reads its jobs in order. So it has seen all up to the latest one that it has answered, and the next one. The others may only
//! wait in its socket.

use alloc::vec::Vec;

use quartet_packet::PacketId;

use crate::receivers::jobs::WorkQueues;
use crate::receivers::work_queue::KeyQueueName;
use crate::values::capability::Capability;
use crate::values::message::MessageHandle;
use crate::values::receiver::SessionSlot;

/// The job that a worker is at.
#[derive(Clone, Copy)]
pub(crate) struct CurrentJob {
    id: PacketId,
    sequence: u64,
    message: Option<MessageHandle>,
}

impl WorkQueues<'_> {
    /// A worker has answered jobs up to this sequence, or has lost some.
    pub(crate) fn note_answered(&mut self, worker: SessionSlot, latest: Option<u64>) {
        let latest =
            latest.max(self.latest_answered(worker)).filter(|_| self.cluster.has(Capability::FairAttempts));
        let changes = self.receivers.collectors.queues().filter_map(|(slot, queue)| {
            let wanted = latest.filter(|_| queue.has_jobs_at(worker));
            (wanted.as_ref() != queue.answered.get(&worker)).then_some((slot, wanted))
        });
        for (slot, wanted) in Vec::from_iter(changes) {
            if let Some(queue) = self.receivers.collectors.queue_mut(slot) {
                queue.answered.remove(&worker);
                queue.answered.extend(wanted.map(|sequence| (worker, sequence)));
            }
        }
    }

    fn latest_answered(&self, worker: SessionSlot) -> Option<u64> {
        self.receivers.collectors.queues().filter_map(|(_, queue)| queue.answered.get(&worker).copied()).max()
    }

    /// `None` if the worker has seen all its jobs. It looks at the whole window.
    pub(crate) fn current_job(&self, worker: SessionSlot) -> Option<CurrentJob> {
        let session =
            self.receivers.sessions.get(worker).filter(|_| self.cluster.has(Capability::FairAttempts))?;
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

    /// Whether a worker is at a job that has ended, while another has timed out behind that for the second time. It may have left both
    /// unanswered on purpose. Only a new connection can tell, and then the other job is its first.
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
                self.receivers.collectors.queues().any(|(_, queue)| {
                    queue.unanswered.contains_key(&(worker, id))
                        && !queue.indexes.late.contains_key(&(worker, id))
                })
            })
    }

    /// A further attempt of the current job counts too: many libraries can fail a job only by leaving it unanswered.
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
