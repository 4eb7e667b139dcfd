//! [`MissedBirths`]: when a link has not got a birth of Sparkplug. A birth has QoS 0, so a full queue or disk drops it. The link must
//! not read the data behind it by an earlier birth.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use quartet_packet::Topic;

use crate::{Broker, Capability, LinkNote, SessionSlot, Timestamp, text_digest};

/// Topics share this many notes, since publishers choose them. A birth that shares its note with a missed one counts as possibly missed
/// too.
const NOTES: u64 = 1 << 16;
/// Most spans in one note. Beyond them the two oldest become one.
const SPANS: usize = 4;

/// Spans of dates, the oldest first. Each has its first and its last millisecond.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MissedBirths(Vec<[u64; 2]>);

impl MissedBirths {
    /// The keys of these notes begin with this.
    pub const PREFIX: &str = "missed/";

    /// The key of the note for a birth's topic.
    #[must_use]
    pub fn key(topic: &str) -> String {
        format!("{}{}", Self::PREFIX, text_digest(topic) % NOTES)
    }

    /// Reads the value of a note.
    #[must_use]
    pub fn read(value: &[u8]) -> Self {
        Self(
            value
                .as_chunks::<8>()
                .0
                .as_chunks::<2>()
                .0
                .iter()
                .map(|span| span.map(u64::from_be_bytes))
                .collect(),
        )
    }

    /// Whether a birth may have been missed between these dates.
    #[must_use]
    pub fn any_between(&self, from: Timestamp, to: Timestamp) -> bool {
        self.0.iter().any(|[first, last]| *first <= to.0 && from.0 <= *last)
    }

    #[cold]
    pub(crate) fn add(broker: &mut Broker, slot: SessionSlot, topic: &Topic) {
        let is_link = broker.receivers.sessions.get(slot).is_some_and(|session| session.kind().has_runner());
        if !is_link || !broker.cluster.has(Capability::LinkNotes) {
            return;
        }
        let key = Self::key(topic.as_str());
        let Self(mut spans) =
            broker.receivers.notes.get(slot, &key).map(|value| Self::read(value)).unwrap_or_default();
        spans.push([broker.cluster.date().0; 2]);
        if spans.len() > SPANS {
            spans[0][1] = spans.remove(1)[1];
        }
        let value = spans.into_iter().flatten().flat_map(u64::to_be_bytes).collect();
        broker.receivers.notes.set(slot, LinkNote { key, value });
    }
}
