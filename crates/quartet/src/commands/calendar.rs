//! Dates and times as text, in UTC as in the logs of the nodes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use jiff::civil::{DateTime, Time};
use jiff::tz::TimeZone;
use quartet_units::words;

/// Formats milliseconds since 1970 like `2026-12-18 14:02:05.123`.
pub(crate) fn date_and_time(milliseconds: u64) -> String {
    timestamp(milliseconds).strftime("%F %T%.3f").to_string()
}

/// Formats milliseconds since 1970 as a time of day, like `14:02:05.123`.
pub(crate) fn time_of_day(milliseconds: u64) -> String {
    timestamp(milliseconds).strftime("%T%.3f").to_string()
}

fn timestamp(milliseconds: u64) -> Timestamp {
    Timestamp::from_millisecond(milliseconds.try_into().unwrap_or(i64::MAX)).unwrap_or(Timestamp::MAX)
}

/// A duration in words, as `1 min 30 s`.
pub(crate) fn span(duration: Duration) -> String {
    words::span(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
}

/// Milliseconds since 1970 by the clock of this machine.
pub(crate) fn now() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

/// Reads `2026-12-18 14:02:05.123`, also with `T` and `Z`, and shorter forms down to `14:02`. A time without a date is the last such time
/// before `now`. Anything else is `None`.
pub(crate) fn parse(text: &str, now: u64) -> Option<u64> {
    let text = text.strip_suffix('Z').unwrap_or(text).trim();
    let now = TimeZone::UTC.to_datetime(timestamp(now));
    let time = match ["%H:%M", "%H:%M:%S%.f"].into_iter().find_map(|form| Time::strptime(form, text).ok()) {
        Some(time) if time > now.time() => now.date().yesterday().ok()?.to_datetime(time),
        Some(time) => now.date().to_datetime(time),
        // Not `str::parse`, which would pass over an offset from UTC.
        None => ["%F", "%F %H:%M", "%F %H:%M:%S%.f"]
            .into_iter()
            .find_map(|form| DateTime::strptime(form, text.replace('T', " ")).ok())?,
    };
    TimeZone::UTC.to_timestamp(time).ok()?.as_millisecond().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400_000;

    #[test]
    fn formatted_date_and_time_parses_back_to_the_same_value() {
        for (at, text) in [
            (0, "1970-01-01 00:00:00.000"),
            (951_782_400_000, "2000-02-29 00:00:00.000"),
            (1_797_602_525_123, "2026-12-18 14:02:05.123"),
            (4_107_542_399_999, "2100-02-28 23:59:59.999"),
            (4_107_542_400_000, "2100-03-01 00:00:00.000"),
        ] {
            assert_eq!(date_and_time(at), text);
            assert_eq!(parse(text, 0), Some(at));
        }
        for day in 0..60_000 {
            assert_eq!(parse(&date_and_time(day * DAY), 0), Some(day * DAY));
        }
    }

    #[test]
    fn time_without_a_date_means_its_most_recent_occurrence() {
        let now = 1_797_602_525_123;
        let read = |text| parse(text, now).map(date_and_time);
        assert_eq!(read("14:02").as_deref(), Some("2026-12-18 14:02:00.000"));
        assert_eq!(read("14:02:06").as_deref(), Some("2026-12-17 14:02:06.000"));
        assert_eq!(read("2026-12-18T14:02Z").as_deref(), Some("2026-12-18 14:02:00.000"));
        assert_eq!(read("2026-12-18T14:02:05.5").as_deref(), Some("2026-12-18 14:02:05.500"));
        assert_eq!(read("2026-12-18").as_deref(), Some("2026-12-18 00:00:00.000"));
        for wrong in [
            "",
            "14",
            "24:00",
            "2026-12-18T14:02+01:00",
            "2026-02-29",
            "2026-13-01",
            "noon",
            "14:02:05:06",
            "-1:00",
        ] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
