//! Background work: work that would take too long for the log entry that caused it. It is done in bounded steps at the end of each entry.
//!
//! Background work comes from fan-outs to very many offline clients, the loss of a node with many connections, mass expiry of sessions and
//! messages, and delayed wills. It also comes from ended sessions and shared subscriptions with many messages, replays of retained
//! messages, messages returned to a shared subscription, revoked users, a new ACL, lower limits, and `$SYS`.
//!
//! The remaining work is part of the state, so every node does the same step at the same index, even after a restart. Queries answer as if
//! the work were already done: the lost node is down, the ended session is not found, and the expired message is not returned.
//!
//! A `budget` in this module is a number of *work units*. One unit is about one session or one copy of a message.

use crate::broker::Broker;
use crate::gate::events::{NODE_LOST, SessionEnd};
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::Timestamp;

impl Broker {
    /// Ends a log entry with one step of background work, bounded by `Settings::work_per_entry`. The step's last item may exceed that
    /// bound.
    pub fn end_entry(&mut self, effects: &mut Effects) {
        // At least one, so that a setting of 0 does not stop the work for ever.
        let mut budget = self.cluster.settings.work_per_entry.max(1);
        self.counts.work_left = 0;
        if !self.receivers.waiters.is_empty() && self.has_work_that_may_make_room() {
            self.recheck_all_waiters();
        }
        // Three kinds of work have a separate budget each, so that none starves the others: ending sessions and publishing wills, filling
        // send windows, and all the rest.
        let separate_budget = if self.cluster.replays(OldRule::BeforeTurns) { None } else { Some(budget) };
        self.continue_broadcasts(budget, effects);
        self.continue_removals(budget, effects);
        self.detach_ended_boots(&mut budget, effects);
        self.continue_revocations(&mut budget, effects);
        self.expire_sessions(&mut budget, effects);
        self.publish_due_wills(&mut budget, effects);
        self.queues().expire_retained(&mut budget, effects);
        self.publish_system(&mut budget, effects);
        budget = separate_budget.unwrap_or(budget);
        self.pump_unpumped(&mut budget, effects);
        budget = separate_budget.unwrap_or(budget);
        self.queues().release_ended(&mut budget, effects);
        self.shared_groups().return_shared_messages(&mut budget);
        self.recheck_groups(&mut budget);
        self.shared_groups().pump_groups(&mut budget, effects);
        self.shared_groups().release_abandoned(&mut budget, effects);
        // Expiry has a low priority, because a new message that needs the space removes expired messages itself.
        self.queues().expire_queued(&mut budget, effects);
        self.queues().shorten_streams(&mut budget);
        self.dispatch_jobs(effects);
        self.expire_keys(&mut budget);
        self.expire_letters(&mut budget, effects);
        while budget > 0 && self.receivers.ends.forget_beyond(self.cluster.settings.remembered_ends) {
            budget -= 1;
        }
        self.serve_waiters(effects);
    }

    /// Disconnects the sessions whose node has stopped, crashed or restarted, within the budget.
    fn detach_ended_boots(&mut self, budget: &mut u32, effects: &mut Effects) {
        while let Some((origin, at)) = self.cluster.ended_boots.first_key_value() {
            let (origin, at) = (*origin, *at);
            while let Some(slot) = self.receivers.sessions.indexes().first_of_boot(origin) {
                if *budget == 0 {
                    return;
                }
                *budget = budget.saturating_sub(1 + self.detach(slot, at, NODE_LOST, effects));
            }
            self.cluster.ended_boots.remove(&origin);
        }
    }

    fn expire_sessions(&mut self, budget: &mut u32, effects: &mut Effects) {
        while let Some((at, slot)) = self.receivers.sessions.indexes().first_deadline() {
            if at > self.cluster.time || *budget == 0 {
                return;
            }
            self.counts.counters.sessions_expired += 1;
            *budget = budget.saturating_sub(1 + self.end_session(slot, SessionEnd::Expired, effects));
            self.queues().release_content(slot, budget, effects);
        }
    }

    /// Continues to fill the send windows of sessions that still have messages ready to send, within the budget.
    fn pump_unpumped(&mut self, budget: &mut u32, effects: &mut Effects) {
        while let Some(slot) = self.next_unpumped() {
            if *budget == 0 {
                return;
            }
            *budget = self.fill(slot, *budget, effects).saturating_sub(1);
        }
    }

    fn next_unpumped(&self) -> Option<SessionSlot> {
        let indexes = self.receivers.sessions.indexes();
        if self.cluster.replays(OldRule::BeforeTurns) {
            indexes.first_unpumped()
        } else {
            indexes.unpumped_at(self.cluster.index)
        }
    }

    /// Whether background work is pending. If so, the leader should propose another entry.
    #[must_use]
    pub fn has_work(&self) -> bool {
        self.has_work_that_may_make_room()
            || !self.system.due.is_empty()
            || self.next_deadline_of_waiters().is_some_and(|at| at <= self.cluster.time)
    }

    fn has_work_that_may_make_room(&self) -> bool {
        !self.cluster.ended_boots.is_empty()
            || self.is_broadcasting()
            || self.receivers.sessions.indexes().ending() > 0
            || self.receivers.sessions.indexes().first_unpumped().is_some()
            || self.receivers.groups.first_unpumped().is_some()
            || self.receivers.groups.first_abandoned().is_some()
            || self.acl.recheck_from.is_some()
            || self.registry.head.sweep.is_some()
            || self.registry.tenants.first_removing().is_some()
            || self.receivers.collectors.sums().behind > 0
            || length(self.receivers.ends.len()) > u64::from(self.cluster.settings.remembered_ends)
            || self.next_timer().is_some_and(|at| at <= self.cluster.time)
    }

    /// The earliest time at which a timer needs a log entry: a session, message, user or ban expires, a delayed message, will or job is
    /// due, an offline client's messages return to their shared subscription, or waiting publishers have to be checked.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Timestamp> {
        self.next_timer().into_iter().chain(self.next_deadline_of_waiters()).min()
    }

    fn next_timer(&self) -> Option<Timestamp> {
        let sessions = [
            self.receivers.sessions.indexes().first_deadline(),
            self.receivers.sessions.indexes().first_will(),
            self.receivers.next_return(&self.cluster),
        ];
        let sessions = sessions.into_iter().flatten().map(|(at, _)| at);
        sessions
            .chain(self.store.retained.first_deadline())
            .chain(self.store.dead_letters.first_deadline().map(|(at, _)| at))
            .chain(self.receivers.next_expiry(&self.cluster))
            .chain(self.registry.next_deadline().map(|date| self.cluster.calendar.due_time(date)))
            .chain(self.receivers.collectors.next_deadline())
            .chain(self.receivers.next_job_expiry(&self.cluster))
            // A delayed message that is already due sets no deadline: it waits for the leader to read it from disk, not for time to
            // advance.
            .chain(
                self.store
                    .delayed
                    .in_due_order_after(None, &self.cluster.calendar)
                    .next()
                    .map(|first| first.due_time(&self.cluster.calendar))
                    .filter(|due| *due > self.cluster.time),
            )
            .min()
    }
}
