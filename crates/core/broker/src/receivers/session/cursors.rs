//! If the queue of a stream's reader drops live messages, the reader gets them from the stream instead (invariant 30).
//!
//! A queue drops messages on disk without reading them, so their stream positions are unknown. Therefore a [`Cursor`] tracks the stream
//! position up to which messages have been sent from the queue:
//!
//! ```text
//!   a live message waits ─► a cursor ─► the queue is full or is evicted ─► no more are queued
//!                              │                                               │ the queue has passed the last one
//!                              └─► all are sent: it ends                       └─► a reading from the cursor on, and live again
//! ```

use alloc::vec::Vec;

use quartet_packet::TopicFilter;

use crate::values::backlog::BacklogId;
use crate::values::collections::lazy_box::LazyBox;
use crate::values::delivery::Delivery;
use crate::values::digest::DigestHasher;
use crate::values::mark::Mark;

/// A reader's position in one stream, from which it rereads the stream if its queue drops messages. The cursor exists only while live
/// messages of the stream are queued or have been dropped.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Cursor {
    /// Identifies the stream, by the id of its messages on disk.
    pub stream: BacklogId,
    /// The stream position of the next live message that the reader needs.
    pub next: u64,
    /// The position in the session's queue after the last queued message of this stream. Once sending gets there, the queue holds nothing
    /// more of the stream.
    pub queue_end: u64,
    /// Which messages the queue has dropped. `None` if it has dropped nothing.
    pub loss: Option<Loss>,
    /// The filters that the client subscribed to while messages of this stream were already waiting, each with the stream position at which
    /// its live messages start. Rereading for such a filter must not start earlier.
    pub joined: Vec<(TopicFilter, u64)>,
}

/// Which messages of a stream a reader's queue has dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Loss {
    /// The dropped messages are newer than the queued messages, which can still be sent.
    Newest,
    /// The dropped messages are older. The queued messages would arrive out of order, so they are reread from the stream too.
    Oldest,
}

/// How far a session has got in each stream that it reads, so that it can reread the messages that its queue drops. At most one entry per
/// stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursors(pub(crate) LazyBox<Vec<Cursor>>);

impl Cursor {
    /// The low 32 bits of a stream's id. A queued message has only that much space (in `Mark::Live`) to name the stream that it came from.
    #[must_use]
    pub fn tag(stream: BacklogId) -> u32 {
        u32::try_from(stream.0 & u64::from(u32::MAX)).unwrap_or(0)
    }

    fn position_of(&self, delivery: &Delivery) -> Option<u64> {
        if let Mark::Live(position, tag) = delivery.mark
            && tag == Self::tag(self.stream)
        {
            Some(position)
        } else {
            None
        }
    }
}

impl Cursors {
    fn iter_mut(&mut self) -> impl Iterator<Item = &mut Cursor> {
        self.0.if_used().into_iter().flatten()
    }

    /// Whether the queue has dropped messages of this stream. New messages are then not queued, but read from the stream later.
    pub(crate) fn is_behind(&self, stream: BacklogId) -> bool {
        self.0.iter().any(|cursor| cursor.stream == stream && cursor.loss.is_some())
    }

    /// Returns the record of how far the session has got in a stream. If there is none, creates it at stream position `next`.
    pub(crate) fn of(&mut self, stream: BacklogId, next: u64) -> &mut Cursor {
        let at = self.0.iter().position(|cursor| cursor.stream == stream).unwrap_or_else(|| {
            self.0.push(Cursor { stream, next, queue_end: 0, loss: None, joined: Vec::new() });
            self.0.len() - 1
        });
        &mut self.0[at]
    }

    /// Records that the queue has dropped messages, so that they are reread from their stream. All of the session's streams are marked,
    /// because the messages may belong to any of them.
    pub(crate) fn lose(&mut self, loss: Loss) {
        self.iter_mut().for_each(|cursor| cursor.loss = cursor.loss.max(Some(loss)));
    }

    /// Whether a queued message must be skipped, because earlier messages of its stream were dropped and have to be reread first.
    pub(crate) fn skips(&self, delivery: &Delivery) -> bool {
        self.0
            .iter()
            .any(|cursor| cursor.loss == Some(Loss::Oldest) && cursor.position_of(delivery).is_some())
    }

    /// Records that a stream's message has left the front of the queue, so that any rereading of the stream starts after it.
    pub(crate) fn pass(&mut self, delivery: &Delivery) {
        for cursor in self.iter_mut() {
            cursor.next = cursor.position_of(delivery).map_or(cursor.next, |position| position + 1);
        }
    }

    /// Records a new subscription to a stream, whose live messages start at `position`.
    pub(crate) fn join(&mut self, stream: BacklogId, filter: &TopicFilter, position: u64) {
        if let Some(cursor) = self.iter_mut().find(|cursor| cursor.stream == stream) {
            cursor.joined.push((filter.clone(), position));
        }
    }

    pub(crate) fn leave(&mut self, filter: &TopicFilter) {
        self.iter_mut().for_each(|cursor| cursor.joined.retain(|(other, _)| other != filter));
    }

    /// Adds the session's positions in streams to a hash. Adds nothing if there are none, so that older releases get the same digest.
    pub(crate) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        self.0.iter().fold(mixer, |mixer, Cursor { stream, next, queue_end, loss, joined }| {
            let mixer = mixer
                .word(stream.0)
                .word(*next)
                .word(*queue_end)
                .optional(loss.map(|loss| (loss == Loss::Oldest).into()));
            joined
                .iter()
                .fold(mixer, |mixer, (filter, position)| mixer.bytes(filter.as_bytes()).word(*position))
        })
    }
}
