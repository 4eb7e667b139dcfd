//! Dates and times as text, in UTC as in the logs of the nodes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use jiff::civil::{self, Date};
use quartet_units::words;

/// Milliseconds of a day.
const DAY: u64 = 86_400_000;

/// Formats milliseconds since 1970 like `2026-12-18 14:02:05.123`.
pub(crate) fn date_and_time(milliseconds: u64) -> String {
    let time = i64::try_from(milliseconds).ok().and_then(|time| Timestamp::from_millisecond(time).ok());
    time.unwrap_or(Timestamp::MAX).strftime("%F %T%.3f").to_string()
}

/// Formats milliseconds since 1970 as a time of day, like `14:02:05.123`.
pub(crate) fn time_of_day(milliseconds: u64) -> String {
    let (seconds, milliseconds) = (milliseconds / 1000, milliseconds % 1000);
    let (hours, minutes, seconds) = (seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
    format!("{hours:02}:{minutes:02}:{seconds:02}.{milliseconds:03}")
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
    let Some((date, time)) = text.split_once(['T', ' ']) else {
        let Some(time) = parse_time(text) else { return parse_date(text) };
        let today = now - now % DAY + time;
        return Some(if today > now { today.saturating_sub(DAY) } else { today });
    };
    parse_date(date)?.checked_add(parse_time(time)?)
}

fn parse_date(text: &str) -> Option<u64> {
    let mut parts = text.splitn(3, '-');
    let date =
        Date::new(parts.next()?.parse().ok()?, parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    u64::try_from(date.ok()?.duration_since(civil::date(1970, 1, 1)).as_millis()).ok()
}

fn parse_time(text: &str) -> Option<u64> {
    let mut parts = text.split(':');
    let number = |part: &str, below: u64| part.parse::<u64>().ok().filter(|number| *number < below);
    let (hours, minutes) = (number(parts.next()?, 24)?, number(parts.next()?, 60)?);
    let (seconds, fraction) = match parts.next() {
        Some(seconds) => seconds.split_once('.').unwrap_or((seconds, "0")),
        None => ("0", "0"),
    };
    let is_time = parts.next().is_none() && (1..=3).contains(&fraction.len());
    let milliseconds = number(&format!("{fraction:0<3}"), 1000).filter(|_| is_time)?;
    Some(((hours * 60 + minutes) * 60 + number(seconds, 60)?) * 1000 + milliseconds)
}

#[cfg(test)]
mod tests {
    use super::*;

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
        for wrong in
            ["", "14", "24:00", "14:02:05.1234", "2026-02-29", "2026-13-01", "noon", "14:02:05:06", "-1:00"]
        {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
