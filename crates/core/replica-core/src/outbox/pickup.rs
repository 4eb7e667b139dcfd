//! Decides when a node's commands are picked up from its outbox, and sent to the leader.
//!
//! Waking Raft's thread and sending a message cost far more than one command. So while commands come often, that thread picks them up at
//! an interval, and only those that cannot wait wake it earlier.

use core::time::Duration;

use crate::{Moment, UNAWAITED_AT_NODE, Urgency};

/// This many bytes of awaited commands are not gathered any longer.
const GATHERED: usize = 16 << 10;

/// The time of the next pickup, and what has come since the last one.
#[derive(Debug)]
pub struct Pickup {
    /// `cluster.commit_interval`; zero if it is not set.
    commit_interval: Duration,
    /// Whether ordinary commands wait for a round of group commit: one that has begun, or that the last commands will begin.
    groups: bool,
    has_awaited: bool,
    next: Option<Moment>,
    /// When a pickup last found commands.
    found_at: Option<Moment>,
    /// Whether Raft's thread has been woken for the waiting commands.
    is_hurried: bool,
    bytes: usize,
}

impl Pickup {
    /// A schedule for a node with this `cluster.commit_interval`.
    #[must_use]
    pub fn new(commit_interval: Option<Duration>) -> Self {
        let commit_interval = commit_interval.unwrap_or_default();
        Self {
            commit_interval,
            groups: false,
            has_awaited: false,
            next: None,
            found_at: None,
            is_hurried: false,
            bytes: 0,
        }
    }

    /// Notes a new command of so many bytes. Returns whether to wake Raft's thread.
    pub fn add(&mut self, urgency: Urgency, bytes: usize) -> bool {
        self.bytes += bytes;
        self.has_awaited |= urgency != Urgency::Unawaited;
        let is_gathered = !self.commit_interval.is_zero() || self.groups && urgency == Urgency::Ordinary;
        let may_wait = urgency == Urgency::Unawaited || is_gathered && self.bytes < GATHERED;
        let wakes = !self.is_hurried && (!may_wait || self.next.is_none());
        self.is_hurried |= wakes;
        wakes
    }

    /// Makes the waiting commands due. The caller wakes Raft's thread.
    pub fn hurry(&mut self) {
        self.is_hurried = true;
    }

    /// Whether the waiting commands must be picked up.
    #[must_use]
    pub fn is_due(&self, now: Moment) -> bool {
        self.is_hurried || self.next.is_some_and(|next| next <= now)
    }

    /// When Raft's thread must look at the outbox without being woken.
    #[must_use]
    pub fn next(&self) -> Option<Moment> {
        self.next
    }

    /// Notes that the outbox was emptied, and whether it had commands. `groups` says whether group commit is active.
    pub fn done(&mut self, now: Moment, has_found: bool, groups: bool) {
        (self.is_hurried, self.bytes) = (false, 0);
        if !has_found {
            self.next.take_if(|next| *next <= now);
            return;
        }
        self.groups = core::mem::take(&mut self.has_awaited) && groups;
        let comes_often =
            self.found_at.replace(now).is_some_and(|before| now - before <= 2 * UNAWAITED_AT_NODE);
        self.next = if !self.commit_interval.is_zero() {
            Some(now + self.commit_interval / 2)
        } else {
            // Otherwise the timer would mostly wake the thread for nothing.
            comes_often.then(|| now + UNAWAITED_AT_NODE)
        };
    }

    /// Brings the next pickup forward to `gathers_until`, if a round of group commit is still gathering.
    pub fn follow_round(&mut self, now: Moment, gathers_until: Moment) {
        if now < gathers_until
            && let Some(next) = &mut self.next
        {
            (*next, self.groups) = (gathers_until.min(*next), true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Moment = Moment(Duration::from_secs(1));

    /// A schedule that has just found commands twice.
    fn busy(commit_interval: Option<Duration>, groups: bool) -> Pickup {
        let mut pickup = Pickup::new(commit_interval);
        for _ in 0..2 {
            pickup.add(Urgency::Ordinary, 10);
            pickup.done(NOW, true, groups);
        }
        pickup
    }

    #[test]
    fn only_commands_that_cannot_wait_wake_a_busy_node() {
        let all = [Urgency::Unawaited, Urgency::Ordinary, Urgency::Urgent];
        let wakes = |interval, groups| all.map(|urgency| busy(interval, groups).add(urgency, 10));
        assert_eq!(wakes(None, false), [false, true, true]);
        assert_eq!(wakes(Some(Duration::ZERO), false), [false, true, true]);
        assert_eq!(wakes(None, true), [false, false, true]);
        assert_eq!(wakes(Some(Duration::from_millis(8)), false), [false; 3]);
        assert!(busy(None, true).add(Urgency::Ordinary, GATHERED));
    }

    #[test]
    fn round_of_group_commit_has_one_pickup_which_later_entries_do_not_postpone() {
        let (mut pickup, ends) = (busy(None, true), NOW + UNAWAITED_AT_NODE / 2);
        pickup.follow_round(NOW, ends);
        pickup.follow_round(NOW, ends + UNAWAITED_AT_NODE);
        assert!(!pickup.add(Urgency::Ordinary, 10) && pickup.next() == Some(ends));
        pickup.done(ends, true, true);
        pickup.follow_round(ends, ends);
        assert_eq!(pickup.next(), Some(ends + UNAWAITED_AT_NODE));
    }

    #[test]
    fn ordinary_command_does_not_wait_for_a_round_that_nothing_will_begin() {
        let mut pickup = busy(None, true);
        pickup.add(Urgency::Unawaited, 10);
        pickup.done(NOW, true, true);
        assert!(pickup.add(Urgency::Ordinary, 10));
    }

    #[test]
    fn waiting_command_is_due_at_the_next_pickup_and_a_quiet_node_has_no_timer() {
        let mut pickup = busy(None, false);
        assert!(!pickup.add(Urgency::Unawaited, 10) && !pickup.is_due(NOW));
        let next = NOW + UNAWAITED_AT_NODE;
        assert!(pickup.next() == Some(next) && pickup.is_due(next));
        pickup.done(next, false, false);
        assert_eq!(pickup.next(), None);
        assert!(pickup.add(Urgency::Unawaited, 10) && pickup.is_due(next));
        assert!(!pickup.add(Urgency::Urgent, 10), "the thread is woken already");
        pickup.done(next + Duration::from_secs(1), true, false);
        assert_eq!(pickup.next(), None);
    }
}
