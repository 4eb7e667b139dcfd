//! Where a link has lost messages to its limits. Sparkplug has QoS 0, so a full queue or disk drops it. The link must not read the data
//! behind a dropped birth by an earlier one.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::receivers::link::notes::LinkNote;
use crate::receivers::queues::Queues;
use crate::values::capability::Capability;
use crate::values::digest::text_digest;
use crate::values::receiver::QueueName;

/// Topics share this many notes, since publishers choose them. A birth that shares its note with a missed one counts as possibly missed
/// too.
const BIRTH_NOTES: u64 = 1 << 16;

/// Most spans in one of those notes, and in each of the other three.
const SPANS_OF_BIRTHS: usize = 4;
const SPANS: usize = 64;

/// Arrivals that are dropped within so many milliseconds share a span.
const RUN: u64 = 1000;

/// A note that has [`Spans`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropNote<'a> {
    /// The dates at which a birth on this topic, or its death, was not queued.
    Birth(&'a str),
    /// The dates at which any message was not queued.
    Arrivals,
    /// The dates at which the queue has lost its newest messages, whatever they were.
    Newest,
    /// The positions before which it has lost its oldest ones.
    Oldest,
}

/// Spans of dates or positions, the oldest first. Each has its first and its last value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spans(Vec<[u64; 2]>);

impl DropNote<'_> {
    /// The keys of these notes begin with this.
    pub const PREFIX: &'static str = "missed/";

    /// The key of the note.
    #[must_use]
    pub fn key(self) -> String {
        let prefix = Self::PREFIX;
        match self {
            Self::Birth(topic) => format!("{prefix}{}", text_digest(topic) % BIRTH_NOTES),
            Self::Arrivals => format!("{prefix}arrivals"),
            Self::Newest => format!("{prefix}newest"),
            Self::Oldest => format!("{prefix}oldest"),
        }
    }
}

impl Spans {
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

    /// Whether a span has one of these two values, or any between them.
    #[must_use]
    pub fn any_between(&self, from: u64, to: u64) -> bool {
        from <= to && self.0.iter().any(|[first, last]| *first <= to && from <= *last)
    }

    /// Adds a drop within this span. Returns whether that has changed anything.
    pub fn add(&mut self, note: DropNote<'_>, [from, at]: [u64; 2]) -> bool {
        let (Self(spans), is_birth) = (self, matches!(note, DropNote::Birth(_)));
        match spans.last_mut() {
            Some([first, last]) if *first <= from && *last == at && !is_birth => return false,
            Some([_, last]) if note == DropNote::Arrivals && (*last..*last + RUN).contains(&at) => *last = at,
            _ => spans.push([from, at]),
        }
        if spans.len() > if is_birth { SPANS_OF_BIRTHS } else { SPANS } {
            let [first, _] = spans.remove(0);
            // Dropped arrivals excuse a gap, so too few are safe. The others cast doubt, so too many are.
            if note != DropNote::Arrivals {
                spans[0][0] = first;
            }
        }
        true
    }
}

impl Queues<'_> {
    /// Notes a drop, if the receiver is a link.
    pub(crate) fn note_drop(&mut self, receiver: QueueName, note: DropNote<'_>) {
        self.note_drop_within(receiver, note, None);
    }

    /// The same for a drop within these positions.
    pub(crate) fn note_drop_within(
        &mut self,
        receiver: QueueName,
        note: DropNote<'_>,
        span: Option<[u64; 2]>,
    ) {
        let needed =
            if matches!(note, DropNote::Birth(_)) { Capability::LinkNotes } else { Capability::LinkHistory };
        if let QueueName::Session(slot) = receiver
            && let Some(link) = self
                .receivers
                .sessions
                .get(slot)
                .filter(|session| session.kind().has_runner() && !session.ending)
            && self.cluster.has(needed)
        {
            let (key, at) = (
                note.key(),
                if note == DropNote::Oldest {
                    link.outbound.next_sequence() + 1
                } else {
                    self.cluster.date().0
                },
            );
            let mut spans =
                self.receivers.notes.get(slot, &key).map(|value| Spans::read(value)).unwrap_or_default();
            if spans.add(note, span.unwrap_or([at; 2])) {
                let value = spans.0.into_iter().flatten().flat_map(u64::to_be_bytes).collect();
                self.receivers.notes.set(slot, LinkNote { key, value });
            }
        }
    }
}
