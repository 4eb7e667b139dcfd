//! Tracks which messages a Sparkplug link receives and which it writes. It subscribes to all messages of its edge nodes, but writes only
//! those that match its filters.

use quartet_broker::{LinkEpoch, StreamRequest, Timestamp};
use quartet_packet::covers;
use quartet_packet::sparkplug::certificate_of;

use crate::{LinkDefinition, Record};

/// The history of a link's topic filters. Each message is checked against the filters that applied when it arrived.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    epochs: Vec<Epoch>,
    /// The filters of the stream that the link reads.
    stream: Option<Vec<String>>,
}

#[derive(Clone, Debug)]
struct Epoch {
    /// The first and last millisecond in which these filters applied. A message from the millisecond of a change belongs to both epochs.
    dates: [u64; 2],
    first_message: u64,
    decodes: bool,
    filters: Vec<String>,
    subscriptions: Vec<String>,
}

/// Whether one of `filters` matches `topic`. If `topic` has wildcards, the filter must match every topic that it stands for.
fn any_covers(filters: &[String], topic: &str) -> bool {
    filters.iter().any(|filter| covers(filter, topic) && (filter.starts_with('$') || !topic.starts_with('$')))
}

impl Scope {
    /// Builds the scope from the link's successive definitions. `stream` has the filters of the stream that the link reads, if any.
    #[must_use]
    pub fn new(epochs: &[LinkEpoch], stream: Option<Vec<String>>) -> Self {
        let epoch = |(nth, epoch): (usize, &LinkEpoch)| {
            let definition = LinkDefinition::from_json(&epoch.definition).unwrap_or_default();
            let plain = |text: &String| {
                StreamRequest::parse(text).map_or(text.as_str(), |request| request.filter).to_owned()
            };
            Epoch {
                dates: [
                    if nth == 0 { 0 } else { epoch.since.0 },
                    epochs.get(nth + 1).map_or(u64::MAX, |next| next.since.0),
                ],
                first_message: if stream.is_some() { 0 } else { epoch.first_message },
                decodes: definition.decode.is_some(),
                filters: definition.filters,
                subscriptions: epoch.subscriptions.iter().map(plain).collect(),
            }
        };
        Self { epochs: epochs.iter().enumerate().map(epoch).collect(), stream }
    }

    fn between(&self, from: u64, to: u64) -> impl Iterator<Item = &Epoch> {
        self.epochs.iter().filter(move |epoch| epoch.dates[0] <= to && from.min(to) <= epoch.dates[1])
    }

    /// Whether the link may get messages that it does not write.
    #[must_use]
    pub fn is_wider_than_filters(&self) -> bool {
        self.epochs
            .iter()
            .any(|epoch| epoch.decodes || self.stream.is_some() && epoch.subscriptions != epoch.filters)
    }

    /// Whether the link's configured filters matched this topic at the given time.
    pub(super) fn names(&self, topic: &str, Timestamp(at): Timestamp) -> bool {
        self.between(at, at).any(|epoch| any_covers(&epoch.filters, topic))
    }

    /// Whether the link has received this record only to decode others: it matches a subscription, but no configured filter.
    #[must_use]
    pub fn is_only_context(&self, record: &Record) -> bool {
        let (topic, at) = (record.message.topic.as_str(), record.delivery.time);
        !self.names(topic, at)
            && self.between(at.0, at.0).any(|epoch| any_covers(&epoch.subscriptions, topic))
    }

    /// Whether the link's subscriptions covered `topic`, which may have wildcards, for the whole time between `from` and `to`.
    pub(super) fn has_seen(&self, topic: &str, from: u64, to: u64) -> bool {
        self.stream.as_ref().is_none_or(|filters| any_covers(filters, topic))
            && self.between(from, to).all(|epoch| any_covers(&epoch.subscriptions, topic))
    }

    /// Whether the link was subscribed to the birth topic, or to its certificate's topic, for the whole time between `from` and `to`.
    pub(super) fn has_seen_births(&self, topic: &str, from: u64, to: u64) -> bool {
        self.has_seen(topic, from, to) || self.has_seen(&certificate_of(topic), from, to)
    }

    /// Whether a record is a retained message from before the subscription. Those come in the order of their topics.
    pub(super) fn is_replayed(&self, record: &Record) -> bool {
        let (at, number) = (record.delivery.time.0, record.delivery.handle.number());
        record.message.retain && self.between(at, at).any(|epoch| number < epoch.first_message)
    }
}
