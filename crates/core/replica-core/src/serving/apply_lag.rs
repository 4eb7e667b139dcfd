//! Whether this node applies the log soon enough to answer a CONNECT.

use core::time::Duration;

use crate::Moment;

/// A node stops accepting clients when it has more than this many committed entries to apply. This also bounds how stale its QoS 0 routes
/// are. A replica that keeps up is never this far behind for long.
const MAX_UNAPPLIED: u64 = 256;

/// After it was too far behind, a node serves again once it has at most this many entries to apply.
const CAUGHT_UP: u64 = 16;

/// This node's applied, committed and last log indexes at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogPosition {
    /// The last entry that is applied here.
    pub(super) applied: u64,
    /// The highest commit index that any leader has reported. This node may not have that entry yet.
    pub(super) committed: u64,
    /// The last entry of this node's log.
    pub(super) last: u64,
}

/// Tracks how far this node lags in applying the log, in entries and in time.
#[derive(Debug)]
pub(super) struct ApplyLag {
    /// The node counts as behind when an entry stays unapplied for this long. Counting entries alone would miss a few large entries, or a
    /// disk that hangs.
    max_lag: Duration,
    is_behind: bool,
    known: Awaited,
    committed: Awaited,
}

/// One unapplied entry that is timed to measure how late this node applies the log: its index, and when the wait began. `None` if all
/// entries are applied.
#[derive(Debug, Default)]
struct Awaited(Option<(u64, Moment)>);

impl Awaited {
    fn update(&mut self, applied: u64, newest: u64, now: Moment) {
        // A new leader may have removed the awaited entry.
        let awaited = self.0.filter(|(index, _)| applied < *index && *index <= newest);
        self.0 = awaited.or((applied < newest).then_some((newest, now)));
    }

    fn age(&self, now: Moment) -> Duration {
        self.0.map_or(Duration::ZERO, |(_, since)| now - since)
    }
}

impl ApplyLag {
    pub(super) fn new(max_lag: Duration) -> Self {
        Self { max_lag, is_behind: true, known: Awaited::default(), committed: Awaited::default() }
    }

    /// How late this node applies the log: the time since it learnt of an entry, committed or not, that is still unapplied. One entry is
    /// timed at a time. Zero if all are applied.
    pub(super) fn lag(&self, now: Moment) -> Duration {
        self.known.age(now)
    }

    /// How long a committed entry has been waiting to be applied on this node. One entry is timed at a time. Zero if all committed entries
    /// are applied.
    pub(super) fn unapplied(&self, now: Moment) -> Duration {
        self.committed.age(now)
    }

    /// Records the current log indexes, and returns whether the node is too far behind to accept clients.
    pub(super) fn update_and_check(&mut self, position: LogPosition, now: Moment) -> bool {
        let LogPosition { applied, committed, last } = position;
        self.known.update(applied, committed.max(last), now);
        self.committed.update(applied, committed, now);
        let is_late = self.lag(now) >= self.max_lag;
        let max = if self.is_behind { CAUGHT_UP } else { MAX_UNAPPLIED };
        self.is_behind = is_late || committed.saturating_sub(applied) > max;
        self.is_behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the result of `update_and_check` for each (applied, committed, last), checked six seconds apart.
    fn behind<const N: usize>(positions: [(u64, u64, u64); N]) -> [bool; N] {
        let (mut apply_lag, mut now) = (ApplyLag::new(Duration::from_secs(10)), Moment::START);
        positions.map(|(applied, committed, last)| {
            now = now + Duration::from_secs(6);
            apply_lag.update_and_check(LogPosition { applied, committed, last }, now)
        })
    }

    #[test]
    fn follower_far_below_the_commit_index_is_behind_even_if_its_log_is_applied() {
        let positions = [(10, 10, 10), (10, 900, 10), (900, 1000, 900), (1000, 1010, 1000)];
        assert_eq!(behind(positions), [false, true, true, false]);
    }

    #[test]
    fn node_is_behind_if_a_single_entry_stays_unapplied_too_long() {
        assert_eq!(behind([(5, 5, 6), (5, 5, 6), (5, 5, 7), (7, 7, 7)]), [false, false, true, false]);
        assert_eq!(
            behind([(5, 5, 6), (6, 6, 7), (7, 7, 8), (8, 8, 9)]),
            [false; 4],
            "each is applied in time"
        );
        assert_eq!(behind([(5, 5, 9), (5, 5, 9), (6, 6, 6)]), [false; 3], "entries that were truncated");
    }
}
