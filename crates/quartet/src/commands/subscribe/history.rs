//! `quartet sub --stream`: its filters, and where its reading ends.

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

/// The last value of a message's property that is printed.
#[derive(Clone, Copy, Debug)]
struct End {
    property: &'static str,
    last: u64,
}

/// What a message means for the reading.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Print,
    Skip,
    /// Say this on standard error.
    Warn(String),
    End,
}

/// A reading of some filters.
pub(super) struct History {
    until: Option<End>,
    /// Filters that have not caught up. Each goes through the past on its own.
    behind: usize,
}

impl HistoryFlags {
    /// The filters to subscribe to, and the reading if there is one.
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
        let history = History { until: self.until, behind: filters.len() };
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
            None if self.behind == 1 => Step::End,
            None => Step::Skip,
        }
    }
}

impl End {
    /// The broker's property comes behind any of the publisher's.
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
    // That of a tenant is `TENANT:NAME`.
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
