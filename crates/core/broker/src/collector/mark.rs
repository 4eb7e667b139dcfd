//! What collectors note on a copy of a message, and what its receiver is told of that.

use crate::stored::digest::DigestHasher;
use crate::{Delivery, JobFailure, SessionSlot, Timestamp, TopicSignature};

/// The note of a [`Delivery`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Mark {
    /// The message has nothing to do with a collector.
    #[default]
    None,
    /// In a stream: its topic in short.
    Topic(TopicSignature),
    /// For a reader: its position in the stream.
    Position(u64),
    /// In a reader's queue: its position, and the [`Cursor::tag`](crate::Cursor::tag) of its stream.
    Live(u64, u32),
    /// In a work queue: the hash of its key.
    Key(u64),
    /// In a work queue with dead letters: the hash of its key, and the seconds from its arrival until it expires. The queue's own expiry
    /// would drop it unread.
    Expiring(u64, u32),
    /// Among the failed jobs of a work queue: the hash of its key, its attempts, and why the last one failed.
    Failed(u64, u32, JobFailure),
    /// Among the jobs in doubt of a work queue: the hash of its key, and its worker's slot with a short hash of that client id. Another
    /// session may have the slot by now.
    InDoubt(u64, SessionSlot, u16),
    /// For a worker: the number of this attempt, from 1.
    Attempt(u32),
}

/// What a receiver is told beside a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Label {
    /// Nothing.
    #[default]
    None,
    /// The message's position in a stream, and when it came there.
    Position(u64, Timestamp),
    /// The number of this attempt.
    Attempt(u32),
}

impl Mark {
    /// Adds nothing for `None`, so that older releases get the same digest.
    pub(crate) fn mix(self, mixer: DigestHasher) -> DigestHasher {
        match self {
            Self::None => mixer,
            Self::Topic(signature) => mixer.word(1).word(signature.levels()).word(signature.whole.into()),
            Self::Position(position) => mixer.word(2).word(position),
            Self::Expiring(key, seconds) => mixer.word(5).word(key).word(seconds.into()),
            Self::Failed(key, attempts, failure) => {
                mixer.word(6).word(key).word(attempts.into()).bytes(failure.name().as_bytes())
            }
            Self::Live(position, tag) => mixer.word(7).word(position).word(tag.into()),
            Self::InDoubt(key, worker, check) => {
                mixer.word(8).word(key).word(worker.0.into()).word(check.into())
            }
            Self::Key(key) => mixer.word(3).word(key),
            Self::Attempt(attempt) => mixer.word(4).word(attempt.into()),
        }
    }
}

impl Delivery {
    pub(crate) fn label(&self) -> Label {
        match self.mark {
            Mark::Position(position) | Mark::Live(position, _) => Label::Position(position, self.link_time),
            Mark::Attempt(attempt) => Label::Attempt(attempt),
            Mark::None
            | Mark::Topic(_)
            | Mark::Key(_)
            | Mark::Expiring(..)
            | Mark::Failed(..)
            | Mark::InDoubt(..) => Label::None,
        }
    }

    /// Whether a worker has it. The work queue keeps the job, and accounts for it.
    pub(crate) fn is_job(&self) -> bool {
        matches!(self.mark, Mark::Attempt(_))
    }
}
