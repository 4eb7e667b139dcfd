//! The metadata that streams and work queues attach to a delivery (`Mark`), and the part of it that the receiver sees (`Label`).

use crate::values::digest::DigestHasher;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::Timestamp;
use crate::values::topic_signature::TopicSignature;

/// Metadata that a stream or a work queue attaches to a [`Delivery`](crate::values::delivery::Delivery).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Mark {
    /// An ordinary delivery, which belongs to no stream or work queue.
    #[default]
    None,
    /// A message stored in a stream, with a hash of its topic for filtering.
    Topic(TopicSignature),
    /// A message for a stream reader, with its position in the stream.
    Position(u64),
    /// A newly published message in a stream reader's queue, with its position and the `Cursor::tag` that identifies the stream.
    Live(u64, u32),
    /// A job in a work queue, with the hash of its ordering key.
    Key(u64),
    /// A job that must be dead-lettered when it expires, with the hash of its key and the seconds from its arrival to its expiry. It cannot
    /// use `Delivery::expires_at`, because the queue would then drop it without a dead letter.
    Expiring(u64, u32),
    /// A failed job, with the hash of its key, the number of attempts, and the reason why the last attempt failed.
    Failed(u64, u32, JobFailure),
    /// A job that may not have been done, because its worker reconnected between PUBREC and PUBCOMP. Holds the hash of the job's key, the
    /// worker's session slot, and a short hash of the worker's client id to detect that the slot was reused.
    InDoubt(u64, SessionSlot, u16),
    /// A job that was handed to a worker, with the attempt number, starting at 1.
    Attempt(u32),
}

/// Metadata from a stream or a work queue that is sent to the receiver together with a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Label {
    /// An ordinary message without such metadata.
    #[default]
    None,
    /// The message's position in a stream, and the time at which the stream received it.
    Position(u64, Timestamp),
    /// The attempt number of a job, starting at 1.
    Attempt(u32),
}

/// Why an attempt to run a job failed.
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
    /// The job expired before a worker completed it.
    Expired,
}

impl Mark {
    /// Adds the mark to the state digest. `Mark::None` adds nothing, so that older releases compute the same digest.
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

impl JobFailure {
    /// All kinds of failure, in the order of their numbers on disk.
    pub const ALL: [Self; 5] = [Self::Refused, Self::Timeout, Self::WorkerLost, Self::NotSent, Self::Expired];

    /// The name that a dead letter gives as the reason for the failure.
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
