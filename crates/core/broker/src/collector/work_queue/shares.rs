//! A work queue stands in for the shared subscription with its name and filter.
//!
//! The members keep their `$share/NAME/FILTER`. While the queue exists they are its workers, and their group gets nothing that the queue
//! takes. So adding and removing a queue needs no new SUBSCRIBE.

use alloc::format;
use alloc::vec::Vec;

use quartet_packet::{QoS, Topic, TopicFilter, matches};

use crate::cluster::ClusterState;
use crate::stored::digest::length;
use crate::views::WorkQueues;
use crate::{
    Capability, Delivery, Effects, JobKey, Mutant, OpenJob, QueueItem, QueueName, Receivers, SessionSlot,
    Stage, WorkQueue,
};

/// Most former filters of a queue. Each entry looks for the members of all of them.
const FORMER_FILTERS: usize = 8;

/// A new queue takes over the windows of its members until it has so many jobs: 256 full windows, and a part of a second for the entry.
/// Further messages stay those of the shared subscription.
const MOST_INHERITED: u64 = 1 << 18;

impl WorkQueue {
    /// Whether the members of this shared subscription are its workers.
    pub(crate) fn stands_in_for(&self, share: &TopicFilter) -> bool {
        share.share().is_some_and(|(name, pattern)| {
            *name == *self.name && self.filters().any(|filter| filter.as_str() == pattern)
        })
    }

    /// The shared subscriptions that the work queue stands in for. The one with its current filter comes first.
    pub(super) fn shares(&self) -> impl Iterator<Item = TopicFilter> {
        self.filters()
            .filter_map(|filter| format!("$share/{}/{}", self.name, filter.as_str()).as_str().try_into().ok())
    }

    fn filters(&self) -> impl Iterator<Item = &TopicFilter> {
        core::iter::once(&self.rules.filter).chain(&self.former_filters)
    }

    /// Remembers the current filter before `next` replaces it.
    pub(crate) fn remember_filter(&mut self, next: &TopicFilter) {
        self.former_filters.push(self.rules.filter.clone());
        self.former_filters.retain(|former| former != next);
        self.former_filters.drain(..self.former_filters.len().saturating_sub(FORMER_FILTERS));
    }
}

impl Receivers {
    /// Whether a work queue takes a message in place of this shared subscription.
    pub(crate) fn is_taken_by_queue(
        &self,
        cluster: &ClusterState,
        share: &TopicFilter,
        topic: &Topic,
    ) -> bool {
        cluster.has_fix_for(Mutant::ShareBesideQueue)
            && self
                .collectors
                .queues()
                .any(|(_, queue)| queue.stands_in_for(share) && matches(&queue.rules.filter, topic))
    }
}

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
