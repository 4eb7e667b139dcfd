//! Parses and formats sizes, durations and counts, such as `256 KiB`, `10s` and `153,688`, for the configuration and all commands.
//!
//! A size without a unit is in bytes. A span of time needs its unit, since a bare `10` means seconds in one program and milliseconds in
//! another. Only whole numbers are read: `1.5 MiB` is `1536 KiB`.

pub mod words;

use std::fmt;
use std::time::Duration;

/// A number of bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ByteSize(pub u64);

impl ByteSize {
    /// A size of `count` KiB.
    pub const fn kib(count: u64) -> Self {
        Self(count << 10)
    }

    /// A size of `count` MiB.
    pub const fn mib(count: u64) -> Self {
        Self(count << 20)
    }
}

/// A span of time in whole milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span(pub Duration);

impl Span {
    /// A span of `count` milliseconds.
    pub const fn milliseconds(count: u64) -> Self {
        Self(Duration::from_millis(count))
    }

    /// A span of `count` seconds.
    pub const fn seconds(count: u64) -> Self {
        Self(Duration::from_secs(count))
    }
}

const SIZES: [(&str, u64); 9] = [
    ("TiB", 1 << 40),
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("KiB", 1 << 10),
    ("TB", 1_000_000_000_000),
    ("GB", 1_000_000_000),
    ("MB", 1_000_000),
    ("KB", 1_000),
    ("B", 1),
];

/// The units of time: the accepted names of each, and its length in milliseconds. Formatting uses the first name.
const SPANS: [(&[&str], u64); 5] = [
    (&["d", "day", "days"], 86_400_000),
    (&["h", "hour", "hours"], 3_600_000),
    (&["min", "m", "minute", "minutes"], 60_000),
    (&["s", "sec", "second", "seconds"], 1_000),
    (&["ms", "millisecond", "milliseconds"], 1),
];

/// Units that are only read, since a span in days is clearer. A year is 365 days.
const LONG_SPANS: [(&[&str], u64); 2] =
    [(&["w", "week", "weeks"], 7 * 86_400_000), (&["y", "year", "years"], 365 * 86_400_000)];

/// Reads a size. The error says what is wrong.
pub fn parse_size(text: &str) -> Result<ByteSize, String> {
    let (count, unit) = split(text)?;
    let factor = match unit {
        "" => 1,
        unit => SIZES
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(unit))
            .map(|(_, factor)| *factor)
            .ok_or_else(|| format!("unknown unit {unit:?}"))?,
    };
    count.checked_mul(factor).map(ByteSize).ok_or_else(|| "the size does not fit 64 bits".to_owned())
}

/// Reads a span of time. The error says what is wrong.
pub fn parse_span(text: &str) -> Result<Span, String> {
    let (count, unit) = split(text)?;
    if unit.is_empty() {
        return Err("the unit is missing".to_owned());
    }
    let (_, factor) = SPANS
        .iter()
        .chain(&LONG_SPANS)
        .find(|(names, _)| names.contains(&unit))
        .ok_or_else(|| format!("unknown unit {unit:?}"))?;
    count
        .checked_mul(*factor)
        .map(|milliseconds| Span(Duration::from_millis(milliseconds)))
        .ok_or_else(|| "the span does not fit 64 bits of milliseconds".to_owned())
}

/// Parses the duration in a command-line flag. The error message says what is wrong and shows the expected syntax.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let remedy = "write a whole number and ms, s, min, h or d, as in 10s";
    parse_span(text).map(|span| span.0).map_err(|wrong| format!("{wrong}; {remedy}"))
}

/// Parses a command-line flag into whole seconds, the unit of MQTT's intervals. A bare number means seconds here: `90`, `90s`, `2min`.
pub fn parse_seconds<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    let span = text.parse().map(Duration::from_secs).or_else(|_| parse_duration(text))?;
    if span.subsec_nanos() != 0 {
        return Err("only whole seconds are possible here".to_owned());
    }
    T::try_from(span.as_secs()).map_err(|_| "this time is too long".to_owned())
}

/// A number with thousands separators: `153,688`.
pub fn grouped(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1000),
    }
}

/// Splits a text such as `256 KiB` into its number and its unit. `_` may group digits, as in TOML.
fn split(text: &str) -> Result<(u64, &str), String> {
    let text = text.trim();
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '_').unwrap_or(text.len());
    let digits: String = text[..end].chars().filter(char::is_ascii_digit).collect();
    if digits.is_empty() {
        return Err("it does not begin with a whole number".to_owned());
    }
    let unit = text[end..].trim_start();
    if unit.starts_with(['.', ',']) {
        return Err("only whole numbers are read: write it in a smaller unit".to_owned());
    }
    let count = digits.parse().map_err(|_| "the number does not fit 64 bits".to_owned())?;
    Ok((count, unit))
}

