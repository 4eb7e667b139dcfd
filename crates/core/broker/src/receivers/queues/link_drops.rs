//! Records when and where the queue of a link (a bridge to another system) has dropped messages. The records are stored in the link's
//! *notes*, its key-value pairs in the replicated state.
//!
//! Sparkplug uses QoS 0, so a full queue or disk drops its messages. If a birth message is dropped, the link must not decode the data that
//! follows with the definitions of an earlier birth.

use crate::receivers::link::notes::kinds::RESERVED_NOTE;
use crate::receivers::link::spans::DropNote;
use crate::receivers::queues::Queues;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};

impl Queues<'_> {
    /// Call this when a link's queued messages move up. Its target may know the reserved positions, so no other message may get them.
    pub(crate) fn skip_reserved_positions(&mut self, slot: SessionSlot) {
        if self.receivers.sessions.get(slot).is_some_and(|session| session.kind().has_runner())
            && let Some(last) = self.receivers.notes.value(slot, &RESERVED_NOTE)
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
        let without_note = if matches!(note, DropNote::Birth(_)) {
            OldRule::BeforeLinkNotes
        } else {
            OldRule::BeforeLinkHistory
        };
        if let QueueName::Session(slot) = receiver
            && let Some(link) = self
                .receivers
                .sessions
                .get(slot)
                .filter(|session| session.kind().has_runner() && !session.ending)
            && !self.cluster.replays(without_note)
        {
            let (key, at) = (
                note.key(),
                if note == DropNote::Oldest {
                    link.outbound.next_sequence() + 1
                } else {
                    self.cluster.date().0
                },
            );
            let mut spans = self.receivers.notes.value(slot, &key).unwrap_or_default();
            if spans.add(note, span.unwrap_or([at; 2])) {
                self.receivers.notes.set(slot, key.note(&spans));
            }
        }
    }
}
