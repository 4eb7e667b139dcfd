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
    /// Marks a message that is stored in a stream. The hash of its topic lets readers filter without loading the message.
    Topic(TopicSignature),
    /// Marks a message that is sent to a stream's subscriber, and holds its position in the stream.
    Position(u64),
    /// Marks a stream message that was queued for a subscriber as it was published, not read from history. Holds its position and a short
    /// id of the stream, so that the subscriber can reread from there if its queue drops the message.
    Live(u64, u32),
    /// Marks a job that waits in a work queue, and holds the hash of its ordering key. Jobs with the same key run one after another.
    Key(u64),
    /// Marks a waiting job that goes to the dead-letter topic when it expires. Holds the hash of its ordering key, and its lifetime in
    /// seconds from its arrival. With the ordinary `Delivery::expires_at`, the queue would just drop the job.
    Expiring(u64, u32),
    /// Marks a failed job of a work queue. Holds the hash of its ordering key, the number of attempts, and why the last one failed.
    Failed(u64, u32, JobFailure),
    /// Marks a job that may not have been done, because its worker reconnected between PUBREC and PUBCOMP. Holds the hash of the job's
    /// ordering key, the worker's session index, and a short hash of its client id to detect that another session has reused the index.
    InDoubt(u64, SessionSlot, u16),
    /// Marks a job that a work queue has handed to a worker, and holds the attempt number, starting at 1.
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
    pub(crate) fn add_to_digest(self, mixer: DigestHasher) -> DigestHasher {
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