impl fmt::Display for ByteSize {
    /// Formats the size in the largest binary unit that divides it exactly, so that it parses back unchanged: `256 KiB`, `1000 B`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, factor) = SIZES
            .iter()
            .filter(|(name, _)| name.ends_with("iB"))
            .find(|(_, factor)| self.0 != 0 && self.0.is_multiple_of(*factor))
            .unwrap_or(&("B", 1));
        write!(f, "{} {name}", self.0 / factor)
    }
}

impl fmt::Display for Span {
    /// Formats the span in the largest unit that divides it exactly, so that it parses back unchanged: `10 s`, `250 ms`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let milliseconds = u64::try_from(self.0.as_millis()).unwrap_or(u64::MAX);
        let (names, factor) = SPANS
            .iter()
            .find(|(_, factor)| milliseconds != 0 && milliseconds.is_multiple_of(*factor))
            .unwrap_or(&(&["s"], 1_000));
        write!(f, "{} {}", milliseconds / factor, names[0])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes() {
        for (text, bytes) in [
            ("0", 0),
            ("1024", 1024),
            ("1_000 B", 1000),
            ("256 KiB", 256 << 10),
            ("256kib", 256 << 10),
            ("  4MiB ", 4 << 20),
            ("1 GB", 1_000_000_000),
            ("2TiB", 2 << 40),
        ] {
            assert_eq!(parse_size(text), Ok(ByteSize(bytes)), "{text}");
        }
    }

    #[test]
    fn invalid_size_is_rejected_with_the_reason() {
        for (text, wrong) in [
            ("", "it does not begin with a whole number"),
            ("many", "it does not begin with a whole number"),
            ("-1", "it does not begin with a whole number"),
            ("1.5 MiB", "only whole numbers are read: write it in a smaller unit"),
            ("3 KX", "unknown unit \"KX\""),
            ("99999999999999999999", "the number does not fit 64 bits"),
            ("18446744073709551615 KiB", "the size does not fit 64 bits"),
        ] {
            assert_eq!(parse_size(text), Err(wrong.to_owned()), "{text}");
        }
    }

    #[test]
    fn spans() {
        for (text, milliseconds) in [
            ("250ms", 250),
            ("10 s", 10_000),
            ("10s", 10_000),
            ("2 min", 120_000),
            ("1h", 3_600_000),
            ("0s", 0),
            ("2w", 14 * 86_400_000),
            ("1y", 365 * 86_400_000),
        ] {
            assert_eq!(parse_span(text), Ok(Span::milliseconds(milliseconds)), "{text}");
        }
    }

    #[test]
    fn invalid_time_span_is_rejected_with_the_reason() {
        for (text, wrong) in [
            ("10", "the unit is missing"),
            ("10 parsecs", "unknown unit \"parsecs\""),
            ("0.5s", "only whole numbers are read: write it in a smaller unit"),
            ("400000000000000 d", "the span does not fit 64 bits of milliseconds"),
        ] {
            assert_eq!(parse_span(text), Err(wrong.to_owned()), "{text}");
        }
    }

    #[test]
    fn duration_needs_a_whole_number_and_a_unit() {
        assert_eq!(parse_duration("10m"), Ok(Duration::from_secs(600)));
        assert_eq!(parse_duration("1500ms"), Ok(Duration::from_millis(1500)));
        assert_eq!(parse_duration("2h"), Ok(Duration::from_secs(7200)));
        for wrong in ["", "60", "s", "1.5s", "-1s", "99999999999999999999h", "9999999999999999h"] {
            assert!(parse_duration(wrong).is_err_and(|why| why.ends_with("as in 10s")), "{wrong}");
        }
    }

    #[test]
    fn parse_seconds_accepts_whole_seconds_with_or_without_unit() {
        for (text, seconds) in [("0", 0), ("+90", 90), ("65535", 65_535), ("2000ms", 2), ("2 min", 120)] {
            assert_eq!(parse_seconds::<u16>(text), Ok(seconds), "{text}");
        }
        for wrong in ["", "-1", "0.5", "1500ms", "65536", "1d"] {
            assert!(parse_seconds::<u16>(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn thousands_are_grouped() {
        assert_eq!([0, 999, 1000, 1_234_567].map(grouped), ["0", "999", "1,000", "1,234,567"]);
    }

    #[test]
    fn formatted_sizes_and_spans_parse_back_unchanged() {
        for bytes in [0, 1, 1000, 1024, 1536, 256 << 10, 64 << 20, u64::MAX] {
            let printed = ByteSize(bytes).to_string();
            assert_eq!(parse_size(&printed), Ok(ByteSize(bytes)), "{printed}");
        }
        for milliseconds in [0, 1, 250, 1000, 1500, 60_000, 86_400_000] {
            let printed = Span::milliseconds(milliseconds).to_string();
            assert_eq!(parse_span(&printed), Ok(Span::milliseconds(milliseconds)), "{printed}");
        }
        assert_eq!(ByteSize(256 << 10).to_string(), "256 KiB");
        assert_eq!(Span::seconds(90).to_string(), "90 s");
    }
}
