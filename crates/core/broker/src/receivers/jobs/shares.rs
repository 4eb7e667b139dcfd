//! A work queue stands in for the shared subscription with its name and filter.
//!
//! The members keep their `$share/NAME/FILTER`. While the queue exists they are its workers, and their group gets nothing that the queue
//! takes. So adding and removing a queue needs no new SUBSCRIBE.

use alloc::vec::Vec;

use quartet_packet::QoS;

use crate::receivers::jobs::WorkQueues;
use crate::receivers::queue::QueueItem;
use crate::receivers::work_queue::key_queue::{OpenJob, Stage};
use crate::receivers::work_queue::rules::JobKey;
use crate::values::capability::Capability;
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::receiver::{QueueName, SessionSlot};

/// A new queue takes over the windows of its members until it has so many jobs: 256 full windows, and a part of a second for the entry.
/// Further messages stay those of the shared subscription.
const MOST_INHERITED: u64 = 1 << 18;

impl WorkQueues<'_> {
    /// Makes the messages that members have not acknowledged open jobs of their new queue.
    pub(crate) fn inherit_inflight(&mut self, slot: SessionSlot, effects: &mut Effects) {
        let queue =
            self.receivers.collectors.queue(slot).filter(|_| self.cluster.has(Capability::QueueChanges));
        let Some(share) = queue.and_then(|queue| queue.shares().next()) else { return };
        let Some((group, members)) =
            self.receivers.groups.find(&share).zip(self.receivers.sessions.consumers().of(&share))
        else {
            return;
        };
        let now = self.cluster.time;
        for worker in Vec::from_iter(members.attached().chain(members.away())) {
            let Some(queue) =
                self.receivers.collectors.queue_mut(slot).filter(|queue| queue.jobs() < MOST_INHERITED)
            else {
                return;
            };
            let jobs = self.receivers.sessions.change(worker, |session| {
                session.unpumped |= !session.outbound.owed().is_empty();
                session.outbound.make_jobs_of(group)
            });
            for (packet_id, qos, job) in jobs.unwrap_or_default() {
                self.store.messages.refer(job.handle, job.size, packet_id.is_some().into());
                let deadline = queue.rules.deadline(now).filter(|_| qos == QoS::AtLeastOnce);
                queue.change(JobKey::own(job.handle), |key_queue| {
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
                self.worker_lost(worker, false, effects);
            }
        }
    }

    /// Makes what waits for a shared subscription the first jobs of its new queue. Its backlog moves unread, so these jobs have no keys.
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
        // The head must end where the backlog begins. Messages that members have given back may leave too few places for that.
        let places = backlog.as_ref().map_or(length(head.len()), |backlog| backlog.first());
        let mut jobs = head.into_iter().map(|job| Delivery { link_time: now, ..job });
        while length(jobs.len()) > places
            && let Some(job) = jobs.next()
        {
            self.put_in_key_queue(slot, job, effects);
        }
        let first = places - length(jobs.len());
        self.receivers.change_queue(QueueName::Session(slot), |queue| {
            jobs.for_each(|job| queue.push(first, QueueItem::Message(job)));
            backlog.into_iter().for_each(|backlog| queue.adopt_backlog(backlog));
        });
    }
}
