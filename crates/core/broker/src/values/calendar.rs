//! Converts between the cluster's two clocks: the monotonic timestamps of log entries, and the wall-clock date (invariant 32).
//!
//! *Replicated time* is the timestamp that the leader puts on each log entry, and measures elapsed time. It never goes back, and a downtime
//! advances it by at most a day. Sessions, message expiry, pauses and relative delays use it.
//!
//! The *date* is the wall-clock time on which a majority of the nodes agree. Absolute delays and the expiry of users, bans and tokens use
//! it. A message is stored with its log timestamp, which is converted on delivery to the date that applied at that time.

use alloc::vec::Vec;

use crate::values::digest::DigestHasher;
use crate::values::timestamp::Timestamp;

/// The maximum number of clock corrections to keep, because each checkpoint writes them all. At the limit the smallest correction is
/// dropped, which shifts the dates of some old messages by its amount.
const MAX_CORRECTIONS: usize = 256;

/// Maps the monotonic timestamps of log entries to wall-clock dates. Each element is a clock correction, oldest first: the log timestamp
/// from which it applies, and the milliseconds to add from then on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Calendar(pub Vec<(Timestamp, i64)>);

/// The command with which the leader corrects the cluster's wall-clock date. It is ignored unless it is newer than the last correction, so
/// late and duplicate commands are harmless.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SetDate {
    /// The time on the log's monotonic clock at which the date was measured.
    pub at: Timestamp,
    /// The wall-clock date that was measured.
    pub date: Timestamp,
}

impl Calendar {
    /// Converts the timestamp of a log entry to the wall-clock date that applied at that time.
    #[must_use]
    pub fn date_of(&self, time: Timestamp) -> Timestamp {
        let ahead = self.0.iter().rfind(|(since, _)| *since <= time).map_or(0, |(_, ahead)| *ahead);
        Timestamp(time.0.saturating_add_signed(ahead))
    }

    /// Returns the earliest log timestamp at which the wall-clock date was `date` or later.
    pub(crate) fn first_time_of(&self, date: Timestamp) -> Timestamp {
        self.0.iter().fold(date, |time, (since, ahead)| {
            if time < *since { time } else { Timestamp(date.0.saturating_sub_signed(*ahead)).max(*since) }
        })
    }

    /// Converts a future wall-clock date to the log timestamp at which it will be reached, assuming no further clock correction.
    pub(crate) fn due_time(&self, date: Timestamp) -> Timestamp {
        Timestamp(date.0.saturating_sub_signed(self.ahead()))
    }

    /// Converts a future log timestamp to a wall-clock date, assuming no further clock correction.
    #[must_use]
    pub fn due_date(&self, time: Timestamp) -> Timestamp {
        Timestamp(time.0.saturating_add_signed(self.ahead()))
    }

    fn ahead(&self) -> i64 {
        self.0.last().map_or(0, |(_, ahead)| *ahead)
    }

    /// Records a clock correction that applies from `now` on. Returns false if the correction is stale or changes nothing.
    pub(crate) fn correct(&mut self, SetDate { at, date }: SetDate, now: Timestamp) -> bool {
        let is_new =
            |ahead: &i64| *ahead != self.ahead() && self.0.last().is_none_or(|(since, _)| *since < at);
        let Some(ahead) = date.0.checked_signed_diff(at.0).filter(is_new) else { return false };
        if self.0.len() >= MAX_CORRECTIONS
            && let Some(smallest) =
                (1..self.0.len()).min_by_key(|at| self.0[*at].1.abs_diff(self.0[at - 1].1))
        {
            self.0.remove(smallest);
        }
        self.0.push((now, ahead));
        true
    }

    /// Adds the corrections to the state digest. An empty calendar adds nothing, so that older releases compute the same digest.
    pub(crate) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        self.0.iter().fold(mixer, |mixer, (since, ahead)| mixer.word(since.0).word(ahead.cast_unsigned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn corrected(dates: impl IntoIterator<Item = (u64, u64)>) -> Calendar {
        let mut calendar = Calendar::default();
        for (at, date) in dates {
            calendar.correct(SetDate { at: Timestamp(at), date: Timestamp(date) }, Timestamp(at));
        }
        calendar
    }

    #[test]
    fn message_keeps_its_date_when_the_cluster_clock_is_corrected_later() {
        let calendar = corrected([(100, 500), (200, 550), (100, 500)]);
        assert_eq!([99, 100, 199, 200].map(|time| calendar.date_of(Timestamp(time)).0), [99, 500, 599, 550]);
        assert_eq!(
            [99, 300, 560, 700].map(|date| calendar.first_time_of(Timestamp(date)).0),
            [99, 100, 160, 350]
        );
        assert_eq!(calendar.due_time(Timestamp(560)).0, 210);
    }

    #[test]
    fn full_history_of_clock_corrections_drops_the_smallest_correction() {
        let calendar = corrected((1..1000).map(|at| (at, 2 * at + if at < 10 { 0 } else { 1_000_000 })));
        assert_eq!((calendar.0.len(), calendar.date_of(Timestamp(10)).0), (MAX_CORRECTIONS, 1_000_020));
    }
}
