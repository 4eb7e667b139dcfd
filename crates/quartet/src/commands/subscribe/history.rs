//! `quartet sub --stream`: builds the topic filters that replay a stream, and detects when the replay has reached `--until`.

use std::time::Duration;

use anyhow::bail;
use clap::Args;
use quartet_broker::{STARTS, Start, StreamRequest, is_notice};
use quartet_connection::read_start;
use quartet_packet::{Publish, PublishProperty, TopicFilter, Version};

use super::parse_filter;
use crate::commands::dialect::wrong_usage;

#[derive(Args, Debug)]
pub(super) struct HistoryFlags {
    /// Replay this stream, then continue with live messages; -t selects among its topics
    #[arg(long, value_name = "NAME", value_parser = parse_name, help_heading = "History")]
    stream: Option<String>,
    /// Begin at: 1h (ago), 2027-03-31T18:00:00Z, earliest, position:N, or last:N of each topic; by default now
    #[arg(long, value_name = "START", requires = "stream", value_parser = parse_start, help_heading = "History")]
    since: Option<Start>,
    /// End after: now, 30min (ago), a time that has passed, or position:N; MQTT 5.0 only
    #[arg(long, value_name = "END", requires = "since", value_parser = parse_end, help_heading = "History")]
    until: Option<End>,
}

/// The `--until` bound: a message is printed only if its user property `property` (time or stream position) is at most `last`.
#[derive(Clone, Copy, Debug)]
struct End {
    property: &'static str,
    last: u64,
}

/// What to do with a message received during a stream replay.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Print,
    Skip,
    /// Print this warning to standard error.
    Warn(String),
    End,
}

/// The progress of a stream replay over one or more topic filters.
pub(super) struct History {
    until: Option<End>,
    /// Number of filters that have not caught up with live messages yet. Each filter replays the stream independently.
    behind: usize,
    /// With several filters, a message past `--until` may be a live one of a filter that has caught up, so it does not end the replay.
    has_one_filter: bool,
}

impl HistoryFlags {
    /// Returns the filters to subscribe to and, with `--stream`, the state that tracks the replay.
    pub(super) fn plan(
        self,
        filters: Vec<TopicFilter>,
        version: Version,
    ) -> anyhow::Result<(Vec<TopicFilter>, Option<History>)> {
        let Some(name) = &self.stream else { return Ok((filters, None)) };
        if self.until.is_some() && !version.is_v5() {
            bail!(wrong_usage("--until needs the times of MQTT 5.0; leave out -V"));
        }
        let texts =
            if filters.is_empty() { vec!["#"] } else { filters.iter().map(TopicFilter::as_str).collect() };
        let request =
            |filter| StreamRequest { name, start: self.since, notifies: self.until.is_some(), filter };
        let filters: Vec<_> = texts
            .into_iter()
            .map(|text| parse_filter(&request(text).text()).map_err(wrong_usage))
            .collect::<Result<_, _>>()?;
        let history =
            History { until: self.until, behind: filters.len(), has_one_filter: filters.len() == 1 };
        Ok((filters, Some(history)))
    }
}

impl History {
    pub(super) fn step(&mut self, publish: &Publish) -> Step {
        match publish.topic.as_ref().filter(|topic| is_notice(topic)) {
            Some(topic) if topic.as_str().ends_with("/missed") => {
                let notice: serde_json::Value = serde_json::from_slice(&publish.payload).unwrap_or_default();
                Step::Warn(format!(
                    "the stream has deleted its messages before position {}",
                    notice["next_position"]
                ))
            }
            Some(_) => {
                self.behind = self.behind.saturating_sub(1);
                if self.behind == 0 && self.until.is_some() { Step::End } else { Step::Skip }
            }
            None if self.until.is_none_or(|end| !end.is_before(publish)) => Step::Print,
            None if self.has_one_filter => Step::End,
            None => Step::Skip,
        }
    }
}

impl End {
    /// Whether `publish` is past this bound. Uses the last property of that name, because the broker appends its own after the publisher's.
    fn is_before(self, publish: &Publish) -> bool {
        let values = publish.properties.iter().filter_map(|property| match property {
            PublishProperty::UserProperty(name, value) if name.as_str() == self.property => {
                value.as_str().parse::<u64>().ok()
            }
            _ => None,
        });
        values.last().is_some_and(|value| value > self.last)
    }
}

fn parse_name(text: &str) -> Result<String, String> {
    // A tenant's stream is named `TENANT:NAME`, so check each part separately.
    text.splitn(2, ':')
        .try_for_each(|part| quartet_link::check_name("stream", part))
        .map(|()| text.to_owned())
        .map_err(|why| why.to_string())
}

fn parse_start(text: &str) -> Result<Start, String> {
    read_start(text).ok_or_else(|| format!("write {STARTS}"))
}

fn parse_end(text: &str) -> Result<End, &'static str> {
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    let time = |time: Duration| End { property: "ts", last: time.as_micros().try_into().unwrap_or(u64::MAX) };
    match read_start(text) {
        None if text == "now" => Ok(time(Duration::MAX)),
        Some(Start::Position(last)) => Ok(End { property: "stream-position", last }),
        Some(Start::Ago(seconds)) => Ok(time(now.saturating_sub(Duration::from_secs(seconds)))),
        Some(Start::Time(at)) if Duration::from_millis(at.0) <= now => Ok(time(Duration::from_millis(at.0))),
        _ => Err(
            "write now, a span such as 30min, a time that has passed, or position:N; -W waits for a time to come",
        ),
    }
}

#[cfg(test)]
mod tests {
    use quartet_packet::{PublishProperties, QoS};

    use super::*;

    #[test]
    fn live_message_of_one_filter_does_not_cut_off_the_replay_of_another() {
        let flags = HistoryFlags {
            stream: Some("plant".into()),
            since: Some(Start::Position(1)),
            until: parse_end("position:5").ok(),
        };
        let filters = ["a", "b"].map(|filter| filter.try_into().expect("a filter"));
        let mut history = flags.plan(filters.into(), Version::V5).expect("valid flags").1.expect("a replay");
        let caught_up = ("$stream/plant/caught-up", "0");
        let steps = [caught_up, ("a", "9"), ("b", "4"), caught_up].map(|(topic, position)| {
            history.step(&Publish {
                dup: false,
                qos: QoS::AtMostOnce,
                retain: false,
                topic: topic.try_into().ok(),
                packet_id: None,
                message_expiry: None,
                topic_alias: None,
                subscription_identifiers: Vec::new(),
                properties: PublishProperties::default()
                    .with_user_properties(&[("stream-position", position)]),
                payload: Default::default(),
            })
        });
        assert_eq!(steps, [Step::Skip, Step::Skip, Step::Print, Step::End]);
    }
}
