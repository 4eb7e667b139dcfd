//! [`Timeline`]: the births, deaths and breaks of a link, by their positions.
//!
//! An event becomes a note of the link before its record goes on. The note stays until a later event and all records before that one are
//! acknowledged. So a record finds the same events, however often it is sent and by whichever runner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use quartet_broker::LinkNote;
use quartet_packet::sparkplug::SparkplugTopic;
use quartet_sparkplug::Birth;
use serde::{Deserialize, Serialize};

/// The keys of its notes begin with this.
pub(super) const PREFIX: &str = "birth/";

/// Most bytes of memory for the births of one link: some two million metrics. Their notes, which every node has, take less.
const MAX_BYTES: usize = 256 << 20;

/// The cost of an event beside its topic and its metrics.
const OVERHEAD: usize = 2048;

/// The events that the open records of a link may need.
#[derive(Debug, Default)]
pub(super) struct Timeline {
    /// By topic and position.
    events: BTreeMap<String, BTreeMap<u64, Event>>,
    /// Those whose predecessors are not forgotten yet.
    recent: BTreeSet<(u64, String)>,
    bytes: usize,
    changes: Vec<LinkNote>,
}

/// Its note is a line of JSON, and then the birth.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Event {
    /// The topic of the birth that it is or ends. The breaks of an edge node have one of their own.
    pub(super) topic: String,
    pub(super) position: u64,
    pub(super) time: u64,
    #[serde(rename = "origin")]
    pub(super) kind: EventKind,
    /// Its place in the order of publishing: a certificate with a higher message number is newer. 0 in the notes of 0.5.0.
    #[serde(default)]
    pub(super) number: u64,
    /// The `bdSeq` of an NBIRTH.
    #[serde(default)]
    pub(super) session: Option<u64>,
    /// That of the session before, whose will may still come. An edge node that restarts may count from 0 again.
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
    /// A birth that cannot be used. It only ends the birth before it.
    Unusable,
    Death,
    /// Messages of the edge node are missing, and a birth may be among them.
    Break,
}

impl Event {
    /// Whether this event of an edge node ends that of one of its devices.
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

    /// A DBIRTH behind a break makes two events at one position.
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

    /// New topics leave an eighth, so that the known ones can be born again.
    pub(super) fn takes_new_topics(&self) -> bool {
        self.bytes <= MAX_BYTES / 8 * 7
    }

    /// Adds an event, unless its record has come before. One that `matters` to known births always has room.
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

    /// Forgets the events that no record from `first_open` on needs. Returns the changes of the notes.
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
