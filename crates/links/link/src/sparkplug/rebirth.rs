//! Asks edge nodes for their births. All hosts get those, so the rate is bounded.

use std::collections::BTreeMap;

use quartet_broker::{Message, RelaySource, RelayStep, Timestamp, text_digest};
use quartet_packet::QoS;
use quartet_packet::sparkplug::SparkplugTopic;

use super::context::Doubt;
use crate::{Record, note, read_note};

/// The key of the note that has the last requests. So the bounds hold across restarts and failovers.
pub const NOTE: &str = "rebirths";

/// An edge node is asked once in so many milliseconds. Older data asks for nothing: the birth may be in the link's queue.
const INTERVAL: u64 = 30_000;

/// Most edge nodes that are asked in that time.
const MOST: usize = 300;

/// The NCMD for an edge node. `None` if these are no names of one.
#[must_use]
pub fn request(group: &str, node: &str, now: Timestamp) -> Option<Message> {
    let topic = SparkplugTopic { group, kind: "NCMD", node, device: None }.of_node("NCMD");
    SparkplugTopic::parse(&topic).filter(|_| !group.is_empty() && !node.is_empty())?;
    Some(Message {
        topic: topic.as_str().try_into().ok()?,
        qos: QoS::AtMostOnce,
        retain: false,
        message_expiry: None,
        properties: Default::default(),
        payload: quartet_sparkplug::rebirth_request(now.0),
        published_by: None,
        id: None,
    })
}

/// The step that asks the edge nodes whose data is in doubt. `noted` is the value of [`NOTE`].
#[must_use]
pub fn step(records: &[Record], noted: &[u8], now: Timestamp) -> Option<RelayStep> {
    let is_recent = |time: u64| now.0.abs_diff(time) < INTERVAL;
    let mut in_doubt = records
        .iter()
        .filter(|record| {
            let context = record.context.as_ref().filter(|context| context.is_written && !context.is_late);
            context.is_some_and(|context| context.doubt.is_some_and(Doubt::ends_with_rebirth))
                && is_recent(record.delivery.time.0)
        })
        .filter_map(|record| {
            SparkplugTopic::parse(record.message.topic.as_str()).filter(|topic| topic.is_data())
        })
        .peekable();
    in_doubt.peek()?;
    let (mut asked, mut messages) = (read_note::<BTreeMap<u64, u64>>(noted).unwrap_or_default(), Vec::new());
    asked.retain(|_, time| is_recent(*time));
    for topic in in_doubt {
        if asked.len() < MOST {
            asked.entry(text_digest(&topic.of_node("NCMD"))).or_insert_with(|| {
                messages.extend(request(topic.group, topic.node, now));
                now.0
            });
        }
    }
    (!messages.is_empty()).then(|| RelayStep { messages, ..RelaySource::Note(note(NOTE, &asked)).into() })
}
