//! Records when and where the queue of a link (a bridge to another system) has dropped messages. The records are stored in the link's
//! *notes*, its key-value pairs in the replicated state.
//!
//! Sparkplug uses QoS 0, so a full queue or disk drops its messages. If a birth message is dropped, the link must not decode the data that
//! follows with the definitions of an earlier birth.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::receivers::link::notes::{LinkNote, RESERVED_NOTE};
use crate::receivers::queues::Queues;
use crate::values::capability::Capability;
use crate::values::digest::text_digest;
use crate::values::receiver::{QueueName, SessionSlot};

/// A link records which Sparkplug birth messages it has dropped, so that it does not decode data with outdated definitions. Publishers can
/// create any number of topics, so these are hashed into this many records. After a collision, a birth that was not dropped also counts as
/// possibly missed.
const BIRTH_NOTES: u64 = 1 << 16;

/// The maximum number of time intervals that are kept in one record of dropped Sparkplug birth messages.
const MAX_BIRTH_SPANS: usize = 4;
/// The maximum number of intervals that are kept in one record of a link's dropped messages, except for Sparkplug births.
const MAX_SPANS: usize = 64;

/// Drops of new messages that are less than this many milliseconds apart are merged into one interval.
const MERGE_MILLISECONDS: u64 = 1000;

/// Selects one of the records of messages that a link's queue has dropped. The value of each record is a list of intervals, [`Spans`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropNote<'a> {
    /// Selects the record of when a Sparkplug birth on this topic, or the matching death, was dropped instead of queued.
    Birth(&'a str),
    /// Selects the record of when any new message was dropped instead of queued.
    Arrivals,
    /// Selects the record of when the queue's newest messages were evicted. Their topics are unknown.
    Newest,
    /// Selects the record of where the queue's oldest messages were evicted or expired. Each loss is recorded as the position of the next
    /// message that the link sends.
    Oldest,
}

/// Inclusive intervals of times or positions at which messages were dropped, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spans(Vec<[u64; 2]>);

impl DropNote<'_> {
    /// The common prefix of the keys under which drops are recorded.
    pub const PREFIX: &'static str = "missed/";

    /// The key of this record among the link's replicated key-value pairs.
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
    /// Decodes stored intervals, which are pairs of big-endian 64-bit numbers.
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

    /// Whether any interval overlaps `from..=to`.
    #[must_use]
    pub fn any_between(&self, from: u64, to: u64) -> bool {
        from <= to && self.0.iter().any(|[first, last]| *first <= to && from <= *last)
    }

    /// Records a drop somewhere in `from..=at`. Returns false if the last interval already records it.
    pub fn add(&mut self, note: DropNote<'_>, [from, at]: [u64; 2]) -> bool {
        let (Self(spans), is_birth) = (self, matches!(note, DropNote::Birth(_)));
        match spans.last_mut() {
            Some([first, last]) if *first <= from && *last == at && !is_birth => return false,
            Some([_, last])
                if note == DropNote::Arrivals && (*last..*last + MERGE_MILLISECONDS).contains(&at) =>
            {
                *last = at
            }
            _ => spans.push([from, at]),
        }
        if spans.len() > if is_birth { MAX_BIRTH_SPANS } else { MAX_SPANS } {
            let [first, last] = spans.remove(0);
            // There are too many intervals. One of `Arrivals` only explains a gap in the data, so the oldest is safe to forget. The other
            // kinds mark data as unreliable, so their two oldest intervals are merged instead.
            if note != DropNote::Arrivals {
                // The intervals need not ascend: the date can be set back.
                spans[0] = [first.min(spans[0][0]), last.max(spans[0][1])];
            }
        }
        true
    }
}

impl Queues<'_> {
    /// Call this when a link's queued messages move up. Its target may know the reserved positions, so no other message may get them.
    pub(crate) fn skip_reserved_positions(&mut self, slot: SessionSlot) {
        if self.receivers.sessions.get(slot).is_some_and(|session| session.kind().has_runner())
            && let Some(note) = self.receivers.notes.get(slot, RESERVED_NOTE)
            && let Some(last) = str::from_utf8(note).ok().and_then(|text| text.parse().ok())
        {
            self.receivers.sessions.change(slot, |session| {
                session.outbound.next_sequence = session.outbound.next_sequence.max(last)
            });
        }
    }

    /// Records a drop at the current time or queue position. Does nothing unless the receiver is a link (a bridge to another system).
    pub(crate) fn note_drop(&mut self, receiver: QueueName, note: DropNote<'_>) {
        self.note_drop_within(receiver, note, None);
    }

    /// Records that a link's queue has dropped messages within `span`. `None` means the current time or queue position.
    pub(crate) fn note_drop_within(
        &mut self,
        receiver: QueueName,
        note: DropNote<'_>,
        span: Option<[u64; 2]>,
    ) {
        if let (QueueName::Session(slot), DropNote::Oldest | DropNote::Newest) = (receiver, note) {
            self.skip_reserved_positions(slot);
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_drop_interval_covers_both_drops_after_the_clock_was_set_back() {
        let mut spans = Spans::default();
        for date in [900, 100].into_iter().chain(1000..).take(MAX_BIRTH_SPANS + 1) {
            spans.add(DropNote::Birth("spBv1.0/plant/NBIRTH/edge"), [date, date]);
        }
        assert_eq!(spans.0[0], [100, 900]);
    }
}
