//! Keeps jobs in order when an operator changes the ordering key of a work queue.
//!
//! Waiting jobs carry the hash of their old key. `apply` cannot rehash them, because it does not know their topics. So a *barrier* holds
//! back the jobs with the new key until all earlier jobs have ended.

use crate::receivers::all::Receivers;
use crate::receivers::jobs::WorkQueues;
use crate::receivers::work_queue::Barrier;
use crate::receivers::work_queue::rules::JobKey;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};

/// When a work queue's ordering key changes, a barrier makes new jobs wait for all older ones. This is the maximum number of pending
/// barriers. A further change replaces the last one.
const MAX_BARRIERS: usize = 64;

impl Receivers {
    /// Whether a work queue may sort its next incoming job into the queue for that job's ordering key. The job must wait if those queues
    /// are full, or if jobs from before a change of the ordering key are unfinished.
    pub(crate) fn admits_next_job(&self, slot: SessionSlot) -> bool {
        self.collectors.queue(slot).is_some_and(|queue| {
            queue.has_capacity() && (queue.key_queues.is_empty() || self.barriers_reached(slot).is_none())
        })
    }

    /// Checks whether the next incoming job arrived after a change of the ordering key, and so must wait for all older jobs. Returns the
    /// index in `barriers` of the last such change, or `None`.
    fn barriers_reached(&self, slot: SessionSlot) -> Option<usize> {
        self.collectors.queue(slot)?.barriers.iter().rposition(|barrier| {
            let next = self
                .queue(QueueName::Session(slot))
                .and_then(|queue| queue.first_position().zip(queue.front()));
            next.is_some_and(|(position, job)| {
                position >= barrier.position || job.handle().number() >= barrier.number
            })
        })
    }
}

impl WorkQueues<'_> {
    /// Called when the ordering key is set. Makes future jobs wait for all existing jobs, unless the new key guarantees no order.
    pub(crate) fn add_barrier(&mut self, slot: SessionSlot) {
        if !self.cluster.replays(OldRule::BeforeQueueChanges)
            && let Some(link) = self.receivers.sessions.get(slot)
            && let Some(queue) = self.receivers.collectors.queue_mut(slot)
        {
            if queue.rules.key == JobKey::None || queue.jobs() + link.outbound.queue().len() == 0 {
                return queue.barriers.clear();
            }
            queue.barriers.truncate(MAX_BARRIERS - 1);
            queue.barriers.push(Barrier {
                position: link.outbound.next_position(),
                number: self.store.messages.next().number(),
            });
        }
    }

    /// Called before a will is queued, whose message number is that of its CONNECT. Dropped jobs may have freed positions before a barrier,
    /// where the will would pass for an older job. So this moves the barriers back to the end of the queue.
    pub(crate) fn move_barriers_back(&mut self, slot: SessionSlot) {
        if !self.cluster.replays(OldRule::BeforeWillsBehindBarriers)
            && self.receivers.collectors.queue(slot).is_some_and(|queue| !queue.barriers.is_empty())
            && let Some(end) = self.receivers.sessions.get(slot).map(|link| link.outbound.next_position())
            && let Some(queue) = self.receivers.collectors.queue_mut(slot)
        {
            queue.barriers.iter_mut().for_each(|barrier| barrier.position = barrier.position.min(end));
        }
    }

    /// Forgets the changes of the ordering key that came before the next incoming job. Call it once the older jobs have ended, so that
    /// later jobs no longer wait.
    pub(crate) fn pass_barriers(&mut self, slot: SessionSlot) {
        if let Some(last) = self.receivers.barriers_reached(slot)
            && let Some(queue) = self.receivers.collectors.queue_mut(slot)
        {
            queue.barriers.drain(..=last);
        }
    }
}
