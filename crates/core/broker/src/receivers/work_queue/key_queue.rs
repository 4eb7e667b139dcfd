//! [`KeyQueue`]: the jobs of a work queue that have the same ordering key, and the delivery state of the first job.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

use quartet_packet::{PacketId, QoS};

use crate::values::amount::Amount;
use crate::values::backlog::Backlog;
use crate::values::connection_id::ConnectionId;
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, length};
use crate::values::mark::JobFailure;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::Timestamp;

/// The jobs with the same ordering key, oldest first. The queue holds a reference to the message of each in-memory job, even while the job
/// is in flight to a worker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyQueue {
    /// The first jobs, which are in memory.
    pub jobs: VecDeque<Delivery>,
    /// The later jobs, which are on disk.
    pub backlog: Option<Box<Backlog>>,
    /// The delivery state of the first job.
    pub stage: Stage,
    /// The number of failed attempts of the first job.
    pub attempts: u32,
    /// The total size of `jobs`. [`WorkQueue::restored`](crate::receivers::work_queue::WorkQueue::restored) recomputes it.
    pub bytes: u64,
    /// The delivery history of the first job.
    pub handling: Handling,
}

/// The delivery history of a job across its attempts. All fields are empty before cluster version 5.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Handling {
    /// When a worker could first start the job: when it was sent, or when the worker acknowledged the preceding job. `None` until then.
    pub since: Option<Timestamp>,
    /// The attempts that have timed out but may still be acknowledged. The workers' in-flight windows bound their number.
    pub late: Vec<(SessionSlot, PacketId)>,
    /// Whether a worker acknowledged the job after its timeout, when a retry was already in flight. The job then completes only when the
    /// retry ends, so that two jobs with the same ordering key are never in flight at once.
    pub is_done: bool,
    /// The connections of the workers that cannot receive the job because of the ACL or its size, in ascending order.
    pub denied: Vec<ConnectionId>,
    /// The job's place in line after its failures.
    pub turn: Turn,
}

/// Where a job that has failed stands among the others (see `jobs/turns.rs`). Empty before cluster version 7.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Turn {
    /// How often the job has timed out, or its worker was lost at it or at a suspect before it.
    pub silences: u8,
    /// Whether `silences` was once reset, because another suspect succeeded.
    pub was_cleared: bool,
    /// Jobs with a lower message number go first. 0 if the job has kept its place.
    pub behind: u64,
}

impl Turn {
    /// Whether the job may be one that workers never answer. A single silence is often the worker's fault.
    pub(crate) fn is_suspect(self) -> bool {
        self.silences >= 2
    }
}

impl Handling {
    /// Adds nothing to the digest while all fields are empty, so that older releases get the same digest.
    fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { since, late, is_done, denied, turn: Turn { silences, was_cleared, behind } } = self;
        if *self == Self::default() {
            return mixer;
        }
        let late = late.iter().flat_map(|(worker, id)| [worker.0.into(), id.get().into()]);
        let denied = denied.iter().flat_map(|id| [id.node.0, id.boot.0, id.serial]);
        let turn = [u64::from(*silences) | u64::from(*was_cleared) << 8, *behind]
            .into_iter()
            .filter(|word| *word > 0);
        late.chain(denied)
            .chain(turn)
            .fold(mixer.optional(since.map(|at| at.0)).flag(*is_done), DigestHasher::word)
    }
}

/// The delivery state of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    /// The job waits for a worker.
    #[default]
    Ready,
    /// The job has been sent to a worker and awaits its acknowledgement.
    Open(OpenJob),
    /// An attempt has failed, and the job is retried at this time.
    Paused(Timestamp),
    /// Some workers cannot receive the job because of the ACL or its size, so it waits for another worker. At the given time it is offered
    /// to all workers again.
    Withheld(Timestamp),
    /// The job has failed permanently. It waits for the leader to read its message, which is needed for the dead letter.
    Dead(JobFailure),
}

