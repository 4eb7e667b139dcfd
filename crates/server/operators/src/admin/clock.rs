//! Converts the expiry times of users, secrets, bans and tokens between the operator's text and the cluster's replicated time.

use jiff::civil::{Date, DateTime};
use jiff::tz::Offset;
use quartet_broker::{Broker, Timestamp};

/// The wall clock and replicated time count as equal if they differ by at most this many milliseconds. Such a difference is only the age of
/// the last log entry.
const SAME: u64 = 30_000;

/// This node's wall clock, and by how many milliseconds replicated time lags behind it. It lags after a downtime of more than a day.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    pub(super) wall: Timestamp,
    behind: i64,
}

impl Clock {
    /// Reads the wall clock, and compares it with the cluster's time `replicated`. Pass `None` if there is no cluster.
    pub(super) fn now(replicated: Option<Timestamp>) -> Self {
        Self::at(quartet_replica::wall_clock(), replicated)
    }

    /// Returns the clock for `broker`. If this machine's clock disagrees with the cluster's date, the cluster's date is used.
    pub(super) fn of(broker: &Broker) -> Self {
        let own = Self::now(Some(broker.date()));
        if own.behind != 0 { Self::at(broker.date(), None) } else { own }
    }

    fn at(wall: Timestamp, replicated: Option<Timestamp>) -> Self {
        let behind = replicated.and_then(|time| wall.0.checked_signed_diff(time.0));
        Self { wall, behind: behind.filter(|behind| behind.unsigned_abs() > SAME).unwrap_or(0) }
    }

    /// Parses an expiry: a date, a time, a span from now, or `never`, which gives `None`. A date means the start of that day, and times
    /// without an offset are UTC.
    pub(super) fn read_end(self, text: &str) -> Result<Option<Timestamp>, String> {
        if text == "never" {
            return Ok(None);
        }
        let civil = || text.parse::<DateTime>().ok().or_else(|| Some(text.parse::<Date>().ok()?.into()));
        let time = text.parse::<jiff::Timestamp>().ok().or_else(|| Offset::UTC.to_timestamp(civil()?).ok());
        let in_span =
            || self.wall.0.checked_add(quartet_units::parse_span(text).ok()?.0.as_millis().try_into().ok()?);
        let wall = time
            .filter(|_| text.contains('-'))
            .map(|time| time.as_millisecond().max(0).unsigned_abs())
            .or_else(in_span);
        let wall = wall.ok_or_else(|| {
            format!("{text:?} is no end; write a date as 2027-03-31, a time as 2027-03-31T18:00:00Z, a span as 30d, or never")
        })?;
        Ok(Some(Timestamp(wall.saturating_add_signed(-self.behind))))
    }

    /// Like `read_end`, but refuses an expiry that has already passed.
    pub(super) fn read_future_end(self, text: Option<&str>) -> Result<Option<Timestamp>, String> {
        match self.read_end(text.unwrap_or("never"))? {
            Some(end) if end.0.saturating_add_signed(self.behind) <= self.wall.0 => {
                Err(format!("{} is over; write a later end", text.unwrap_or_default()))
            }
            end => Ok(end),
        }
    }

    pub(super) fn end(self, end: Option<Timestamp>) -> Option<String> {
        end.map(|at| rfc3339(Timestamp(at.0.saturating_add_signed(self.behind))))
    }
}

/// Formats a wall clock time as RFC 3339, in whole seconds.
pub(super) fn rfc3339(time: Timestamp) -> String {
    let time =
        i64::try_from(time.0 / 1000).ok().and_then(|seconds| jiff::Timestamp::from_second(seconds).ok());
    time.unwrap_or(jiff::Timestamp::MAX).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_keeps_its_wall_clock_date_when_replicated_time_lags() {
        let (wall, day) = (Timestamp(1_800_000_000_000), 86_400_000);
        for behind in [0, 5 * day] {
            let clock = Clock::at(wall, Some(Timestamp(wall.0 - behind - if behind == 0 { 900 } else { 0 })));
            assert_eq!(clock.read_end("1d"), Ok(Some(Timestamp(wall.0 - behind + day))));
            for text in ["2027-03-31", "2027-03-31 00:00", "2027-03-31T02:00:00+02:00"] {
                assert_eq!(
                    clock.end(clock.read_end(text).expect(text)).as_deref(),
                    Some("2027-03-31T00:00:00Z")
                );
            }
            assert_eq!(clock.read_end("never"), Ok(None));
            assert!(clock.read_future_end(Some("2020-01-01")).is_err());
            for wrong in ["", "tomorrow", "31.03.2027", "2027-02-30", "30"] {
                assert!(clock.read_end(wrong).is_err(), "{wrong}");
            }
        }
    }
}
