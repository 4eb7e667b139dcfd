//! How far the standby nodes are. Every node follows that: any may lead next, and any may be the one disk that comes back.

use alloc::collections::VecDeque;
use core::time::Duration;

use quartet_broker::LogIndex;

use crate::Moment;

/// A lag is known this exactly.
const GRAIN: Duration = Duration::from_millis(50);

/// Most marks, 100 kB. Beyond that every second one is dropped, so a lag of minutes is known less exactly.
const MARKS: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct StandbyProgress {
    exists: bool,
    /// The last entry that all standby nodes have which the log can still serve.
    pub(crate) reached: Option<LogIndex>,
    /// Some entries, with the time at which they were applied here.
    marks: VecDeque<(LogIndex, Moment)>,
}

impl StandbyProgress {
    /// A new leader knows nothing of a standby that is cut off, so the last word holds.
    pub(crate) fn follow(&mut self, exists: bool, reached: Option<LogIndex>) {
        (self.exists, self.reached) = (exists, reached.or(self.reached).filter(|_| exists));
        if !exists {
            self.marks.clear();
        }
    }

    pub(crate) fn applied(&mut self, index: LogIndex, now: Moment) {
        if self.exists && self.marks.back().is_none_or(|(_, last)| now - *last >= GRAIN) {
            if self.marks.len() == MARKS {
                self.marks = self.marks.iter().copied().step_by(2).collect();
            }
            self.marks.push_back((index, now));
        }
    }

    /// The age of the first entry that a node lacks. It is never more than this node's own uptime.
    pub(crate) fn lag(&self, reached: Option<LogIndex>, applied: LogIndex, now: Moment) -> Duration {
        let missing = reached.or(self.reached).map_or(0, |reached| reached.0 + 1);
        let at = self.marks.partition_point(|(index, _)| index.0 <= missing).saturating_sub(1);
        self.marks.get(at).filter(|_| missing <= applied.0).map_or(Duration::ZERO, |(_, then)| now - *then)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_is_the_age_of_the_first_missing_entry() {
        let (mut progress, at) =
            (StandbyProgress::default(), |seconds| Moment::START + Duration::from_secs(seconds));
        progress.follow(true, Some(LogIndex(4990)));
        (1..=5000).for_each(|index| progress.applied(LogIndex(index), at(index)));
        progress.follow(true, None);
        let lags = [Some(5000), Some(4999), Some(0), None]
            .map(|reached| progress.lag(reached.map(LogIndex), LogIndex(5000), at(5003)).as_secs());
        assert_eq!(lags, [0, 3, 5002, 12]);
        assert!(progress.marks.len() <= MARKS);
    }
}
