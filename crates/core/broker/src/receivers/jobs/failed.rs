//! A permanently failed job is published as a dead letter. The work queue keeps the job on disk until a receiver accepts that dead letter
//! (invariant 29).

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::PacketId;

use crate::receivers::jobs::WorkQueues;
use crate::receivers::jobs::dispatch::SHORTEST_RUN;
use crate::receivers::work_queue::{FailedJob, WorkQueue};
use crate::values::amount::ITEM_BYTES;
use crate::values::backlog::Backlog;
use crate::values::delivery::Delivery;
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::message::MessageHandle;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::undelivered::Undelivered;

impl WorkQueues<'_> {
    /// Appends a job to the work queue's on-disk list of failed jobs. `late` lists the job's timed-out attempts, which workers may still
    /// acknowledge. Returns `None` if there is no such work queue.
    pub(crate) fn keep_failed(
        &mut self,
        slot: SessionSlot,
        job: Delivery,
        late: Vec<(SessionSlot, PacketId)>,
        effects: &mut Effects,
    ) -> Option<FailedJob> {
        let delivery = self.queues().move_to_disk(job, effects);
        let queue = self.receivers.collectors.queue_mut(slot)?;
        let failed = queue
            .failed
            .get_or_insert_with(|| Box::new(Backlog::new(self.store.budget.allocate_backlog_id(), 1)));
        let position = failed.push(&delivery, self.cluster.time, SHORTEST_RUN);
        let kept = Some(FailedJob { position, size: delivery.size });
        queue.unanswered.extend(late.into_iter().map(|attempt| (attempt, kept)));
        self.store.budget.add_queued_bytes(ITEM_BYTES);
        effects.push(Effect::Spill { backlog: failed.id, position, delivery });
        kept
    }

    /// Counts a failed job as done after a late acknowledgement. Does nothing if the job has left the failed list in the meantime, for
    /// example because an operator purged it.
    pub(crate) fn finish_failed(&mut self, slot: SessionSlot, FailedJob { position, size }: FailedJob) {
        if let Some(queue) = self.receivers.collectors.queue_mut(slot)
            && let Some(removed) = queue.failed.as_mut().and_then(|failed| failed.remove(position, size))
        {
            queue.progress.done += 1;
            self.store.budget.subtract_dropped(removed);
            self.queues().count_delivered(1);
        }
    }

    /// Drops the jobs of a work queue that is being removed.
    pub(crate) fn drop_jobs(&mut self, slot: SessionSlot, queue: &WorkQueue, effects: &mut Effects) {
        queue
            .key_queues()
            .flat_map(|(_, key_queue)| &key_queue.jobs)
            .for_each(|job| self.store.messages.release(job.handle, effects));
        self.store.budget.subtract_dropped(
            queue.on_disk().plus(queue.in_doubt.as_deref().map(Backlog::size).unwrap_or_default()),
        );
        self.queues().count_undelivered(
            QueueName::Session(slot),
            Undelivered::Removed,
            queue.size().messages,
            effects,
        );
    }

    /// A failed job is kept until a receiver accepts its dead letter. This removes the jobs whose dead letters are among `taken`, the
    /// messages just accepted.
    pub(crate) fn letters_taken(&mut self, taken: &[MessageHandle], effects: &mut Effects) {
        let awaited = self.receivers.collectors.queues_with_pending_work().flat_map(|(slot, queue)| {
            taken
                .iter()
                .map(move |handle| (slot, handle.number()))
                .filter(|(_, number)| queue.letters.jobs.contains_key(number))
        });
        for (slot, number) in Vec::from_iter(awaited) {
            if let Some(queue) = self.receivers.collectors.queue_mut(slot)
                && let Some(FailedJob { position, size }) = queue.letters.jobs.remove(&number)
                && let Some(removed) = queue.failed.as_mut().and_then(|failed| failed.remove(position, size))
            {
                queue.letters.acknowledged += 1;
                self.store.budget.subtract_dropped(removed);
                self.queues().count_undelivered(
                    QueueName::Session(slot),
                    Undelivered::DeadLetter,
                    1,
                    effects,
                );
            }
        }
    }
}
