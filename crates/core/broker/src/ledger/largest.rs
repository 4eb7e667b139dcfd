//! Which owner gives way when there is no room: the largest, whatever its kind. So a forgotten subscriber costs nobody else a message.

use super::Ledger;
use crate::session::queue::Queue;
use crate::{Limit, Mutant, QueueName, ReceiverKind, WhenQueueFull, WorkQueue};

/// Most of the longest queues that are asked to give way for one message. Only those that keep say no, and links are fewer.
pub(super) const ASKED: usize = 256;

/// For a queue that keeps, any receiver above this part of the budget gives way too, even if it is shorter.
const LARGE_PART: u64 = 4;

/// A loser must be larger than this, or owners of one size would take turns in dropping runs.
pub(crate) fn clearly_above(weight: u64) -> u64 {
    weight + weight / 4
}

impl Ledger<'_> {
    /// Sessions and groups with the longest queues, about the longest first.
    pub(crate) fn longest(&self) -> impl Iterator<Item = QueueName> {
        let mut sessions = self.receivers.sessions.indexes().by_size().iter().rev().peekable();
        let mut groups = self.receivers.groups.by_size().iter().rev().peekable();
        core::iter::from_fn(move || match (sessions.peek(), groups.peek()) {
            (Some((one, _)), Some((other, _))) if one < other => {
                groups.next().map(|(_, id)| QueueName::Group(*id))
            }
            (Some(_), _) => sessions.next().map(|(_, slot)| QueueName::Session(*slot)),
            (None, _) => groups.next().map(|(_, id)| QueueName::Group(*id)),
        })
    }

    /// The receiver that gives way for the receiver `name` at this limit.
    pub(crate) fn loser(&self, name: QueueName, limit: Limit) -> Option<QueueName> {
        let weight = |name| self.size(name).weight();
        let (least, rule) = (clearly_above(weight(name)), |name| self.limits(name).when_full);
        if limit == Limit::BacklogBudget {
            return self.largest_above(self.yields_above(name));
        }
        let session = self.session(name).filter(|_| limit == Limit::UserQueue)?;
        // Absent sessions do not count for a connected one, so their messages would make no room.
        let kinds: &[bool] = if session.connection.is_some() { &[true] } else { &[false, true] };
        let longest_of = |is_connected: &bool| {
            let of_user = self
                .receivers
                .sessions
                .indexes()
                .of_user_by_size(session.user, *is_connected)
                .map(QueueName::Session);
            let mut longer = of_user.take(ASKED).take_while(|other| weight(*other) > least);
            longer.find(|other| matches!(rule(*other), WhenQueueFull::Drop | WhenQueueFull::DropOldest))
        };
        kinds.iter().filter_map(longest_of).max_by_key(|other| weight(*other))
    }

    /// The weight above which others give way for the receiver `name` at the budget.
    pub(crate) fn yields_above(&self, name: QueueName) -> u64 {
        let budget =
            (self.limits(name).when_full == WhenQueueFull::Keep).then(|| self.usage().budget).flatten();
        clearly_above(self.size(name).weight()).min(budget.map_or(u64::MAX, |budget| budget / LARGE_PART))
    }

    /// The largest receiver above so many bytes that may lose messages.
    pub(crate) fn largest_above(&self, least: u64) -> Option<QueueName> {
        let weight = |name: &QueueName| self.size(*name).weight();
        let queue = self
            .longest()
            .take(ASKED)
            .take_while(|name| weight(name) > least)
            .find(|name| self.may_lose(*name));
        let others =
            self.beyond_queues(1).filter(|_| self.cluster.has_fix_for(Mutant::SmallerStreamGivesWay));
        others.filter(|name| weight(name) > least && self.may_lose(*name)).chain(queue).max_by_key(weight)
    }

    /// The receivers that own more than their queues, which are all that the index of sizes knows: all streams and work queues, and so
    /// many of the largest groups.
    pub(super) fn beyond_queues(&self, groups: usize) -> impl Iterator<Item = QueueName> {
        let collectors = self.receivers.collectors.iter().map(|(slot, _)| QueueName::Session(slot));
        collectors.chain(self.receivers.groups.with_returned().take(groups).map(QueueName::Group))
    }

    pub(super) fn may_lose(&self, name: QueueName) -> bool {
        let has_any = match (self.kind(name), name) {
            (ReceiverKind::WorkQueue, QueueName::Session(slot)) => {
                !self.receivers.queue(name).is_none_or(Queue::is_empty)
                    || self.receivers.collectors.queue(slot).and_then(WorkQueue::longest_key_queue).is_some()
            }
            (
                ReceiverKind::Client
                | ReceiverKind::SharedGroup
                | ReceiverKind::Link
                | ReceiverKind::Stream
                | ReceiverKind::DeadLetters,
                _,
            )
            | (_, QueueName::Group(_)) => true,
        };
        has_any && self.limits(name).when_full != WhenQueueFull::Keep
    }
}
