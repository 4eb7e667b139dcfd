//! The tasks of work queues that need the whole `Broker`: dispatching jobs, which may disconnect a stuck worker, and restoring the workers'
//! shared subscription when a queue is removed. The rest is in `receivers/jobs.rs`.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::receivers::work_queue::WorkQueue;
use crate::values::connection_id::ConnectionId;
use crate::values::digest::length;
use crate::values::effect::CloseReason;
use crate::values::effect::effects::Effects;
use crate::values::receiver::{SessionSlot, worker_filter};
use crate::values::subscription::Subscription;

/// How many jobs a work queue may process for each unit of `work_per_entry`, the limit on a log entry's background work. A job costs about
/// as much as a PUBLISH, and a log entry can hold thousands of those.
const JOBS_PER_UNIT: u32 = 16;

impl Broker {
    /// Background work: handles the timeouts, retries and expiry of jobs, and sends jobs to workers that have free capacity.
    pub(crate) fn dispatch_jobs(&mut self, effects: &mut Effects) {
        self.work_queues().invalidate_rosters();
        // Each queue has its own work budget, so that a busy queue starves neither other queues nor other background work.
        let share = self.cluster.settings.work_per_entry.max(1).saturating_mul(JOBS_PER_UNIT);
        let due = self.receivers.collectors.due_slots(self.cluster.time);
        let mut order = self.receivers.in_serving_order(self.receivers.queues_with_work().chain(due));
        let (mut left, mut next) = (BTreeMap::new(), order.first().copied());
        // Handle the timeouts of all queues first, because a timeout in one queue changes its worker's capacity for the others.
        while let Some(turn @ (_, slot)) = next {
            let steps = left.entry(slot).or_insert(share);
            for stuck in self.work_queues().handle_job_deadlines(slot, steps, effects) {
                self.close_stuck(stuck, &mut order, effects);
                *steps = 0;
            }
            self.work_queues().expire_jobs(slot, steps, effects);
            self.work_queues().expire_in_doubt(slot);
            next = order.range(turn..).nth(1).copied();
        }
        next = order.first().copied();
        while let Some(turn @ (_, slot)) = next {
            let mut steps = left.get(&slot).copied().unwrap_or(share);
            if let Some(stuck) = self.work_queues().dispatch(slot, &mut steps, effects) {
                self.close_stuck(stuck, &mut order, effects);
                // Disconnecting a stuck worker frees its other jobs and may publish its will, which can create work for queues that this
                // loop has already passed. Mark the budget as used up, so that the leader proposes another entry for that work.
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
            next = order.range(turn..).nth(1).copied();
        }
    }

    /// Closes a stuck worker. Its other jobs and its will may give any queue work, so all join `order`.
    fn close_stuck(
        &mut self,
        worker: ConnectionId,
        order: &mut BTreeSet<(u64, SessionSlot)>,
        effects: &mut Effects,
    ) {
        self.close(worker, CloseReason::JobsUnanswered, effects);
        if length(order.len()) < self.receivers.collectors.sums().queues {
            let known = BTreeSet::from_iter(order.iter().map(|(_, slot)| *slot));
            let others =
                self.receivers.collectors.queues().map(|(slot, _)| slot).filter(|slot| !known.contains(slot));
            order.extend(self.receivers.in_serving_order(others));
        }
    }

    /// Turns the workers of a removed work queue back into members of an ordinary shared subscription. Before cluster version 5, their
    /// `$share/…` filter was stored as `$queue/NAME/share`, which would now get no messages.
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
                .filter(|session| !session.ending && session.kind().is_created_by_clients());
            if let Some(subscription) = session.and_then(|session| session.filters.get(&old)).copied() {
                self.remove_subscription(slot, old.as_bytes(), effects);
                self.add_subscription(slot, share.clone(), subscription, effects);
                self.pump(slot, effects);
            }
        }
    }
}
