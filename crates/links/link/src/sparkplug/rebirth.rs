//! Asks Sparkplug edge nodes to resend their births. Every host application receives those births, so the requests are rate-limited.

use std::collections::{BTreeMap, BTreeSet};

use quartet_broker::{Message, RelaySource, RelayStep, Timestamp, text_digest};
use quartet_packet::QoS;
use quartet_packet::sparkplug::SparkplugTopic;

use super::context::Doubt;
use super::topics;
use crate::{Record, note, read_note};

/// The key of the link's replicated note that lists the recent rebirth requests, so that the rate limits hold across restarts and
/// failovers.
pub const NOTE: &str = "rebirths";

/// The minimum time in milliseconds between two rebirth requests to one edge node. Data older than this triggers no request, because the
/// birth may already be in the link's queue.
const INTERVAL: u64 = 30_000;

/// Maximum number of edge nodes that are asked for a rebirth per `INTERVAL`.
const MOST: usize = 300;

/// Maximum bytes for the list of edge nodes that wait for a rebirth request: about 100,000 names. Further nodes are asked when they next
/// send data.
const WAITING_BYTES: usize = 16 << 20;

/// Builds the NCMD that asks the edge node `[TENANT/]GROUP/NODE` for a rebirth. `None` if the name is invalid.
#[must_use]
pub fn request(edge_node: &str, now: Timestamp) -> Option<Message> {
    let mut levels = edge_node.rsplitn(3, '/');
    let (node, group, tenant) = (levels.next()?, levels.next()?, levels.next());
    let topic = SparkplugTopic { tenant, group, kind: "NCMD", node, device: None }.of_node("NCMD");
    SparkplugTopic::parse_with(&topic, |_| true).filter(|_| !group.is_empty() && !node.is_empty())?;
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

/// The edge nodes that still have to be asked for a rebirth. A node that reports by exception may send nothing more, so its request must
/// not be forgotten.
#[derive(Debug, Default)]
pub struct Rebirths {
    waiting: BTreeSet<String>,
    bytes: usize,
}

fn size(edge_node: &str) -> usize {
    128 + edge_node.len()
}

impl Rebirths {
    /// Whether no rebirth request is pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Queues a rebirth request if this record shows that a birth may be missing. An NBIRTH cancels its edge node's request.
    pub fn follow(&mut self, record: &Record, now: Timestamp) {
        let live = record.context.as_ref().filter(|context| !context.is_late);
        let Some((context, topic)) = live.zip(record.sparkplug()) else {
            return;
        };
        let is_in_doubt =
            topic.is_data() && context.is_written && context.doubt.is_some_and(Doubt::ends_with_rebirth);
        let name = || topics::edge_node(topic);
        if topic.kind == "NBIRTH" {
            self.bytes -= self.waiting.take(&name()).as_deref().map_or(0, size);
        } else if (is_in_doubt || context.follows_break)
            && now.0.abs_diff(record.delivery.time.0) < INTERVAL
            && self.bytes < WAITING_BYTES
            && self.waiting.insert(name())
        {
            self.bytes += size(&name());
        }
    }

    /// Returns the step that publishes as many pending rebirth requests as the rate limits allow. `noted` is the stored value of [`NOTE`].
    pub fn step(&mut self, noted: &[u8], now: Timestamp) -> Option<RelayStep> {
        let (mut asked, mut messages) =
            (read_note::<BTreeMap<u64, u64>>(noted).unwrap_or_default(), Vec::new());
        asked.retain(|_, time| now.0.abs_diff(*time) < INTERVAL);
        let due = self
            .waiting
            .extract_if(.., |name| !asked.contains_key(&text_digest(name)))
            .take(MOST.saturating_sub(asked.len()));
        for name in Vec::from_iter(due) {
            self.bytes -= size(&name);
            asked.insert(text_digest(&name), now.0);
            messages.extend(request(&name, now));
        }
        (!messages.is_empty()).then(|| RelayStep { messages, ..RelaySource::Note(note(NOTE, &asked)).into() })
    }
}
