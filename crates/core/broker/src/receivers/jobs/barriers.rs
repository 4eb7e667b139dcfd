//! Keeps the order of jobs when their key changes. The jobs that wait have the hash of their old key, and `apply` does not know their
//! topics. So the jobs with the new key begin when all earlier ones have ended.

use crate::receivers::all::Receivers;
use crate::receivers::jobs::WorkQueues;
use crate::receivers::work_queue::Barrier;
use crate::receivers::work_queue::rules::JobKey;
use crate::values::capability::Capability;
use crate::values::receiver::{QueueName, SessionSlot};

/// Most changes of the key among waiting jobs. A further one takes the place of the last.
const MOST_BARRIERS: usize = 64;

impl Receivers {
    /// Whether the first job of the link's queue may go into its key queue.
    pub(crate) fn admits_next_job(&self, slot: SessionSlot) -> bool {
        self.collectors.queue(slot).is_some_and(|queue| {
            queue.has_room() && (queue.key_queues.is_empty() || self.barriers_reached(slot).is_none())
        })
    }

    /// The last of the barriers that stand before that job.
    fn barriers_reached(&self, slot: SessionSlot) -> Option<usize> {
        self.collectors.queue(slot)?.barriers.iter().rposition(|barrier| {
            let next =
                self.queue(QueueName::Session(slot)).and_then(|queue| queue.first_place().zip(queue.front()));
            next.is_some_and(|(place, job)| place >= barrier.place || job.handle().number() >= barrier.number)
        })
    }
}

impl WorkQueues<'_> {
    /// A queue has got its key. The jobs that it has already come first, unless the key promises no order.
    pub(crate) fn add_barrier(&mut self, slot: SessionSlot) {
        if self.cluster.has(Capability::QueueChanges)
            && let Some(link) = self.receivers.sessions.get(slot)
            && let Some(queue) = self.receivers.collectors.queue_mut(slot)
        {
            if queue.rules.key == JobKey::None || queue.jobs() + link.outbound.queue().len() == 0 {
                return queue.barriers.clear();
            }
            queue.barriers.truncate(MOST_BARRIERS - 1);
            queue.barriers.push(Barrier {
                place: link.outbound.next_place(),
                number: self.store.messages.next().number(),
            });
        }
    }

    pub(crate) fn pass_barriers(&mut self, slot: SessionSlot) {
        if let Some(last) = self.receivers.barriers_reached(slot)
            && let Some(queue) = self.receivers.collectors.queue_mut(slot)
        {
            queue.barriers.drain(..=last);
        }
    }
}
