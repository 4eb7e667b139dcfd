//! Tracks how far the standby nodes have replicated the log. Every node does so, because any node may become the leader, or be the only one
//! whose log survives the loss of the main site.
//!
//! A node forgets the standbys' progress when it restarts. So as soon as a standby falls behind, the leader records its lag in the
//! replicated state.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{LogIndex, NodeId, NoteSite, StandbyGap, Timestamp};

/// To express a standby's lag as a time, the node records when it applied an entry, at most once per this many milliseconds. This is the
/// resolution of the lag.
const MARK_INTERVAL: u64 = 50;

/// The maximum number of entries whose time is remembered for computing a standby's lag, 64 kB. At the limit every second one is dropped,
/// so a long lag is less precise.
const MAX_MARKS: usize = 4096;

/// A standby's lag is recorded in the replicated state once it reaches this many milliseconds, and is updated at most this often. A healthy
/// standby never lags this much.
const MIN_RECORDED_LAG: u64 = 2000;

#[derive(Debug, Default)]
pub(crate) struct StandbyProgress {
    exists: bool,
    /// The last log index of the slowest standby that can still catch up from the log. `None` if it is unknown.
    pub(crate) reached: Option<LogIndex>,
    /// Some log indexes, each with the time at which this node applied the entry. They convert a standby's last index into a lag in time.
    marks: VecDeque<(LogIndex, Timestamp)>,
    applied: LogIndex,
    /// The lagging standbys, as recorded in the replicated state.
    pub(crate) gaps: BTreeMap<NodeId, StandbyGap>,
    next_notes: Timestamp,
}

impl StandbyProgress {
    /// Records whether any standby `exists`, and the slowest standby's index. If `reached` is `None`, the previous index is kept, because a
    /// new leader knows nothing about an unreachable standby.
    pub(crate) fn update(&mut self, exists: bool, reached: Option<LogIndex>) {
        (self.exists, self.reached) = (exists, reached.or(self.reached).filter(|_| exists));
        if !exists {
            self.marks.clear();
        }
    }

    /// The index after which the log must be kept for standbys to catch up. `None` if no standby can use the log.
    pub(crate) fn kept_after(&self, purged: LogIndex) -> Option<LogIndex> {
        self.gaps
            .values()
            .map(|gap| gap.reached)
            .chain(self.reached)
            .filter(|reached| *reached >= purged)
            .min()
    }

    pub(crate) fn applied(&mut self, index: LogIndex, now: Timestamp) {
        self.applied = index;
        if self.exists && self.marks.back().is_none_or(|(_, last)| now.0 >= last.0 + MARK_INTERVAL) {
            if self.marks.len() == MAX_MARKS {
                self.marks = self.marks.iter().copied().step_by(2).collect();
            }
            self.marks.push_back((index, now));
        }
    }

    /// A standby's replication lag: the age of the first entry that it lacks. `reached` is the standby's last index, if Raft knows it.
    pub(crate) fn lag(&self, node: NodeId, reached: Option<LogIndex>, now: Timestamp) -> Duration {
        Duration::from_millis(self.gap(node, reached).map_or(0, |gap| now.0.saturating_sub(gap.since.0)))
    }

    /// Returns the commands that the leader must propose to record, update or clear the lag of these standbys in the replicated state.
    pub(crate) fn notes(&mut self, standbys: &[(NodeId, Option<LogIndex>)], now: Timestamp) -> Vec<NoteSite> {
        if now < self.next_notes {
            return Vec::new();
        }
        let mut wanted = BTreeMap::from_iter(self.gaps.keys().map(|node| (*node, None)));
        wanted.extend(standbys.iter().map(|&(node, reached)| {
            (node, self.gap(node, reached).filter(|gap| gap.since.0 + MIN_RECORDED_LAG <= now.0))
        }));
        wanted.retain(|node, gap| self.gaps.get(node) != gap.as_ref());
        if !wanted.is_empty() {
            self.next_notes = Timestamp(now.0 + MIN_RECORDED_LAG);
        }
        wanted.into_iter().map(|(node, gap)| NoteSite::Gap(node, gap)).collect()
    }

    fn gap(&self, node: NodeId, reached: Option<LogIndex>) -> Option<StandbyGap> {
        let recorded = self.gaps.get(&node).copied();
        if recorded.is_some_and(|recorded| reached <= Some(recorded.reached)) {
            return recorded;
        }
        // If the standby has not answered this leader, fall back on the last known index of the slowest standby.
        let reached = reached.or(self.reached).unwrap_or_default();
        let earlier = self.marks.partition_point(|(index, _)| index.0 <= reached.0 + 1).checked_sub(1);
        let mark = |at| self.marks.get(at).map(|(_, time)| *time);
        let since = earlier.and_then(mark).or(recorded.map(|recorded| recorded.since)).or(mark(0))?;
        (reached < self.applied).then_some(StandbyGap { reached, since })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(4);

    fn after(entries: core::ops::RangeInclusive<u64>) -> StandbyProgress {
        let mut progress = StandbyProgress::default();
        progress.update(true, None);
        entries.for_each(|index| progress.applied(LogIndex(index), Timestamp(1000 * index)));
        progress
    }

    #[test]
    fn standby_lag_is_the_age_of_its_first_missing_entry() {
        let mut progress = after(1..=5000);
        progress.update(true, Some(LogIndex(4990)));
        progress.update(true, None);
        let lags = [Some(5000), Some(4999), Some(0), None]
            .map(|reached| progress.lag(NODE, reached.map(LogIndex), Timestamp(5_003_000)).as_secs());
        assert_eq!(lags, [0, 3, 5002, 12]);
        assert!(progress.marks.len() <= MAX_MARKS);
    }

    #[test]
    fn standby_lag_survives_a_leader_restart_and_is_cleared_on_catch_up() {
        let gap = StandbyGap { reached: LogIndex(5), since: Timestamp(6000) };
        assert_eq!(
            after(1..=9).notes(&[(NODE, Some(gap.reached))], Timestamp(9000)),
            [NoteSite::Gap(NODE, Some(gap))]
        );
        let (mut restarted, now) =
            (StandbyProgress { gaps: [(NODE, gap)].into(), ..after(90..=99) }, Timestamp(100_000));
        assert_eq!(
            (restarted.lag(NODE, None, now).as_secs(), restarted.kept_after(LogIndex(0))),
            (94, Some(gap.reached))
        );
        assert_eq!(restarted.notes(&[(NODE, None)], now), []);
        assert_eq!(restarted.notes(&[(NODE, Some(LogIndex(99)))], now), [NoteSite::Gap(NODE, None)]);
    }
}
