//! Which jobs a worker can have begun. Only those lose an attempt when their time is over, or when the worker is lost.
//!
//! A worker reads its jobs in order. So it has seen all up to the latest one that it has answered, and the next one. The others may only
//! wait in its socket.

use alloc::vec::Vec;

use quartet_packet::PacketId;

use crate::views::WorkQueues;
use crate::{Capability, MessageHandle, SessionSlot};

/// The job that a worker is at: its sequence and its message.
#[derive(Clone, Copy)]
pub(super) struct CurrentJob(u64, Option<MessageHandle>);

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
    pub(super) fn current_job(&self, worker: SessionSlot) -> Option<CurrentJob> {
        let session =
            self.receivers.sessions.get(worker).filter(|_| self.cluster.has(Capability::FairAttempts))?;
        let answered = self.latest_answered(worker);
        let later = session
            .outbound
            .inflight()
            .values()
            .filter(|sent| sent.is_job() && Some(sent.sequence) > answered);
        later.min_by_key(|sent| sent.sequence).map(|sent| CurrentJob(sent.sequence, sent.step.handle()))
    }

    /// A further attempt of the current job counts too: many libraries can fail a job only by leaving it unanswered.
    pub(super) fn can_have_begun(
        &self,
        worker: SessionSlot,
        id: PacketId,
        current: Option<CurrentJob>,
    ) -> bool {
        let sent =
            self.receivers.sessions.get(worker).and_then(|session| session.outbound.inflight().get(&id));
        sent.zip(current).is_none_or(|(sent, CurrentJob(sequence, message))| {
            sent.sequence <= sequence || sent.step.handle() == message
        })
    }
}
