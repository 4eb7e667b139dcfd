//! Limits the warnings about slow syncs: a disk can be slow for hours.

use std::time::{Duration, Instant};

/// A sync that takes longer than this is reported as slow: it may cause an election.
const SLOW: Duration = Duration::from_millis(500);
/// The minimum interval between warnings. The first slow sync is reported at once, and later ones are summed up in the next warning.
const BETWEEN_LINES: Duration = Duration::from_secs(60);

/// Counts slow syncs between two warnings.
#[derive(Debug, Default)]
pub(crate) struct SlowSyncs {
    told: Option<Instant>,
    untold: SlowSyncReport,
}

/// The contents of one warning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SlowSyncReport {
    /// Slow syncs since the last warning.
    pub(crate) syncs: u64,
    /// The duration of the slowest sync since the last warning.
    pub(crate) longest: Duration,
}

impl SlowSyncs {
    /// Records a sync. Returns a warning if one is due.
    pub(crate) fn ended(&mut self, now: Instant, took: Duration) -> Option<SlowSyncReport> {
        if took > SLOW {
            self.untold.syncs += 1;
            self.untold.longest = self.untold.longest.max(took);
        }
        let quiet = self.told.is_some_and(|told| now.duration_since(told) < BETWEEN_LINES);
        if self.untold.syncs == 0 || quiet {
            return None;
        }
        self.told = Some(now);
        Some(std::mem::take(&mut self.untold))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_minutes_of_slow_syncs_give_ten_warnings_that_count_them_all() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let mut slow = SlowSyncs::default();
        assert_eq!(slow.ended(start, SLOW), None, "not slow yet");
        let lines: Vec<SlowSyncReport> =
            (0..600).filter_map(|n| slow.ended(start + second * n, second)).collect();
        assert_eq!(lines.len(), 10);
        assert_eq!(lines[0], SlowSyncReport { syncs: 1, longest: second }, "the first is reported at once");
        assert_eq!(lines[1], SlowSyncReport { syncs: 60, longest: second });
        let rest = slow.ended(start + second * 600, Duration::ZERO);
        assert_eq!(
            rest,
            Some(SlowSyncReport { syncs: 59, longest: second }),
            "the last ones are reported when the disk is fast again"
        );
        assert_eq!(slow.ended(start + second * 700, Duration::ZERO), None);
    }
}
