//! What a work queue does beyond its own jobs: it closes a stuck worker, and gives members their filter back.
//! That needs the whole state.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::receivers::work_queue::WorkQueue;
use crate::values::effect::CloseReason;
use crate::values::effect::effects::Effects;
use crate::values::receiver::worker_filter;
use crate::values::subscription::Subscription;

/// Jobs that are moved for one unit of an entry's work. Each costs about as much as a PUBLISH, of which an entry has thousands.
const JOBS_IN_A_UNIT: u32 = 16;

impl Broker {
    /// Left-over work: jobs whose time has come, and those for which workers have room.
    pub(crate) fn dispatch_jobs(&mut self, effects: &mut Effects) {
        self.work_queues().outdate_rosters();
        // Each queue has its own share, so that a busy one starves neither the others nor other work.
        let share = self.cluster.settings.work_per_entry.max(1).saturating_mul(JOBS_IN_A_UNIT);
        let mut queues = Vec::from_iter(
            self.receivers.collectors.queues().map(|(slot, queue)| (queue.progress.served_at, slot, share)),
        );
        queues.sort_unstable();
        // A time-out in one queue changes the room that its worker has for the others.
        for (_, slot, steps) in &mut queues {
            for stuck in self.work_queues().follow_job_deadlines(*slot, steps, effects) {
                self.close(stuck, CloseReason::JobsUnanswered, effects);
                *steps = 0;
            }
            self.work_queues().expire_jobs(*slot, steps, effects);
            self.work_queues().expire_in_doubt(*slot);
        }
        for (_, slot, mut steps) in queues {
            if let Some(stuck) = self.work_queues().dispatch(slot, &mut steps, effects) {
                self.close(stuck, CloseReason::JobsUnanswered, effects);
                // Its other jobs and its will may be for queues that have had their turn, so another entry has to follow.
                steps = 0;
            }
            if self
                .receivers
                .collectors
                .queue(slot)
                .is_some_and(|queue| queue.progress.is_behind != (steps == 0))
                && let Some(queue) = self.receivers.collectors.queue_mut(slot)
            {
                queue.progress.is_behind = steps == 0;
            }
        }
    }

    /// Before cluster version 5 a member's filter was replaced by `$queue/NAME/share`. It gets its own back when the queue is removed.
    pub(crate) fn restore_members(&mut self, queue: &WorkQueue, effects: &mut Effects) {
        let Some((old, share)) = worker_filter(&queue.name, true).zip(queue.shares().next()) else { return };
        let mut members = Vec::new();
        self.receivers.subscriptions.matching_levels(
            old.as_bytes().split(|byte| *byte == b'/'),
            |slot, _: &Subscription| members.push(slot),
            |_, _| {},
        );
        members.sort_unstable();
        for slot in members {
            let session = self
                .receivers
                .sessions
                .get(slot)
                .filter(|session| !session.ending && session.kind().is_of_clients());
            if let Some(subscription) = session.and_then(|session| session.filters.get(&old)).copied() {
                self.remove_subscription(slot, old.as_bytes(), effects);
                self.add_subscription(slot, share.clone(), subscription, effects);
                self.pump(slot, effects);
            }
        }
    }
}
