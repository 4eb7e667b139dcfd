//! [`Births`]: which birth is in force at each position of a link.
//!
//! A birth becomes a note of the link before its record goes on. The note stays until a later birth and all records before that one are
//! acknowledged. So a record finds the same birth, however often it is sent and by whichever runner.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quartet_broker::{LinkNote, Spans};
use quartet_packet::sparkplug::{CERTIFICATES, SparkplugTopic};
use quartet_sparkplug::Birth;
use serde::{Deserialize, Serialize};

use crate::Record;

/// Most bytes of memory for the births of one link: some two million metrics. Their notes, which every node has, take less.
const MAXIMUM_BYTES: usize = 256 << 20;
/// The cost of a birth beside its topic and its metrics.
const OVERHEAD: usize = 2048;

/// The births that the open records of a link may need.
#[derive(Debug, Default)]
pub struct Births {
    /// By topic and position.
    known: BTreeMap<(String, u64), Known>,
    /// The topics of those whose predecessors are not forgotten yet, by position.
    recent: BTreeMap<u64, String>,
    bytes: usize,
    changes: Vec<LinkNote>,
}

#[derive(Debug)]
struct Known {
    head: Head,
    birth: Arc<Birth>,
}

/// The first line of a note. The birth follows it.
#[derive(Debug, Serialize, Deserialize)]
struct Head {
    topic: String,
    position: u64,
    time: u64,
    origin: Origin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Origin {
    Birth,
    /// Certificates come in any order, so that of a node does not end those of its devices.
    Certificate,
    /// A birth that cannot be used. It only ends the birth before it.
    Unusable,
}

impl Births {
    /// The keys of its notes begin with this.
    pub const PREFIX: &str = "birth/";

    /// Continues from the notes of earlier runners.
    #[must_use]
    pub fn new(notes: Vec<LinkNote>) -> Self {
        let read = |LinkNote { value, .. }| {
            let end = value.iter().position(|byte| *byte == b'\n')?;
            Some(Known {
                head: serde_json::from_slice(&value[..end]).ok()?,
                birth: Birth::read(&value.slice(end + 1..)).unwrap_or_default().into(),
            })
        };
        let mut births = Self::default();
        notes.into_iter().filter_map(read).for_each(|known| births.insert(known));
        births
    }

    /// Gives a record its birth, and learns from it if it is one. `missed` is asked with the topic of a birth.
    pub fn explain(&mut self, record: &mut Record, missed: impl FnOnce(&str) -> Spans) {
        if let Some(own) = super::take_birth(record) {
            record.birth = Some(Ok(own.into()));
            return;
        }
        let text = record.message.topic.as_str();
        let original = text.strip_prefix(CERTIFICATES);
        let Some(topic) = SparkplugTopic::parse(original.unwrap_or(text)) else { return };
        match original {
            None if topic.is_birth() => self.learn(topic, record, Origin::Birth),
            Some(_) if topic.is_birth() && self.latest(topic, u64::MAX).is_none() => {
                self.learn(topic, record, Origin::Certificate)
            }
            _ => {}
        }
        record.birth = Some(self.in_force(topic, record.position()).and_then(|Known { head, birth }| {
            match missed(&head.topic).any_between(head.time, record.delivery.time.0) {
                true => Err("a full queue or disk has dropped the last"),
                false => Ok(Arc::clone(birth)),
            }
        }));
    }

    /// Forgets the births that no record from `first_open` on needs. Returns the notes that the log must have before records go on.
    pub fn take_changes(&mut self, first_open: u64) -> Vec<LinkNote> {
        let open = self.recent.split_off(&first_open);
        for (position, topic) in std::mem::replace(&mut self.recent, open) {
            let is_certificate = self
                .known
                .get(&(topic.clone(), position))
                .is_none_or(|known| known.head.origin == Origin::Certificate);
            if let Some(node) =
                SparkplugTopic::parse(&topic).filter(|topic| topic.device.is_none() && !is_certificate)
            {
                let devices = SparkplugTopic { device: Some(""), ..node }.birth();
                self.forget(&devices, |other| other.starts_with(&devices), position);
            }
            self.forget(&topic, |other| other == topic, position);
        }
        std::mem::take(&mut self.changes)
    }

    fn in_force(&self, topic: SparkplugTopic<'_>, position: u64) -> Result<&Known, &'static str> {
        let of_node = self
            .latest(SparkplugTopic { device: None, ..topic }, position)
            .filter(|known| known.head.origin != Origin::Certificate);
        match self
            .latest(topic, position)
            .filter(|own| of_node.is_none_or(|node| node.head.position <= own.head.position))
        {
            Some(known) if known.head.origin == Origin::Unusable => {
                Err("the link could not read, or had no room for, the last")
            }
            None if self.bytes > MAXIMUM_BYTES / 8 * 7 => Err("the link has not got, or had no room for,"),
            found => found.ok_or("the link has not got"),
        }
    }

    fn latest(&self, topic: SparkplugTopic<'_>, position: u64) -> Option<&Known> {
        let key = (topic.birth(), position);
        self.known
            .range(..=&key)
            .next_back()
            .map(|(_, known)| known)
            .filter(|known| known.head.topic == key.0)
    }

    fn learn(&mut self, topic: SparkplugTopic<'_>, record: &Record, origin: Origin) {
        let (position, earlier) = (record.position(), self.latest(topic, record.position()));
        // New topics leave an eighth, so that the known ones can be born again.
        let room = if earlier.is_some() { MAXIMUM_BYTES } else { MAXIMUM_BYTES / 8 * 7 };
        if earlier.map_or(self.bytes > room, |known| known.head.position == position) {
            return;
        }
        let birth =
            Birth::read(&record.message.payload).ok().filter(|birth| self.bytes + birth.size() <= room);
        let head = Head {
            topic: topic.birth(),
            position,
            time: record.delivery.time.0,
            origin: if birth.is_some() { origin } else { Origin::Unusable },
        };
        let birth = birth.unwrap_or_default();
        self.changes.push(note(
            position,
            [&serde_json::to_vec(&head).unwrap_or_default()[..], b"\n", &birth.to_bytes()].concat().into(),
        ));
        self.insert(Known { head, birth: birth.into() });
    }

    fn insert(&mut self, known: Known) {
        self.bytes += known.size();
        self.recent.insert(known.head.position, known.head.topic.clone());
        self.known.insert((known.head.topic.clone(), known.head.position), known);
    }

    /// Forgets the births before a position, in a run of topics that begins with `first`.
    fn forget(&mut self, first: &str, is_in_run: impl Fn(&str) -> bool, before: u64) {
        let run = self
            .known
            .range((first.to_owned(), 0)..)
            .map(|(key, _)| key)
            .take_while(|(topic, _)| is_in_run(topic));
        for key in Vec::from_iter(run.filter(|(_, position)| *position < before).cloned()) {
            self.bytes -= self.known.remove(&key).map_or(0, |known| known.size());
            self.changes.push(note(key.1, Bytes::new()));
        }
    }
}

impl Known {
    fn size(&self) -> usize {
        OVERHEAD + 3 * self.head.topic.len() + self.birth.size()
    }
}

fn note(position: u64, value: Bytes) -> LinkNote {
    LinkNote { key: format!("{}{position}", Births::PREFIX), value }
}
