//! Finds the members that lag behind the leader, for whatever reason: a hung disk, a long way to catch up, or a bad network.

use alloc::collections::VecDeque;
use core::time::Duration;

use quartet_broker::LogIndex;

use crate::Moment;

/// What each member should have confirmed by now. By default that is nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Overdue {
    /// The last entry that the leader has had for `after` or longer.
    entry: Option<LogIndex>,
    after: Option<Duration>,
}

impl Overdue {
    /// Whether a member lacks an overdue entry, or has left heartbeats unanswered for as long. `matched` is its last entry.
    #[must_use]
    pub fn is_behind(self, matched: Option<LogIndex>, silent: Option<Duration>) -> bool {
        matched < self.entry || self.after.is_some_and(|after| silent >= Some(after))
    }
}

/// When the leader's log has grown in the last seconds. It gets one mark at each check, so it has a few dozen at most.
#[derive(Debug, Default)]
pub(crate) struct LogGrowth {
    recent: VecDeque<(Moment, LogIndex)>,
    overdue: Overdue,
}

impl LogGrowth {
    /// Notes that the log ends at `last`. Entries are overdue `after` this time.
    pub(super) fn note_last_index(&mut self, now: Moment, last: LogIndex, after: Duration) {
        self.recent.push_back((now, last));
        self.overdue.after = Some(after);
        while let Some((_, entry)) = self.recent.pop_front_if(|(seen, _)| now - *seen >= after) {
            self.overdue.entry = Some(entry);
        }
    }

    pub(crate) fn overdue(&self) -> Overdue {
        self.overdue
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn member_is_behind_if_it_lacks_an_old_entry_or_is_silent_for_as_long() {
        let mut growth = LogGrowth::default();
        growth.note_last_index(Moment::START, LogIndex(100), SECOND * 4);
        assert!(!growth.overdue().is_behind(None, None), "a new leader has heard of nobody yet");
        for second in 1..=6 {
            growth.note_last_index(Moment(SECOND * second), LogIndex(100 + u64::from(second)), SECOND * 4);
        }
        let is_behind =
            |(matched, silent)| growth.overdue().is_behind(Some(LogIndex(matched)), Some(SECOND * silent));
        assert_eq!([(101, 0), (102, 3), (106, 4)].map(is_behind), [true, false, true]);
    }
}
