//! The date, beside replicated time (invariant 32).
//!
//! Replicated time is elapsed time: it never goes back, and a downtime counts for a day at most. Sessions, expiry, pauses and delays
//! follow it. The date is what a majority of the nodes' clocks shows. Ends of users, bans and tokens follow that, and so do absolute
//! delays. A message is stored with its replicated time, and leaves with the date that was in force then.

use alloc::vec::Vec;

use crate::values::digest::DigestHasher;
use crate::values::timestamp::Timestamp;

/// Most corrections that are kept: each checkpoint writes them. Beyond that the smallest is forgotten, which shifts the dates of
/// some old messages by as much.
const CORRECTIONS: usize = 256;

/// From which replicated time on the date is so many milliseconds ahead of it, ascending.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Calendar(pub Vec<(Timestamp, i64)>);

/// The leader corrects the date. One that is older than the last correction changes nothing, so it may come late and twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SetDate {
    /// A replicated time.
    pub at: Timestamp,
    /// The date at that time.
    pub date: Timestamp,
}

impl Calendar {
    /// The date at a replicated time.
    #[must_use]
    pub fn date_of(&self, time: Timestamp) -> Timestamp {
        let ahead = self.0.iter().rfind(|(since, _)| *since <= time).map_or(0, |(_, ahead)| *ahead);
        Timestamp(time.0.saturating_add_signed(ahead))
    }

    /// The first replicated time that had this date or a later one.
    pub(crate) fn first_time_of(&self, date: Timestamp) -> Timestamp {
        self.0.iter().fold(date, |time, (since, ahead)| {
            if time < *since { time } else { Timestamp(date.0.saturating_sub_signed(*ahead)).max(*since) }
        })
    }

    /// The replicated time at which a date comes, unless it is corrected again.
    pub(crate) fn due_time(&self, date: Timestamp) -> Timestamp {
        Timestamp(date.0.saturating_sub_signed(self.ahead()))
    }

    /// The date at which a replicated time comes, unless the date is corrected again.
    #[must_use]
    pub fn due_date(&self, time: Timestamp) -> Timestamp {
        Timestamp(time.0.saturating_add_signed(self.ahead()))
    }

    fn ahead(&self) -> i64 {
        self.0.last().map_or(0, |(_, ahead)| *ahead)
    }

    pub(crate) fn correct(&mut self, SetDate { at, date }: SetDate, now: Timestamp) -> bool {
        let is_new =
            |ahead: &i64| *ahead != self.ahead() && self.0.last().is_none_or(|(since, _)| *since < at);
        let Some(ahead) = date.0.checked_signed_diff(at.0).filter(is_new) else { return false };
        if self.0.len() >= CORRECTIONS
            && let Some(smallest) =
                (1..self.0.len()).min_by_key(|at| self.0[*at].1.abs_diff(self.0[at - 1].1))
        {
            self.0.remove(smallest);
        }
        self.0.push((now, ahead));
        true
    }

    /// Adds nothing without a correction, so that older releases get the same digest.
    pub(crate) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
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
    fn a_message_keeps_its_date_and_is_found_by_it() {
        let calendar = corrected([(100, 500), (200, 550), (100, 500)]);
        assert_eq!([99, 100, 199, 200].map(|time| calendar.date_of(Timestamp(time)).0), [99, 500, 599, 550]);
        assert_eq!(
            [99, 300, 560, 700].map(|date| calendar.first_time_of(Timestamp(date)).0),
            [99, 100, 160, 350]
        );
        assert_eq!(calendar.due_time(Timestamp(560)).0, 210);
    }

    #[test]
    fn small_corrections_are_forgotten_first() {
        let calendar = corrected((1..1000).map(|at| (at, 2 * at + if at < 10 { 0 } else { 1_000_000 })));
        assert_eq!((calendar.0.len(), calendar.date_of(Timestamp(10)).0), (CORRECTIONS, 1_000_020));
    }
}