/// A job that has been sent to a worker and awaits its acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenJob {
    /// The worker's session.
    pub worker: SessionSlot,
    /// The job's packet identifier in the worker's session.
    pub packet_id: PacketId,
    /// The QoS at which the job was sent: 1 or 2.
    pub qos: QoS,
    /// Whether the worker has subscribed with `$share`.
    pub is_shared: bool,
    /// When the attempt times out. `None` if it has no timeout.
    pub deadline: Option<Timestamp>,
    /// Whether the QoS 2 handshake [was resumed](crate::receivers::session::inflight::InflightMessage::is_resumed) after a reconnect. A
    /// resumed job does not count towards the work queue's window.
    pub is_resumed: bool,
}

impl KeyQueue {
    /// Removes and returns the first job, and resets the delivery state for the next job.
    pub(crate) fn finish(&mut self) -> Option<Delivery> {
        (self.stage, self.attempts, self.handling) = Default::default();
        self.remove(0)
    }

    pub(crate) fn push(&mut self, job: Delivery) {
        self.bytes += u64::from(job.size);
        self.jobs.push_back(job);
    }

    pub(crate) fn remove(&mut self, at: usize) -> Option<Delivery> {
        self.jobs.remove(at).inspect(|job| self.bytes -= u64::from(job.size))
    }

    pub(crate) fn in_memory(&self) -> Amount {
        Amount { messages: length(self.jobs.len()), bytes: self.bytes }
    }

    pub(crate) fn on_disk(&self) -> Amount {
        self.backlog.as_deref().map(Backlog::size).unwrap_or_default()
    }

    /// The base-2 logarithm of the queue's size in bytes, or `None` if no job can be evicted. The first job is never evicted, because a
    /// worker may be processing it.
    pub(super) fn size_class(&self) -> Option<u32> {
        (self.jobs.len() > 1 || self.backlog.is_some())
            .then(|| self.in_memory().plus(self.on_disk()).weight().max(1).ilog2())
    }

    /// Evicts the oldest jobs if `is_oldest`, otherwise the newest, but never the first job. Returns either one job removed from memory, or
    /// the amount dropped from disk. The queue must have an evictable job (see [`size_class`](Self::size_class)).
    pub(super) fn evict(&mut self, is_oldest: bool, wanted: Amount) -> (Option<Delivery>, Amount) {
        let in_memory = self.jobs.len();
        let dropped = match (&mut self.backlog, is_oldest) {
            (Some(backlog), false) => backlog.drop_newest_run().size,
            (Some(backlog), true) if in_memory < 2 => backlog.drop_from_oldest_run(wanted).size,
            (_, true) => return (self.remove(1), Amount::default()),
            (None, false) => return (self.remove(in_memory - 1), Amount::default()),
        };
        self.backlog.take_if(|backlog| backlog.message_count() == 0);
        (None, dropped)
    }

    pub(super) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { jobs, backlog, stage, attempts, bytes: _, handling } = self;
        let mixer = mixer.word((*attempts).into()).optional(backlog.as_deref().map(Backlog::digest));
        let mixer = match *stage {
            Stage::Ready => mixer.word(0),
            Stage::Open(OpenJob { worker, packet_id, qos, is_shared, deadline, is_resumed }) => {
                let mixer =
                    mixer.word(1).word(worker.0.into()).word(packet_id.get().into()).word(qos.value().into());
                let mixer = if is_resumed { mixer.flag(true) } else { mixer };
                mixer.flag(is_shared).optional(deadline.map(|at| at.0))
            }
            Stage::Paused(until) => mixer.word(2).word(until.0),
            Stage::Withheld(until) => mixer.word(4).word(until.0),
            Stage::Dead(failure) => mixer.word(3).bytes(failure.name().as_bytes()),
        };
        jobs.iter().fold(handling.add_to_digest(mixer), |mixer, job| job.add_to_digest(mixer))
    }
}
