//! Parses the special topic filters, topics and User Properties with which clients use streams, work queues and delayed messages.

use quartet_broker::{
    Delay, QUEUE_PREFIX, STREAM_PREFIX, Start, StreamRequest, Timestamp, respelt_stream_filter,
};
use quartet_packet::{ReasonCode, Topic, TopicFilter, UserProperties, Utf8String};

use crate::Connection;

/// A normalized subscription request. `filter` is in the form that the broker expects. For a stream or work queue, `topics` is the ordinary
/// topic filter inside it.
pub(crate) struct Wish {
    pub(crate) filter: TopicFilter,
    topics: Option<TopicFilter>,
}

impl Wish {
    pub(crate) fn topics(&self) -> &TopicFilter {
        self.topics.as_ref().unwrap_or(&self.filter)
    }
}

impl Connection {
    /// Normalizes a filter of a SUBSCRIBE, merging in stream options from the packet's User Properties. Returns a reason code if the
    /// request is invalid.
    pub(crate) fn wish(&self, filter: TopicFilter, properties: &UserProperties) -> Result<Wish, ReasonCode> {
        let invalid = ReasonCode::TopicFilterInvalid;
        let property =
            |name: &str| properties.iter().find(|(other, _)| other.as_str() == name).map(|(_, value)| value);
        let (respelled, named) = (respelt_stream_filter(filter.as_str()), property("stream-name"));
        let text = respelled.as_deref().unwrap_or(filter.as_str());
        if let Some(rest) = text.strip_prefix(QUEUE_PREFIX) {
            // Use the topic filter after the queue's name, or else `#`. Only the broker knows the queue's real filter, and it rejects a
            // subscription that names a different one.
            let topics =
                rest.split_once('/').map_or("#", |(_, topics)| topics).try_into().map_err(|_| invalid)?;
            return Ok(Wish { topics: Some(topics), filter });
        }
        let mut request = match &named {
            _ if text.starts_with(STREAM_PREFIX) => {
                StreamRequest::parse_with(text, read_start).ok_or(invalid)?
            }
            Some(name) if name.as_str().contains(['/', '@', ';']) => return Err(invalid),
            Some(name) => StreamRequest { name: name.as_str(), start: None, notifies: false, filter: text },
            None => return Ok(Wish { filter, topics: None }),
        };
        let offset =
            property("stream-offset").map(|text| read_start(text.as_str()).ok_or(invalid)).transpose()?;
        request.start = request.start.or(offset);
        request.notifies |= property("stream-notify").is_some_and(|value| value.as_str() == "true");
        let read = |text: &str| TopicFilter::try_from(text).map_err(|_| invalid);
        Ok(Wish { filter: read(&request.text())?, topics: Some(read(request.filter)?) })
    }

    /// Converts a filter of an UNSUBSCRIBE to the form in which the broker has stored the subscription.
    pub(crate) fn unwished(&self, filter: &Utf8String) -> Utf8String {
        let respelled = respelt_stream_filter(filter.as_str());
        let text: Utf8String =
            respelled.and_then(|text| text.try_into().ok()).unwrap_or_else(|| filter.clone());
        let stored = TopicFilter::from_utf8(text.clone())
            .ok()
            .and_then(|filter| self.filter_with_tenant_prefix(filter).ok());
        stored.map_or(text, |stored| stored.as_utf8().clone())
    }

    /// Returns the topic on which a message to `$delayed/…` is eventually published. `None` if the message is not delayed.
    pub(crate) fn delayed_topic(&self, topic: &Topic) -> Option<Topic> {
        if !topic.is_dollar() {
            return None;
        }
        Some(Delay::of(topic)?.topic)
    }
}

/// Parses where a subscriber starts reading a stream: any form that `Start::parse` accepts, or an RFC 3339 timestamp.
#[must_use]
pub fn read_start(text: &str) -> Option<Start> {
    let time = || u64::try_from(text.parse::<jiff::Timestamp>().ok()?.as_millisecond()).ok();
    Start::parse(text).or_else(|| time().map(|time| Start::Time(Timestamp(time))))
}
