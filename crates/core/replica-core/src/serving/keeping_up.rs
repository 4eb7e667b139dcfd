//! Whether this node applies the log soon enough to answer a CONNECT.

use core::time::Duration;

use crate::Moment;

/// Committed entries that may be unapplied here while clients are served. The routing of QoS 0 messages lags by this much at most. It is
/// a few batches: a replica that keeps up is never this far behind for long.
const BEHIND: u64 = 256;

/// After it was too far behind, a node serves again once it has at most this many entries to apply.
const CAUGHT_UP: u64 = 16;

/// Indexes of the log at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogPosition {
    /// The last entry that is applied here.
    pub(super) applied: u64,
    /// The last committed entry, as far as any leader has told. This node may not have it yet.
    pub(super) committed: u64,
    /// The last entry of this node's log.
    pub(super) last: u64,
}

/// Follows the position of a node.
#[derive(Debug)]
pub(super) struct KeepingUp {
    /// The longest that an entry may stay unapplied. Few entries may take long: large ones, or those that wait for a disk that hangs.
    patience: Duration,
    is_behind: bool,
    known: Awaited,
    committed: Awaited,
}

/// An entry that is not applied yet, and since when it is waited for.
#[derive(Debug, Default)]
struct Awaited(Option<(u64, Moment)>);

impl Awaited {
    fn follow(&mut self, applied: u64, newest: u64, now: Moment) {
        // A new leader may have removed the awaited entry.
        let awaited = self.0.filter(|(index, _)| applied < *index && *index <= newest);
        self.0 = awaited.or((applied < newest).then_some((newest, now)));
    }

    fn age(&self, now: Moment) -> Duration {
        self.0.map_or(Duration::ZERO, |(_, since)| now - since)
    }
}

impl KeepingUp {
    pub(super) fn new(patience: Duration) -> Self {
        Self { patience, is_behind: true, known: Awaited::default(), committed: Awaited::default() }
    }

    /// How long an entry has waited since this node heard of it.
    pub(super) fn lag(&self, now: Moment) -> Duration {
        self.known.age(now)
    }

    /// How long an entry has waited since its commit.
    pub(super) fn unapplied(&self, now: Moment) -> Duration {
        self.committed.age(now)
    }

    /// Whether the node is too far behind at this position.
    pub(super) fn is_behind(&mut self, position: LogPosition, now: Moment) -> bool {
        let LogPosition { applied, committed, last } = position;
        self.known.follow(applied, committed.max(last), now);
        self.committed.follow(applied, committed, now);
        let is_late = self.lag(now) >= self.patience;
        let most = if self.is_behind { CAUGHT_UP } else { BEHIND };
        self.is_behind = is_late || committed.saturating_sub(applied) > most;
        self.is_behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The answers for positions that are six seconds apart.
    fn behind<const N: usize>(positions: [(u64, u64, u64); N]) -> [bool; N] {
        let (mut keeping_up, mut now) = (KeepingUp::new(Duration::from_secs(10)), Moment::START);
        positions.map(|(applied, committed, last)| {
            now = now + Duration::from_secs(6);
            keeping_up.is_behind(LogPosition { applied, committed, last }, now)
        })
    }

    #[test]
    fn a_follower_that_has_applied_all_that_it_has_may_be_behind() {
        let positions = [(10, 10, 10), (10, 900, 10), (900, 1000, 900), (1000, 1010, 1000)];
        assert_eq!(behind(positions), [false, true, true, false]);
    }

    #[test]
    fn one_entry_that_takes_too_long_is_enough() {
        assert_eq!(behind([(5, 5, 6), (5, 5, 6), (5, 5, 7), (7, 7, 7)]), [false, false, true, false]);
        assert_eq!(
            behind([(5, 5, 6), (6, 6, 7), (7, 7, 8), (8, 8, 9)]),
            [false; 4],
            "each is applied in time"
        );
        assert_eq!(behind([(5, 5, 9), (5, 5, 9), (6, 6, 6)]), [false; 3], "entries that were truncated");
    }
}
