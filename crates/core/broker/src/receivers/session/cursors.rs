//! A reader whose queue loses messages goes back to its stream for them (invariant 30).
//!
//! A queue drops runs unread, so nobody knows their positions. Therefore a [`Cursor`] follows the positions that have left the queue:
//!
//! ```text
//!   a live message waits ─► a cursor ─► the queue is full, or gives way ─► no more are queued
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

/// A reader's place among the live messages of one stream, while some wait in its queue or are missing there.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Cursor {
    /// The items of the stream.
    pub stream: BacklogId,
    /// The reader needs no live message before this position.
    pub next: u64,
    /// The queue has no message of this stream from this place on.
    pub queue_end: u64,
    /// What the queue has lost.
    pub loss: Option<Loss>,
    /// The filters that were subscribed since the cursor began, each with its first live position.
    pub joined: Vec<(TopicFilter, u64)>,
}

/// Which messages a reader's queue lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Loss {
    /// The queue lacks messages that are newer than those it holds.
    Newest,
    /// The queue lacks older messages. Those that it holds would arrive out of order, so they are read from the stream too.
    Oldest,
}

/// The cursors of one session: one for each stream at most.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursors(pub(crate) LazyBox<Vec<Cursor>>);

impl Cursor {
    /// A stream in the 32 bits that a mark has left.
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

    /// Whether the reader will get this stream's new messages from a reading.
    pub(crate) fn is_behind(&self, stream: BacklogId) -> bool {
        self.0.iter().any(|cursor| cursor.stream == stream && cursor.loss.is_some())
    }

    /// The cursor of a stream. A new one begins at this position.
    pub(crate) fn of(&mut self, stream: BacklogId, next: u64) -> &mut Cursor {
        let at = self.0.iter().position(|cursor| cursor.stream == stream).unwrap_or_else(|| {
            self.0.push(Cursor { stream, next, queue_end: 0, loss: None, joined: Vec::new() });
            self.0.len() - 1
        });
        &mut self.0[at]
    }

    /// The queue drops messages, which may be those of any stream.
    pub(crate) fn lose(&mut self, loss: Loss) {
        self.iter_mut().for_each(|cursor| cursor.loss = cursor.loss.max(Some(loss)));
    }

    /// Whether a queued message must not be sent, since earlier ones are lost.
    pub(crate) fn skips(&self, delivery: &Delivery) -> bool {
        self.0
            .iter()
            .any(|cursor| cursor.loss == Some(Loss::Oldest) && cursor.position_of(delivery).is_some())
    }

    /// A message has had its turn in the queue.
    pub(crate) fn pass(&mut self, delivery: &Delivery) {
        for cursor in self.iter_mut() {
            cursor.next = cursor.position_of(delivery).map_or(cursor.next, |position| position + 1);
        }
    }

    pub(crate) fn join(&mut self, stream: BacklogId, filter: &TopicFilter, position: u64) {
        if let Some(cursor) = self.iter_mut().find(|cursor| cursor.stream == stream) {
            cursor.joined.push((filter.clone(), position));
        }
    }

    pub(crate) fn leave(&mut self, filter: &TopicFilter) {
        self.iter_mut().for_each(|cursor| cursor.joined.retain(|(other, _)| other != filter));
    }

    /// Adds nothing without a cursor, so that older releases get the same digest.
    pub(crate) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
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
