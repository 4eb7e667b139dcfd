//! A work queue replaces the shared subscription that has the same name and filter, and takes over its messages.
//!
//! The members stay subscribed to `$share/NAME/FILTER`. While the work queue exists they are its workers, and the shared subscription gets
//! no message that the work queue takes. So clients need not subscribe again when a work queue is added or removed.

use alloc::vec::Vec;

use quartet_packet::QoS;

use crate::receivers::jobs::WorkQueues;
use crate::receivers::jobs::answers::WorkerLoss;
use crate::receivers::queue::QueueItem;
use crate::receivers::work_queue::key_queue::{OpenJob, Stage};
use crate::receivers::work_queue::rules::JobKey;
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};

/// When a work queue replaces a shared subscription, it turns the members' in-flight messages into jobs until it has this many. That is 256
/// full windows, and takes a fraction of a second to apply. Further messages stay with the shared subscription.
const MAX_INHERITED_JOBS: u64 = 1 << 18;

impl WorkQueues<'_> {
    /// Converts the unacknowledged messages of a shared subscription's members into open jobs of the work queue that replaces it.
    pub(crate) fn inherit_inflight(&mut self, slot: SessionSlot, effects: &mut Effects) {
        let queue = self
            .receivers
            .collectors
            .queue(slot)
            .filter(|_| !self.cluster.replays(OldRule::BeforeQueueChanges));
        let Some(share) = queue.and_then(|queue| queue.shares().next()) else { return };
        let Some((group, members)) =
            self.receivers.groups.find(&share).zip(self.receivers.sessions.consumers().of(&share))
        else {
            return;
        };
        let now = self.cluster.time;
        for worker in Vec::from_iter(members.attached().chain(members.away())) {
            self.receivers.collectors.set_has_jobs(worker, slot, true);
            let Some(queue) =
                self.receivers.collectors.queue_mut(slot).filter(|queue| queue.jobs() < MAX_INHERITED_JOBS)
            else {
                return;
            };
            let jobs = self.receivers.sessions.change(worker, |session| {
                session.unpumped |= !session.outbound.pending_resends().is_empty();
                session.outbound.make_jobs_of(group)
            });
            for (packet_id, qos, job) in jobs.unwrap_or_default() {
                self.store.messages.add_references(job.handle, job.size, packet_id.is_some().into());
                let deadline = queue.rules.deadline(now).filter(|_| qos == QoS::AtLeastOnce);
                queue.change(JobKey::unique(job.handle), |key_queue| {
                    key_queue.push(Delivery { link_time: now, ..job });
                    let Some(packet_id) = packet_id else { return };
                    key_queue.handling.since = Some(now);
                    key_queue.stage = Stage::Open(OpenJob {
                        worker,
                        packet_id,
                        qos,
                        is_shared: true,
                        deadline,
                        is_resumed: false,
                    });
                });
            }
            if self.receivers.sessions.get(worker).is_some_and(|session| session.connection.is_none()) {
                self.worker_lost(worker, WorkerLoss::Connection, effects);
            } else if !self.cluster.replays(OldRule::BeforeProgress) {
                // Jobs do not count towards the bytes of a tenant's window, so other messages may fit now.
                self.receivers.sessions.change(worker, |session| session.unpumped = true);
            }
        }
    }

    /// Moves the queued messages of a shared subscription to the new work queue that replaces it. These jobs get no ordering keys, because
    /// the messages on disk are moved without being read.
    pub(crate) fn inherit_backlog(&mut self, slot: SessionSlot, effects: &mut Effects) {
        let Some(id) = self
            .receivers
            .collectors
            .queue(slot)
            .and_then(|queue| self.receivers.groups.find(&queue.shares().next()?))
        else {
            return;
        };
        let taken = self.receivers.groups.change(id, |group| {
            (Vec::from_iter(core::iter::from_fn(|| group.pop())), group.queue_mut().take_backlog())
        });
        let ((head, backlog), now) = (taken.unwrap_or_default(), self.cluster.time);
        // To stay in order, the in-memory jobs need queue positions below that of the first on-disk job. There may be too few, if members
        // have returned unacknowledged messages to the shared subscription. The surplus jobs then go straight to the per-key queues.
        let free_positions = backlog.as_ref().map_or(length(head.len()), |backlog| backlog.first_position());
        let mut jobs = head.into_iter().map(|job| Delivery { link_time: now, ..job });
        while length(jobs.len()) > free_positions
            && let Some(job) = jobs.next()
        {
            self.put_in_key_queue(slot, job, effects);
        }
        let first = free_positions - length(jobs.len());
        self.receivers.change_queue(QueueName::Session(slot), |queue| {
            jobs.for_each(|job| queue.push(first, QueueItem::Message(job)));
            backlog.into_iter().for_each(|backlog| queue.adopt_backlog(backlog));
        });
    }
}
