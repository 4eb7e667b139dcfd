//! [`Timeline`]: the births, deaths and breaks of a link, by their positions.
//!
//! An event is committed to the link's replicated notes before its record is delivered. It stays there until a later event, and all records
//! before that one, are acknowledged. So a redelivered record is decoded with the same births on any node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use quartet_broker::LinkNote;
use quartet_packet::sparkplug::SparkplugTopic;
use quartet_sparkplug::Birth;
use serde::{Deserialize, Serialize};

/// The key prefix of the link's notes that store the timeline's events.
pub(super) const PREFIX: &str = "birth/";

/// Maximum bytes of memory for the births of one link: about two million metrics. Their replicated form, which every node holds, is
/// smaller.
const MAX_BYTES: usize = 256 << 20;

/// The memory in bytes that an event is charged in addition to its topic and its metrics.
const OVERHEAD: usize = 2048;

/// The Sparkplug births, deaths and gaps in `seq` that a link may still need to decode its unacknowledged records.
#[derive(Debug, Default)]
pub(super) struct Timeline {
    /// The events, by birth topic and then by the position of their record.
    events: BTreeMap<String, BTreeMap<u64, Event>>,
    /// The position and topic of each event whose outdated predecessors are not removed yet.
    recent: BTreeSet<(u64, String)>,
    bytes: usize,
    changes: Vec<LinkNote>,
}

/// A birth, a death or a gap in `seq`. It is stored as a line of JSON, followed by the encoded birth.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Event {
    /// The topic of the birth that this event is or ends. Gaps in `seq` use a pseudo-topic of the edge node, with the kind `BREAK`.
    pub(super) topic: String,
    pub(super) position: u64,
    pub(super) time: u64,
    #[serde(rename = "origin")]
    pub(super) kind: EventKind,
    /// The message number that orders this event: a certificate with a higher number is newer. 0 in events stored by 0.5.0.
    #[serde(default)]
    pub(super) number: u64,
    /// The `bdSeq` of an NBIRTH.
    #[serde(default)]
    pub(super) session: Option<u64>,
    /// The `bdSeq` of the previous session, whose will may still arrive. It need not be lower: an edge node that restarts may count from 0
    /// again.
    #[serde(default)]
    pub(super) former_session: Option<u64>,
    #[serde(skip)]
    pub(super) birth: Arc<Birth>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum EventKind {
    Birth,
    /// A birth that was retained, as a certificate or by its edge node. The link has not seen what followed it.
    Certificate,
    /// A birth that is unreadable or too large to keep. It only ends the birth before it.
    Unusable,
    Death,
    /// Messages of the edge node are missing, and a birth may be among them.
    Break,
}

impl Event {
    /// Whether this event of an edge node supersedes `device`, an event of one of the node's devices.
    pub(super) fn ends(&self, device: &Self) -> bool {
        if self.kind == EventKind::Death || self.number == 0 || device.number == 0 {
            self.kind != EventKind::Certificate && self.position > device.position
        } else {
            self.number > device.number
        }
    }

    fn size(&self) -> usize {
        OVERHEAD + 3 * self.topic.len() + self.birth.size()
    }

    /// Builds the note that stores this event. A `Break` has a key suffix, because a DBIRTH after a gap in `seq` makes two events at one
    /// position.
    fn note(&self, value: Bytes) -> LinkNote {
        LinkNote {
            key: format!(
                "{PREFIX}{}{}",
                self.position,
                if self.kind == EventKind::Break { "/break" } else { "" }
            ),
            value,
        }
    }
}

impl Timeline {
    pub(super) fn new(notes: Vec<LinkNote>) -> Self {
        let read = |LinkNote { value, .. }| {
            let end = value.iter().position(|byte| *byte == b'\n')?;
            let birth = Birth::read(&value.slice(end + 1..)).unwrap_or_default().into();
            Some(Event { birth, ..serde_json::from_slice(&value[..end]).ok()? })
        };
        let mut timeline = Self::default();
        notes.into_iter().filter_map(read).for_each(|event| timeline.insert(event));
        timeline
    }

    /// The last event of a topic up to this position.
    pub(super) fn latest(&self, topic: &str, position: u64) -> Option<&Event> {
        self.events.get(topic)?.range(..=position).next_back().map(|(_, event)| event)
    }

    /// Whether there is memory for a birth on a new topic. An eighth of `MAX_BYTES` is reserved for rebirths on known topics.
    pub(super) fn takes_new_topics(&self) -> bool {
        self.bytes <= MAX_BYTES / 8 * 7
    }

    /// Adds an event, unless its record is a redelivery. When memory is short, an event on a new topic is dropped, unless it `matters`,
    /// that is, affects known births.
    pub(super) fn add(&mut self, mut event: Event, matters: bool) {
        let earlier = self.latest(&event.topic, event.position);
        if earlier.map_or(!matters && !self.takes_new_topics(), |earlier| earlier.position == event.position)
        {
            return;
        }
        if event.birth.size() > MAX_BYTES.saturating_sub(self.bytes) {
            (event.kind, event.birth) = (EventKind::Unusable, Arc::default());
        }
        let value =
            [&serde_json::to_vec(&event).unwrap_or_default()[..], b"\n", &event.birth.to_bytes()].concat();
        self.changes.push(event.note(value.into()));
        self.insert(event);
    }

    fn insert(&mut self, event: Event) {
        self.bytes += event.size();
        self.recent.insert((event.position, event.topic.clone()));
        self.events.entry(event.topic.clone()).or_default().insert(event.position, event);
    }

    /// Removes the events that no record from position `first_open` on needs. Returns the notes to write or delete.
    pub(super) fn take_changes(&mut self, first_open: u64) -> Vec<LinkNote> {
        let open = self.recent.split_off(&(first_open, String::new()));
        for (position, topic) in std::mem::replace(&mut self.recent, open) {
            for (topic, position) in self.outdated_by(&topic, position) {
                let Some(events) = self.events.get_mut(&topic) else { continue };
                if let Some(event) = events.remove(&position) {
                    self.bytes -= event.size();
                    self.changes.push(event.note(Bytes::new()));
                }
                if events.is_empty() {
                    self.events.remove(&topic);
                }
            }
        }
        std::mem::take(&mut self.changes)
    }

    fn outdated_by(&self, topic: &str, position: u64) -> Vec<(String, u64)> {
        let Some((own, event)) = self.events.get(topic).zip(self.latest(topic, position)) else {
            return Vec::new();
        };
        let node = SparkplugTopic::parse_with(topic, |_| true).filter(|topic| topic.device.is_none());
        let devices = node.map(|node| SparkplugTopic { device: Some(""), ..node }.birth());
        let of_devices = devices
            .iter()
            .flat_map(|prefix| {
                self.events.range(prefix.clone()..).take_while(move |(topic, _)| topic.starts_with(prefix))
            })
            .flat_map(|(_, events)| events.range(..position))
            .filter(|(_, device)| event.ends(device));
        own.range(..position)
            .chain(of_devices)
            .map(|(position, event)| (event.topic.clone(), *position))
            .collect()
    }
}
