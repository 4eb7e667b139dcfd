//! How far the standby nodes are. Every node follows that: any may lead next, and any may be the one disk that comes back.
//!
//! A node forgets that when it restarts. So the leader notes in the state what a standby lacks, as soon as it is behind.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{LogIndex, NodeId, NoteSite, StandbyGap, Timestamp};

/// A lag is known this exactly, in milliseconds.
const GRAIN: u64 = 50;

/// Most marks, 64 kB. Beyond that every second one is dropped, so a lag of minutes is known less exactly.
const MARKS: usize = 4096;

/// A lag of so many milliseconds is noted, and notes are this far apart. A healthy standby is never so far behind.
const NOTED: u64 = 2000;

#[derive(Debug, Default)]
pub(crate) struct StandbyProgress {
    exists: bool,
    /// The last entry that all standby nodes have which the log can still serve.
    pub(crate) reached: Option<LogIndex>,
    /// Some entries, with the replicated time at which they were applied here.
    marks: VecDeque<(LogIndex, Timestamp)>,
    applied: LogIndex,
    /// The notes in the state.
    pub(crate) gaps: BTreeMap<NodeId, StandbyGap>,
    next_notes: Timestamp,
}

impl StandbyProgress {
    /// A new leader knows nothing of a standby that is cut off, so the last word holds.
    pub(crate) fn follow(&mut self, exists: bool, reached: Option<LogIndex>) {
        (self.exists, self.reached) = (exists, reached.or(self.reached).filter(|_| exists));
        if !exists {
            self.marks.clear();
        }
    }

    /// The entry after which the log is kept for standbys.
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
        if self.exists && self.marks.back().is_none_or(|(_, last)| now.0 >= last.0 + GRAIN) {
            if self.marks.len() == MARKS {
                self.marks = self.marks.iter().copied().step_by(2).collect();
            }
            self.marks.push_back((index, now));
        }
    }

    /// The age of the first entry that a node lacks. `reached` is its last entry, if Raft knows it.
    pub(crate) fn lag(&self, node: NodeId, reached: Option<LogIndex>, now: Timestamp) -> Duration {
        Duration::from_millis(self.gap(node, reached).map_or(0, |gap| now.0.saturating_sub(gap.since.0)))
    }

    /// The notes that the leader has to propose for these standbys.
    pub(crate) fn notes(&mut self, standbys: &[(NodeId, Option<LogIndex>)], now: Timestamp) -> Vec<NoteSite> {
        if now < self.next_notes {
            return Vec::new();
        }
        let mut wanted = BTreeMap::from_iter(self.gaps.keys().map(|node| (*node, None)));
        wanted.extend(standbys.iter().map(|&(node, reached)| {
            (node, self.gap(node, reached).filter(|gap| gap.since.0 + NOTED <= now.0))
        }));
        wanted.retain(|node, gap| self.gaps.get(node) != gap.as_ref());
        if !wanted.is_empty() {
            self.next_notes = Timestamp(now.0 + NOTED);
        }
        wanted.into_iter().map(|(node, gap)| NoteSite::Gap(node, gap)).collect()
    }

    fn gap(&self, node: NodeId, reached: Option<LogIndex>) -> Option<StandbyGap> {
        let noted = self.gaps.get(&node).copied();
        if noted.is_some_and(|noted| reached <= Some(noted.reached)) {
            return noted;
        }
        // Of a standby that has not answered this leader, only what this node knew before counts.
        let reached = reached.or(self.reached).unwrap_or_default();
        let earlier = self.marks.partition_point(|(index, _)| index.0 <= reached.0 + 1).checked_sub(1);
        let mark = |at| self.marks.get(at).map(|(_, time)| *time);
        let since = earlier.and_then(mark).or(noted.map(|noted| noted.since)).or(mark(0))?;
        (reached < self.applied).then_some(StandbyGap { reached, since })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(4);

    fn after(entries: core::ops::RangeInclusive<u64>) -> StandbyProgress {
        let mut progress = StandbyProgress::default();
        progress.follow(true, None);
        entries.for_each(|index| progress.applied(LogIndex(index), Timestamp(1000 * index)));
        progress
    }

    #[test]
    fn the_lag_is_the_age_of_the_first_missing_entry() {
        let mut progress = after(1..=5000);
        progress.follow(true, Some(LogIndex(4990)));
        progress.follow(true, None);
        let lags = [Some(5000), Some(4999), Some(0), None]
            .map(|reached| progress.lag(NODE, reached.map(LogIndex), Timestamp(5_003_000)).as_secs());
        assert_eq!(lags, [0, 3, 5002, 12]);
        assert!(progress.marks.len() <= MARKS);
    }

    #[test]
    fn a_lag_outlasts_a_restart_and_ends_when_the_standby_has_caught_up() {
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
