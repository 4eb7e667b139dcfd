//! [`Line`]: the jobs of one key.

use alloc::boxed::Box;
use alloc::collections::VecDeque;

use quartet_packet::{PacketId, QoS};

use crate::stored::digest::DigestHasher;
use crate::{Backlog, Delivery, SessionSlot, Timestamp};

/// The jobs of one key, in order. It holds a reference to each that is in memory, also while a worker has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Line {
    /// The first ones.
    pub jobs: VecDeque<Delivery>,
    /// The others.
    pub backlog: Option<Box<Backlog>>,
    /// Where the first one is.
    pub stage: Stage,
    /// The attempts of the first one that have failed.
    pub attempts: u32,
}

/// Where a job is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    /// It waits for a worker.
    #[default]
    Ready,
    /// A worker has it.
    Open(OpenJob),
    /// It has failed, and waits until this time.
    Paused(Timestamp),
    /// It has failed for good. The leader reads its message, for the dead letter.
    Dead(JobFailure),
}

/// A job at a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenJob {
    /// The worker's session.
    pub worker: SessionSlot,
    /// Its identifier there.
    pub packet_id: PacketId,
    /// 1 or 2.
    pub qos: QoS,
    /// Whether the worker has subscribed with `$share`.
    pub is_shared: bool,
    /// When it counts as unanswered.
    pub deadline: Option<Timestamp>,
}

/// Why an attempt has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobFailure {
    /// The worker has answered with an error.
    Refused,
    /// It has not answered in time.
    Timeout,
    /// Its connection has ended, or at QoS 2 its session.
    WorkerLost,
    /// The job could not be sent to it: it is too large, or not allowed.
    NotSent,
}

impl JobFailure {
    /// All of them, in the order of their numbers on disk.
    pub const ALL: [Self; 4] = [Self::Refused, Self::Timeout, Self::WorkerLost, Self::NotSent];

    /// The reason in a dead letter.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::Timeout => "timeout",
            Self::WorkerLost => "worker-lost",
            Self::NotSent => "not-sent",
        }
    }
}

impl Line {
    /// Ends the first job.
    pub(super) fn finish(&mut self) -> Option<Delivery> {
        (self.stage, self.attempts) = (Stage::Ready, 0);
        self.jobs.pop_front()
    }

    pub(super) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let mixer = mixer.word(self.attempts.into()).optional(self.backlog.as_deref().map(Backlog::digest));
        let mixer = match self.stage {
            Stage::Ready => mixer.word(0),
            Stage::Open(OpenJob { worker, packet_id, qos, is_shared, deadline }) => {
                let mixer =
                    mixer.word(1).word(worker.0.into()).word(packet_id.get().into()).word(qos.value().into());
                mixer.flag(is_shared).optional(deadline.map(|at| at.0))
            }
            Stage::Paused(until) => mixer.word(2).word(until.0),
            Stage::Dead(failure) => mixer.word(3).bytes(failure.name().as_bytes()),
        };
        self.jobs.iter().fold(mixer, |mixer, job| job.mix(mixer))
    }
}
