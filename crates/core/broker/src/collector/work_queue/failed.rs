//! A job that has failed for good becomes a dead letter. If nobody takes that, its queue keeps it on disk (invariant 29).

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::PacketId;

use super::dispatch::SHORTEST_RUN;
use crate::views::WorkQueues;
use crate::{
    Backlog, Delivery, DiskReads, Due, DueMessage, Effect, Effects, FailedJob, ITEM_BYTES, QueueName,
    SessionSlot, Undelivered, WorkQueue,
};

impl DiskReads<'_> {
    /// The jobs whose messages the leader has to read.
    pub(crate) fn dead_jobs(self) -> impl Iterator<Item = DueMessage> {
        self.receivers.collectors.queues().flat_map(|(slot, queue)| {
            let dead = queue
                .indexes
                .dead
                .iter()
                .filter_map(|(_, key)| Some((*key, queue.key_queues.get(key)?.jobs.front()?)));
            dead.map(move |(key, job)| DueMessage {
                due: Due::DeadLetter { queue: slot, key },
                handle: job.handle,
                size: job.size,
            })
        })
    }
}

impl WorkQueues<'_> {
    /// `late` are its attempts that workers may still acknowledge.
    pub(super) fn keep_failed(
        &mut self,
        slot: SessionSlot,
        job: Delivery,
        late: Vec<(SessionSlot, PacketId)>,
        effects: &mut Effects,
    ) -> Option<FailedJob> {
        let delivery = self.queues().move_to_disk(job, effects);
        let queue = self.receivers.collectors.queue_mut(slot)?;
        let failed =
            queue.failed.get_or_insert_with(|| Box::new(Backlog::new(self.store.room.name_backlog(), 1)));
        let place = failed.push(&delivery, self.cluster.time, SHORTEST_RUN);
        let kept = Some(FailedJob { place, size: delivery.size });
        queue.unanswered.extend(late.into_iter().map(|attempt| (attempt, kept)));
        self.store.room.add(ITEM_BYTES);
        effects.push(Effect::Spill { backlog: failed.id, place, delivery });
        kept
    }

    /// A worker has done a failed job after all. An operator may have taken it meanwhile.
    pub(super) fn finish_failed(&mut self, slot: SessionSlot, FailedJob { place, size }: FailedJob) {
        if let Some(queue) = self.receivers.collectors.queue_mut(slot)
            && let Some(removed) = queue.failed.as_mut().and_then(|failed| failed.remove(place, size))
        {
            queue.progress.done += 1;
            self.store.room.free(removed);
            self.queues().count_delivered(1);
        }
    }

    /// Drops the jobs of a queue that is removed.
    pub(crate) fn drop_jobs(&mut self, slot: SessionSlot, queue: &WorkQueue, effects: &mut Effects) {
        queue
            .key_queues()
            .flat_map(|(_, key_queue)| &key_queue.jobs)
            .for_each(|job| self.store.messages.release(job.handle, effects));
        self.store
            .room
            .free(queue.on_disk().plus(queue.in_doubt.as_deref().map(Backlog::size).unwrap_or_default()));
        self.queues().count_undelivered(
            QueueName::Session(slot),
            Undelivered::Removed,
            queue.size().messages,
            effects,
        );
    }
}
