//! Tells whether anybody works on a work queue. `jobs/workers.rs` finds out who may take which job.

use crate::receivers::all::Receivers;
use crate::receivers::work_queue::WorkQueue;
use crate::values::receiver::worker_filter;
use crate::values::subscription::Subscription;

impl Receivers {
    /// Whether a connected client has subscribed to this work queue, whatever its rights are.
    pub(crate) fn has_connected_worker(&self, queue: &WorkQueue) -> bool {
        let mut is_found = false;
        for filter in [false, true].into_iter().filter_map(|is_shared| worker_filter(&queue.name, is_shared))
        {
            let note = |slot, _: &Subscription| {
                is_found |= self.sessions.get(slot).is_some_and(|session| session.connection.is_some());
            };
            self.subscriptions.matching_levels(
                filter.as_bytes().split(|byte| *byte == b'/'),
                note,
                |_, _| {},
            );
        }
        is_found
            || queue.shares().any(|share| {
                self.sessions
                    .consumers()
                    .of(&share)
                    .is_some_and(|members| members.attached().next().is_some())
            })
    }
}
