//! What collectors note on a copy of a message, and what its receiver is told of that.

use crate::values::digest::DigestHasher;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::Timestamp;
use crate::values::topic_signature::TopicSignature;

/// The note of a [`Delivery`](crate::values::delivery::Delivery).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Mark {
    /// The message has nothing to do with a collector.
    #[default]
    None,
    /// In a stream: its topic in short.
    Topic(TopicSignature),
    /// For a reader: its position in the stream.
    Position(u64),
    /// In a reader's queue: its position, and the [`Cursor::tag`](crate::receivers::session::cursors::Cursor::tag) of its stream.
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

/// Why an attempt has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum JobFailure {
    /// The worker has answered with an error.
    Refused,
    /// The worker has not answered in time.
    Timeout,
    /// The worker has disconnected or, at QoS 2, has lost its session.
    WorkerLost,
    /// The job could not be sent to the worker: it is too large, or has characters that clients reject.
    NotSent,
    /// The job has expired before a worker has done it.
    Expired,
}

impl JobFailure {
    /// All kinds of failure, in the order of their numbers on disk.
    pub const ALL: [Self; 5] = [Self::Refused, Self::Timeout, Self::WorkerLost, Self::NotSent, Self::Expired];

    /// The reason in a dead letter.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::Timeout => "timeout",
            Self::WorkerLost => "worker-lost",
            Self::NotSent => "not-sent",
            Self::Expired => "expired",
        }
    }
}
