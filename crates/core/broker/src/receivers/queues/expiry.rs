//! Messages whose Message Expiry Interval has passed are removed from queues, from the retained messages, and from all limits and counts.
//!
//! An index finds expired messages anywhere in a queue. A bounded number is removed at the end of each log entry, in order of expiry.
//! Expired messages are also removed before a queue is declared full. Messages in flight are kept. A message on disk is removed when it
//! is read, or when its whole *run* (a range of consecutive items) has expired.

use quartet_packet::Topic;

use crate::receivers::all::Receivers;
use crate::receivers::queues::Queues;
use crate::stores::cluster::ClusterState;
use crate::values::amount::Amount;
use crate::values::backlog::Backlog;
use crate::values::effect::effects::Effects;
use crate::values::effect::{Effect, RouteChange};
use crate::values::limit::Limit;
use crate::values::message::MessageHandle;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{GroupId, QueueName, SessionSlot};
use crate::values::timestamp::Timestamp;

impl Receivers {
    /// When the next queued message expires. `None` if none expires, or if the cluster version does not remove expired messages early.
    pub(crate) fn next_expiry(&self, cluster: &ClusterState) -> Option<Timestamp> {
        let first = self.sessions.first_expiry().map(|(at, _)| at);
        let first = first.into_iter().chain(self.groups.first_expiry().map(|(at, _)| at)).min();
        first.filter(|_| !cluster.replays(OldRule::BeforeEarlyExpiry))
    }
}

impl Queues<'_> {
    /// Removes expired messages from queues. Each removal uses one unit of the work `budget`.
    pub(crate) fn expire_queued(&mut self, budget: &mut u32, effects: &mut Effects) {
        while *budget > 0 && self.expire_next(effects) {
            *budget -= 1;
        }
    }

    /// Removes the queued message that expired first; false if none has expired.
    pub(crate) fn expire_next(&mut self, effects: &mut Effects) -> bool {
        if self.receivers.next_expiry(self.cluster).is_none_or(|at| at > self.cluster.time) {
            return false;
        }
        match (self.receivers.sessions.first_expiry(), self.receivers.groups.first_expiry()) {
            (Some((at, slot)), of_groups) if of_groups.is_none_or(|(other, _)| at <= other) => {
                self.expire_of_session(slot, effects)
            }
            (_, Some((_, id))) => self.expire_of_group(id, effects),
            (_, None) => false,
        }
    }

    /// Removes the message of a session's queue that expired first; false if none has expired.
    pub(crate) fn expire_of_session(&mut self, slot: SessionSlot, effects: &mut Effects) -> bool {
        if self.cluster.replays(OldRule::BeforeEarlyExpiry) {
            return false;
        }
        if self.receivers.sessions.backlog_has_expired(slot, self.cluster.time) {
            return self.expire_run(QueueName::Session(slot), effects);
        }
        let held_qos0 = self.receivers.has_qos0_for_connection(slot);
        let expired = self.receivers.sessions.expire(slot, self.cluster.time);
        if held_qos0 && !self.receivers.has_qos0_for_connection(slot) {
            effects.push(Effect::Route(RouteChange::Drained { session: slot }));
        }
        self.release_expired(QueueName::Session(slot), expired, effects)
    }

    /// Removes the message of a shared subscription that expired first. Returns false if none has expired.
    pub(crate) fn expire_of_group(&mut self, id: GroupId, effects: &mut Effects) -> bool {
        if self.cluster.replays(OldRule::BeforeEarlyExpiry) {
            return false;
        }
        if self.receivers.groups.backlog_has_expired(id, self.cluster.time) {
            return self.expire_run(QueueName::Group(id), effects);
        }
        let expired = self.receivers.groups.expire(id, self.cluster.time);
        self.release_expired(QueueName::Group(id), expired, effects)
    }

    /// The limit that prevents retaining a message, even after expired retained messages are removed. `None` if the message fits.
    pub(crate) fn retained_limit(
        &mut self,
        topic: &Topic,
        size: u32,
        user: u64,
        effects: &mut Effects,
    ) -> Option<Limit> {
        let limit = self.store.retained.exceeded_limit(
            topic,
            size,
            user,
            Amount::default(),
            &self.cluster.settings,
        )?;
        if self.cluster.replays(OldRule::BeforeEarlyExpiry) {
            return Some(limit);
        }
        // One removal is always allowed, which is enough for a new message of the same size. A larger message needs more removals, which
        // are charged to the log entry's work limit.
        let mut budget = self.counts.work_left.max(1);
        self.expire_retained(&mut budget, effects);
        self.counts.work_left = self.counts.work_left.min(budget);
        self.store.retained.exceeded_limit(topic, size, user, Amount::default(), &self.cluster.settings)
    }

    /// Drops the range of on-disk messages that expired first in a queue. Returns whether anything was dropped.
    fn expire_run(&mut self, queue: QueueName, effects: &mut Effects) -> bool {
        let expire = |queues: &mut Self, _: &mut Effects| {
            queues.drop_from_backlog(queue, |queue| queue.change_backlog(Backlog::drop_first_expiring_run))
        };
        let count = self.shorten(queue, effects, expire);
        self.count_expired(queue, count, effects);
        count > 0
    }

    fn release_expired(
        &mut self,
        queue: QueueName,
        expired: Option<MessageHandle>,
        effects: &mut Effects,
    ) -> bool {
        let Some(handle) = expired else {
            return false;
        };
        self.count_expired(queue, 1, effects);
        self.store.messages.release(handle, effects);
        true
    }

    /// Removes expired retained messages. Each removal uses one unit of the work `budget`.
    pub(crate) fn expire_retained(&mut self, budget: &mut u32, effects: &mut Effects) {
        while *budget > 0
            && let Some(handle) = self.store.retained.expire(self.cluster.time)
        {
            *budget -= 1;
            self.counts.counters.retained_expired += 1;
            self.store.messages.release(handle, effects);
        }
    }
}

impl ClusterState {
    /// Whether a message has already expired, and so must be dropped instead of queued.
    pub(crate) fn expires_at_once(&self, expires_at: Option<Timestamp>) -> bool {
        !OldRule::BeforeEarlyExpiry.holds_at(self.cluster_version)
            && expires_at.is_some_and(|at| at <= self.time)
    }
}
