//! Parses the topic filter that subscribes to a stream: `$stream/NAME[@START][;notify][/FILTER]`.

use alloc::format;
use alloc::string::String;

use quartet_packet::TopicFilter;

use crate::values::timestamp::Timestamp;

/// The prefix of a topic filter that subscribes to a stream.
pub const STREAM_PREFIX: &str = "$stream/";

/// Another spelling of `$stream/`, for client libraries that match incoming topics against their own filters. No topic would match
/// `$stream/NAME/a/#`, but such libraries reduce `$share/$stream:NAME/a/#` to `a/#`.
pub const SHARED_STREAM_PREFIX: &str = "$share/$stream:";

/// The accepted forms of a stream's start position, as text for users.
pub const STARTS: &str =
    "earliest, latest, position:N, last:N, a span such as 1h, or a time such as 2027-03-31T18:00:00Z";

/// The units of a relative start such as `1h`, each with its length in seconds.
const UNITS: [(&str, u64); 5] = [("s", 1), ("m", 60), ("min", 60), ("h", 3600), ("d", 86_400)];

/// The smallest accepted start time in microseconds (March 1973). A smaller number is probably a position or a time in another unit.
const EARLIEST_MICROSECONDS: u64 = 100_000_000_000_000;

/// Where in a stream a reader starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Start {
    /// Start with the next message that is published.
    #[default]
    Latest,
    /// Start with the oldest message that the stream still has.
    Earliest,
    /// Start at this position in the stream.
    Position(u64),
    /// Start with the first message at or after this time.
    Time(Timestamp),
    /// Start this many seconds in the past.
    Ago(u64),
    /// Start with the last N messages of each topic.
    Last(u32),
}

/// A subscription to a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamRequest<'a> {
    /// The name of the stream.
    pub name: &'a str,
    /// Where to start reading. `None` if the filter has no `@START`.
    pub start: Option<Start>,
    /// Whether the subscriber wants to be notified when it has read the stream's history and reached the live messages.
    pub notifies: bool,
    /// The topic filter that selects messages within the stream.
    pub filter: &'a str,
}

impl Start {
    /// Parses `earliest`, `latest`, `position:N`, `last:N`, a duration such as `1h`, or microseconds since 1970. `None` if invalid.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let number = |digits: &str| {
            digits.parse::<u64>().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()))
        };
        let ago = || {
            UNITS.iter().find_map(|(unit, seconds)| number(text.strip_suffix(*unit)?)?.checked_mul(*seconds))
        };
        Some(match text.split_once(':') {
            Some(("position", digits)) => Self::Position(number(digits).filter(|position| *position > 0)?),
            Some(("last", digits)) => Self::Last(number(digits)?.try_into().ok().filter(|count| *count > 0)?),
            _ if text == "earliest" || text == "0" => Self::Earliest,
            _ if text == "latest" => Self::Latest,
            _ if let Some(seconds) = ago() => Self::Ago(seconds),
            _ => Self::Time(Timestamp(
                number(text).filter(|time| *time >= EARLIEST_MICROSECONDS)?.div_ceil(1000),
            )),
        })
    }
}

impl core::fmt::Display for Start {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Latest => f.write_str("latest"),
            Self::Earliest => f.write_str("earliest"),
            Self::Position(position) => write!(f, "position:{position}"),
            Self::Time(time) => write!(f, "{}", time.0.saturating_mul(1000).max(EARLIEST_MICROSECONDS)),
            Self::Ago(seconds) => write!(f, "{seconds}s"),
            Self::Last(count) => write!(f, "last:{count}"),
        }
    }
}

