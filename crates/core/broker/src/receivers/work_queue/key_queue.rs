//! [`KeyQueue`]: the jobs of one key.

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

/// The jobs of one key, in order. It holds a reference to each that is in memory, also while a worker has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyQueue {
    /// The first jobs, which are in memory.
    pub jobs: VecDeque<Delivery>,
    /// The later jobs, which are on disk.
    pub backlog: Option<Box<Backlog>>,
    /// Where the first one is.
    pub stage: Stage,
    /// The attempts of the first one that have failed.
    pub attempts: u32,
    /// The bytes of `jobs`. [`WorkQueue::restored`](crate::receivers::work_queue::WorkQueue::restored) derives them.
    pub bytes: u64,
    /// What workers have done with the first one.
    pub handling: Handling,
}

/// What workers have done with a job. It is empty before cluster version 5.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Handling {
    /// When the job's turn at a worker began.
    pub since: Option<Timestamp>,
    /// The attempts that have timed out, and that their workers may still acknowledge. The workers' windows bound them.
    pub late: Vec<(SessionSlot, PacketId)>,
    /// A late attempt was acknowledged while a newer one was open. The job completes with the newer attempt, so that its key has only one
    /// job open at a time.
    pub is_done: bool,
    /// The connected workers that may not get the job, ascending.
    pub denied: Vec<ConnectionId>,
}

impl Handling {
    /// Adds nothing to the digest while all fields are empty, so that older releases get the same digest.
    fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        if *self == Self::default() {
            return mixer;
        }
        let late = self.late.iter().flat_map(|(worker, id)| [worker.0.into(), id.get().into()]);
        let denied = self.denied.iter().flat_map(|id| [id.node.0, id.boot.0, id.serial]);
        late.chain(denied)
            .fold(mixer.optional(self.since.map(|at| at.0)).flag(self.is_done), DigestHasher::word)
    }
}

/// Where a job is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    /// The job waits for a worker.
    #[default]
    Ready,
    /// A worker has the job.
    Open(OpenJob),
    /// The job has failed, and waits until this time.
    Paused(Timestamp),
    /// The job waits for a worker that may get it. At this time all workers are asked again.
    Withheld(Timestamp),
    /// The job has failed for good. The leader reads its message, for the dead letter.
    Dead(JobFailure),
}

/// A job at a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenJob {
    /// The worker's session.
    pub worker: SessionSlot,
    /// The job's packet identifier in the worker's session.
    pub packet_id: PacketId,
    /// 1 or 2.
    pub qos: QoS,
    /// Whether the worker has subscribed with `$share`.
    pub is_shared: bool,
    /// When the job counts as unanswered.
    pub deadline: Option<Timestamp>,
    /// Whether its handshake [is resumed](crate::receivers::session::inflight::InflightMessage::is_resumed). It then takes no place in the queue's window.
    pub is_resumed: bool,
}

impl KeyQueue {
    /// Ends the first job.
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

    /// The doublings of its size, if it has jobs that a limit may drop. The first job stays: a worker may have it.
    pub(super) fn size_class(&self) -> Option<u32> {
        (self.jobs.len() > 1 || self.backlog.is_some())
            .then(|| self.in_memory().plus(self.on_disk()).weight().max(1).ilog2())
    }

    /// Drops one job in memory, or some on disk. The key queue must have a [`size_class`](Self::size_class).
    pub(super) fn shed(&mut self, is_oldest: bool, wanted: Amount) -> (Option<Delivery>, Amount) {
        let in_memory = self.jobs.len();
        let dropped = match (&mut self.backlog, is_oldest) {
            (Some(backlog), false) => backlog.drop_newest().size,
            (Some(backlog), true) if in_memory < 2 => backlog.drop_oldest(wanted).size,
            (_, true) => return (self.remove(1), Amount::default()),
            (None, false) => return (self.remove(in_memory - 1), Amount::default()),
        };
        self.backlog.take_if(|backlog| backlog.messages() == 0);
        (None, dropped)
    }

    pub(super) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let mixer = mixer.word(self.attempts.into()).optional(self.backlog.as_deref().map(Backlog::digest));
        let mixer = match self.stage {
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
        self.jobs.iter().fold(self.handling.mix(mixer), |mixer, job| job.mix(mixer))
    }
}
