//! Decides when a node's commands are picked up from its outbox, and sent to the leader.
//!
//! Waking Raft's thread and sending a message cost far more than one command. So while commands come often, that thread picks them up at
//! an interval, and only those that cannot wait wake it earlier.

use crate::{Moment, Spacing, UNAWAITED_AT_NODE, Urgency};

/// This many bytes of awaited commands are not gathered any longer.
const GATHERED: usize = 16 << 10;

/// The time of the next pickup, and what has come since the last one.
#[derive(Debug, Default)]
pub struct Pickup {
    /// What the waiting commands are gathered for. A round of group commit counts only if it has begun, or the last commands will begin it.
    spacing: Spacing,
    has_awaited: bool,
    next: Option<Moment>,
    /// When a pickup last found commands.
    found_at: Option<Moment>,
    /// Whether Raft's thread has been woken for the waiting commands.
    is_hurried: bool,
    bytes: usize,
}

impl Pickup {
    /// Notes a new command of so many bytes. Returns whether to wake Raft's thread.
    pub fn add(&mut self, urgency: Urgency, bytes: usize) -> bool {
        self.bytes += bytes;
        self.has_awaited |= urgency != Urgency::Unawaited;
        let is_gathered = match self.spacing {
            Spacing::Fixed(_) => true,
            Spacing::GroupCommit { .. } => urgency == Urgency::Ordinary,
            Spacing::None => false,
        };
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

    /// Notes that the outbox was emptied, and whether it had commands.
    pub fn done(&mut self, now: Moment, has_found: bool, spacing: Spacing) {
        self.is_hurried = false;
        self.bytes = 0;
        if !has_found {
            self.next.take_if(|next| *next <= now);
            return;
        }
        self.spacing = match spacing {
            Spacing::Fixed(interval) if interval.is_zero() => Spacing::None,
            Spacing::GroupCommit { .. } if !self.has_awaited => Spacing::None,
            spacing => spacing,
        };
        self.has_awaited = false;
        let comes_often = self.found_at.is_some_and(|before| now - before <= 2 * UNAWAITED_AT_NODE);
        self.found_at = Some(now);
        self.next = match self.spacing {
            Spacing::Fixed(interval) => Some(now + interval / 2),
            Spacing::GroupCommit { .. } | Spacing::None if comes_often => Some(now + UNAWAITED_AT_NODE),
            // The timer would mostly wake the thread for nothing.
            Spacing::GroupCommit { .. } | Spacing::None => None,
        };
    }

    /// Brings the next pickup forward to the end of a round of group commit, if one is still gathering.
    pub fn follow_round(&mut self, now: Moment, spacing: Spacing) {
        if let Spacing::GroupCommit { gathers_until } = spacing
            && now < gathers_until
            && let Some(next) = self.next
        {
            self.next = Some(next.min(gathers_until));
            self.spacing = spacing;
        }
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::*;

    const NOW: Moment = Moment(Duration::from_secs(1));

    fn round(gathers_until: Moment) -> Spacing {
        Spacing::GroupCommit { gathers_until }
    }

    /// A schedule that has just found commands twice.
    fn busy(spacing: Spacing) -> Pickup {
        let mut pickup = Pickup::default();
        for _ in 0..2 {
            pickup.add(Urgency::Ordinary, 10);
            pickup.done(NOW, true, spacing);
        }
        pickup
    }

    #[test]
    fn only_commands_that_cannot_wait_wake_a_busy_node() {
        let all = [Urgency::Unawaited, Urgency::Ordinary, Urgency::Urgent];
        let wakes = |spacing| all.map(|urgency| busy(spacing).add(urgency, 10));
        assert_eq!(wakes(Spacing::None), [false, true, true]);
        assert_eq!(wakes(Spacing::Fixed(Duration::ZERO)), [false, true, true]);
        assert_eq!(wakes(round(NOW)), [false, false, true]);
        assert_eq!(wakes(Spacing::Fixed(Duration::from_millis(8))), [false; 3]);
        assert!(busy(round(NOW)).add(Urgency::Ordinary, GATHERED));
    }

    #[test]
    fn round_of_group_commit_has_one_pickup_which_later_entries_do_not_postpone() {
        let (mut pickup, ends) = (busy(round(NOW)), NOW + UNAWAITED_AT_NODE / 2);
        pickup.follow_round(NOW, round(ends));
        pickup.follow_round(NOW, round(ends + UNAWAITED_AT_NODE));
        assert!(!pickup.add(Urgency::Ordinary, 10) && pickup.next() == Some(ends));
        pickup.done(ends, true, round(NOW));
        pickup.follow_round(ends, round(ends));
        assert_eq!(pickup.next(), Some(ends + UNAWAITED_AT_NODE));
    }

    #[test]
    fn ordinary_command_does_not_wait_for_a_round_that_nothing_will_begin() {
        let mut pickup = busy(round(NOW));
        pickup.add(Urgency::Unawaited, 10);
        pickup.done(NOW, true, round(NOW));
        assert!(pickup.add(Urgency::Ordinary, 10));
    }

    #[test]
    fn waiting_command_is_due_at_the_next_pickup_and_a_quiet_node_has_no_timer() {
        let mut pickup = busy(Spacing::None);
        assert!(!pickup.add(Urgency::Unawaited, 10) && !pickup.is_due(NOW));
        let next = NOW + UNAWAITED_AT_NODE;
        assert!(pickup.next() == Some(next) && pickup.is_due(next));
        pickup.done(next, false, Spacing::None);
        assert_eq!(pickup.next(), None);
        assert!(pickup.add(Urgency::Unawaited, 10) && pickup.is_due(next));
        assert!(!pickup.add(Urgency::Urgent, 10), "the thread is woken already");
        pickup.done(next + Duration::from_secs(1), true, Spacing::None);
        assert_eq!(pickup.next(), None);
    }
}
