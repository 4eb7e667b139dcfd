//! A work queue stands in for the shared subscription with its name and filter.
//!
//! The members keep their `$share/NAME/FILTER`. While the queue exists they are its workers, and their group gets nothing that the queue
//! takes. So adding and removing a queue needs no new SUBSCRIBE.

use alloc::format;
use alloc::vec::Vec;

use quartet_packet::{Topic, TopicFilter, matches};

use crate::cluster::ClusterState;
use crate::stored::digest::length;
use crate::views::WorkQueues;
use crate::{Delivery, Effects, Mutant, QueueItem, QueueName, Receivers, SessionSlot, WorkQueue};

/// Most former filters of a queue. Each entry looks for the members of all of them.
const FORMER_FILTERS: usize = 8;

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
