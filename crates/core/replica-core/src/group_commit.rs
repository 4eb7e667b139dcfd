//! Decides whether the cluster has enough independent publishers for group commit: to space small entries, so that many messages share
//! each.
//!
//! Every node looks at the entries that it applies. So all nodes gather their commands in the same rounds, and each follower sends the
//! leader one message for an entry:
//!
//! ```text
//!   ──┬─ entry in flight ─┬─ GATHERING ─┬─ the nodes' commands reach the leader ─┬─►
//!  proposed            applied       picked up                               proposed
//! ```

use core::time::Duration;

use quartet_broker::ConnectionId;

use crate::Moment;

/// How long a node gathers commands after it has applied an entry. With the commit and a late timer, a round takes about twice as long,
/// and a message waits for half a round on average.
pub(crate) const GATHERING: Duration = Duration::from_millis(3);

/// Messages are counted over periods of this length.
const PERIOD: Duration = Duration::from_millis(100);

/// Group commit needs so many messages in a period that each follow one of another connection. That is 500 a second. One connection never
/// gets there, however it publishes.
const CHANGES: u64 = 50;

/// If so many entries in a row have a single message in spite of group commit, the connections wait for each other, as those of a pool do.
const LONE_ENTRIES: u32 = 8;

/// Group commit is then off for this long, and also if its first period has lowered the rate by a third. Trying it again costs such a
/// program a twentieth of its time at most.
const BACKOFF: Duration = Duration::from_secs(2);

/// Who has published in one entry.
#[derive(Clone, Copy, Debug, Default)]
pub struct Publishers {
    messages: u64,
    /// How many of them follow a message of another connection in this entry.
    changes: u64,
    first: Option<ConnectionId>,
    last: Option<ConnectionId>,
}

impl Publishers {
    pub(crate) fn note_message_from(&mut self, connection: ConnectionId) {
        self.messages += 1;
        self.changes += u64::from(self.last.is_some_and(|last| last != connection));
        self.last = Some(connection);
        self.first.get_or_insert(connection);
    }
}

/// Counts the cluster's recent messages.
#[derive(Debug, Default)]
pub(crate) struct GroupCommit {
    applied_at: Moment,
    last_publisher: Option<ConnectionId>,
    period_ends: Moment,
    changes: u64,
    messages: u64,
    /// In the first period with group commit, the messages of the period before. Otherwise 0.
    messages_before: u64,
    lone_entries: u32,
    active_until: Moment,
    backs_off_until: Moment,
}

impl GroupCommit {
    /// Counts the messages of an applied entry, and turns group commit on or off.
    pub(crate) fn note_applied_entry(&mut self, now: Moment, publishers: Publishers) {
        let Publishers { messages, changes, first, last } = publishers;
        self.applied_at = now;
        if messages == 0 || now < self.backs_off_until {
            return;
        }
        self.lone_entries = if messages == 1 && self.is_active(now) { self.lone_entries + 1 } else { 0 };
        let has_slowed =
            now >= self.period_ends && self.is_active(now) && 3 * self.messages < 2 * self.messages_before;
        if self.lone_entries >= LONE_ENTRIES || has_slowed {
            *self = Self { backs_off_until: now + BACKOFF, ..Self::default() };
            return;
        }
        if now >= self.period_ends {
            let is_busy = self.changes >= CHANGES && now < self.period_ends + PERIOD;
            self.messages_before = if is_busy && !self.is_active(now) { self.messages } else { 0 };
            self.period_ends = now + PERIOD;
            self.changes = 0;
            self.messages = 0;
            self.active_until = if is_busy { self.period_ends + PERIOD } else { now };
        }
        self.messages += messages;
        self.changes += changes + u64::from(self.last_publisher != first);
        self.last_publisher = last;
    }

    /// When the gathering after the last entry ends, or has ended. `None` unless group commit is active.
    pub(crate) fn gathers_until(&self, now: Moment) -> Option<Moment> {
        if self.is_active(now) { Some(self.applied_at + GATHERING) } else { None }
    }

    fn is_active(&self, now: Moment) -> bool {
        now < self.active_until
    }
}

#[cfg(test)]
mod tests {
    use quartet_broker::{Boot, NodeId};

    use super::*;

    /// Applies entries for ten seconds, and returns the percentage of that time with group commit. Without it, an entry takes 1 ms. The
    /// `connections` publish in turn, and `messages` says how many come during an entry of so many milliseconds.
    fn grouped(connections: u64, messages: impl Fn(u64) -> u64) -> u64 {
        let (mut rule, mut now, mut grouped) = (GroupCommit::default(), 0, 0);
        let mut serials = (0..connections).cycle();
        while now < 10_000 {
            let pays = rule.is_active(Moment(Duration::from_millis(now)));
            let (milliseconds, mut publishers) = (if pays { 5 } else { 1 }, Publishers::default());
            for serial in serials.by_ref().take(messages(milliseconds) as usize) {
                publishers.note_message_from(ConnectionId { node: NodeId(1), boot: Boot(1), serial });
            }
            now += milliseconds;
            grouped += u64::from(pays) * milliseconds;
            rule.note_applied_entry(Moment(Duration::from_millis(now)), publishers);
        }
        grouped / 100
    }

    #[test]
    fn publishers_with_their_own_clocks_get_group_commit() {
        assert_eq!(grouped(10, |milliseconds| milliseconds), 99);
    }

    #[test]
    fn one_connection_never_gets_group_commit() {
        assert_eq!(grouped(1, |_| 10), 0);
    }

    #[test]
    fn program_that_waits_for_each_answer_on_a_pool_of_connections_seldom_gets_group_commit() {
        assert_eq!([1, 2, 4, 16].map(|open| grouped(32, |_| open)), [2, 5, 5, 5]);
    }

    #[test]
    fn group_commit_ends_with_the_load() {
        let (mut rule, now) = (GroupCommit::default(), Moment::START);
        for at in [now, now + PERIOD] {
            rule.note_applied_entry(at, Publishers { messages: 60, changes: 59, ..Publishers::default() });
        }
        assert!(rule.is_active(now + 2 * PERIOD) && !rule.is_active(now + 3 * PERIOD));
    }
}