impl<'a> StreamRequest<'a> {
    /// Parses a filter that begins with [`STREAM_PREFIX`], and uses `start` to parse its `@START` part. `None` if the filter is malformed.
    pub fn parse_with(text: &'a str, start: impl FnOnce(&str) -> Option<Start>) -> Option<Self> {
        let rest = text.strip_prefix(STREAM_PREFIX)?;
        let (head, filter) = rest.split_once('/').unwrap_or((rest, "#"));
        let (head, notifies) = head.strip_suffix(";notify").map_or((head, false), |head| (head, true));
        let (name, start) = match head.split_once('@') {
            Some((name, text)) => (name, Some(start(text)?)),
            None => (head, None),
        };
        let is_name = !name.is_empty() && !name.contains(['+', '#', ';']);
        (is_name && !filter.is_empty() && !filter.starts_with("$share/")).then_some(Self {
            name,
            start,
            notifies,
            filter,
        })
    }

    /// Parses a `$stream/` filter, and uses [`Start::parse`] for its `@START` part. `None` if the filter is malformed.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        Self::parse_with(text, Start::parse)
    }

    /// Formats the request as a `$stream/` filter. This is the inverse of [`parse`](Self::parse).
    #[must_use]
    pub fn text(&self) -> String {
        let start = self.start.map(|start| format!("@{start}")).unwrap_or_default();
        format!(
            "{STREAM_PREFIX}{}{start}{}/{}",
            self.name,
            if self.notifies { ";notify" } else { "" },
            self.filter
        )
    }

    /// Returns the filter under which a session stores this subscription: the request without `@START` and `;notify`.
    #[must_use]
    pub fn stored_filter(&self) -> Option<TopicFilter> {
        Self { start: None, notifies: false, ..*self }.text().as_str().try_into().ok()
    }
}

/// The filter with `$stream/` in place of [`SHARED_STREAM_PREFIX`]. `None` if it does not begin with that.
#[must_use]
pub fn respelt_stream_filter(filter: &str) -> Option<String> {
    filter.strip_prefix(SHARED_STREAM_PREFIX).map(|rest| format!("{STREAM_PREFIX}{rest}"))
}

/// Matches a topic against a stream reader's filter. Unlike in plain MQTT, a leading wildcard also matches a level that starts with `$`,
/// because in the reader's subscription the wildcard follows the stream's prefix. Live messages are matched in the same way.
#[must_use]
pub fn matches_in_stream(filter: &TopicFilter, topic: &str) -> bool {
    let mut levels = topic.split('/');
    for wanted in filter.levels() {
        match levels.next() {
            _ if wanted == "#" => return true,
            Some(level) if wanted == "+" || wanted == level => {}
            _ => return false,
        }
    }
    levels.next().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stream_filter_is_parsed_and_formatted_with_every_kind_of_start_position() {
        for (text, start) in [
            ("earliest", Start::Earliest),
            ("latest", Start::Latest),
            ("position:7", Start::Position(7)),
            ("last:3", Start::Last(3)),
            ("90m", Start::Ago(5400)),
            ("1800000000000001", Start::Time(Timestamp(1_800_000_000_001))),
        ] {
            let filter = format!("$stream/plant@{text};notify/a/+");
            let request = StreamRequest { name: "plant", start: Some(start), notifies: true, filter: "a/+" };
            assert_eq!(
                (StreamRequest::parse(&filter), StreamRequest::parse(&request.text())),
                (Some(request.clone()), Some(request))
            );
        }
        assert_eq!(StreamRequest::parse("$stream/plant").map(|request| request.filter), Some("#"));
    }

    #[test]
    fn ambiguous_start_positions_and_malformed_stream_filters_are_rejected() {
        for start in [
            "",
            "7",
            "1800000000",
            "position:0",
            "position:+1",
            "last:0",
            "last:",
            "-1h",
            "1y",
            "yesterday",
            "99999999999999999999d",
        ] {
            assert_eq!(Start::parse(start), None, "{start}");
        }
        for filter in [
            "$stream/",
            "$stream/+/a",
            "$stream/#",
            "$stream/@1h",
            "$stream/a;b",
            "$stream/a/",
            "$stream/a/$share/g/b",
        ] {
            assert_eq!(StreamRequest::parse(filter), None, "{filter}");
        }
    }
}
