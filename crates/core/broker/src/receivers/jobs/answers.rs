//! How an attempt ends.
//!
//! | | QoS 1 | QoS 2 |
//! | --- | --- | --- |
//! | done | PUBACK | PUBCOMP |
//! | refused | tried again; dead for `$share` [MQTT-4.8.2-6] | the same |
//! | the worker may not get it | it waits for another | the same |
//! | no answer in time | tried again; a late answer counts | it waits |
//! | the connection ends | tried again at once | it waits for that session [MQTT-4.8.2-4] |
//! | the session ends | | dead: no other worker may get it [MQTT-4.8.2-5] |

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use quartet_packet::{PacketId, QoS};

use crate::mutant;
use crate::receivers::jobs::WorkQueues;
use crate::receivers::work_queue::key_queue::{KeyQueue, OpenJob, Stage};
use crate::receivers::work_queue::{ALL_IDS, KeyQueueName};
use crate::values::ack::{Ack, AckKind};
use crate::values::capability::Capability;
use crate::values::effect::effects::Effects;
use crate::values::mark::JobFailure;
use crate::values::receiver::SessionSlot;
use crate::values::undelivered::Undelivered;

/// Seconds after which the workers that may not get a job are asked again. Their rights may have changed.
const ASK_AGAIN: u32 = 30;

/// What follows a failure, unless it was the last attempt.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    AfterPause,
    AtOnce,
    Never,
}

impl WorkQueues<'_> {
    /// A message that a worker has not got yet has a new identifier.
    pub(crate) fn renumber(&mut self, worker: SessionSlot, old: PacketId, packet_id: PacketId) {
        let Some((name, open)) = self.open_jobs(worker, old..=old).next() else { return };
        self.change_key_queue(name, |key_queue| key_queue.stage = Stage::Open(OpenJob { packet_id, ..open }));
    }

    /// Ends the jobs that these acknowledgements have ended in a worker's session. `earliest` is the identifier and the
    /// sequence of the answered message that was sent first.
    pub(crate) fn jobs_answered(
        &mut self,
        worker: SessionSlot,
        acks: &[Ack],
        earliest: Option<(PacketId, u64)>,
        effects: &mut Effects,
    ) {
        for ack in acks
            .iter()
            .filter(|ack| !matches!(ack.kind, AckKind::PubRel | AckKind::Replayed | AckKind::Overdue))
        {
            let is_over = self
                .receivers
                .sessions
                .get(worker)
                .is_none_or(|session| !session.outbound.inflight().contains_key(&ack.packet_id));
            let Some((name, open)) = self.open_jobs(worker, ack.packet_id..=ack.packet_id).next() else {
                if is_over {
                    let is_done = ack.kind == AckKind::PubAck && ack.undelivered().is_none();
                    self.end_late_attempts(worker, ack.packet_id..=ack.packet_id, is_done, effects);
                }
                continue;
            };
            match (ack.kind, ack.undelivered()) {
                (AckKind::LeftOut, _) => self.fail(name, JobFailure::NotSent, Retry::Never, effects),
                _ if !is_over => {}
                (AckKind::PubComp, None) if open.is_resumed => {
                    self.finish_in_doubt(name, open.worker, effects)
                }
                (AckKind::PubAck | AckKind::PubComp, None) => self.finish_job(name, effects),
                (AckKind::PubAck | AckKind::PubRec, Some(_)) => {
                    self.fail(
                        name,
                        JobFailure::Refused,
                        if open.is_shared { Retry::Never } else { Retry::AfterPause },
                        effects,
                    );
                }
                // An earlier connection may have got it, or no worker ever can.
                (AckKind::Discard, _)
                    if [Undelivered::TOO_LARGE_AFTER_A_SEND, Undelivered::Damaged.code()]
                        .contains(&ack.reason) =>
                {
                    self.fail(name, JobFailure::NotSent, Retry::Never, effects)
                }
                (_, Some(Undelivered::ReceiverDenied))
                    if self.cluster.has(Capability::DeniedJobsKept)
                        && !mutant!(self.cluster.mutants, DeniedJobFails) =>
                {
                    self.withhold(name, worker, effects)
                }
                (AckKind::Discard, Some(Undelivered::TooLarge)) if self.another_may_take(name, worker) => {
                    self.withhold(name, worker, effects)
                }
                (AckKind::Discard | AckKind::Withheld, _) => {
                    self.fail(name, JobFailure::NotSent, Retry::AfterPause, effects)
                }
                _ => {}
            }
        }
        if let Some(earliest) = earliest.filter(|_| {
            self.cluster.has(Capability::TimeoutFollowsAnswers)
                && !mutant!(self.cluster.mutants, TimeoutWhileAnswering)
        }) {
            self.restart_next_clock(worker, earliest);
        }
    }

    /// Timed-out attempts have left the window of their worker, which may have done them after all.
    fn end_late_attempts(
        &mut self,
        worker: SessionSlot,
        ids: RangeInclusive<PacketId>,
        is_done: bool,
        effects: &mut Effects,
    ) {
        let late = self.receivers.collectors.queues().flat_map(|(slot, queue)| {
            queue.unanswered_at(worker, ids.clone()).map(move |attempt| (slot, attempt))
        });
        for (slot, attempt) in Vec::from_iter(late) {
            let Some(queue) = self.receivers.collectors.queue_mut(slot) else { continue };
            let (failed, key) =
                (queue.unanswered.remove(&attempt).flatten(), queue.indexes.late.get(&attempt).copied());
            if let Some(job) = failed.filter(|_| {
                is_done
                    && self.cluster.has(Capability::LateAnswers)
                    && !mutant!(self.cluster.mutants, DoneJobStaysFailed)
            }) {
                self.finish_failed(slot, job);
            }
            let Some(name) = key.map(|key| (slot, key)) else { continue };
            let stage = self.change_key_queue(name, |key_queue| {
                key_queue.handling.late.retain(|other| *other != attempt);
                key_queue.handling.is_done |= is_done;
                key_queue.stage
            });
            if is_done && !matches!(stage, Some(Stage::Open(_))) {
                self.finish_job(name, effects);
            }
        }
    }

    /// Whether a job that is too large for one worker may fit another.
    fn another_may_take(&self, (slot, key): KeyQueueName, worker: SessionSlot) -> bool {
        let queue =
            self.receivers.collectors.queue(slot).filter(|_| self.cluster.has(Capability::FairAttempts));
        let Some((queue, key_queue)) = queue.and_then(|queue| Some((queue, queue.key_queues.get(&key)?)))
        else {
            return false;
        };
        let size = key_queue.jobs.front().map_or(0, |job| job.size);
        self.receivers.workers(self.cluster, self.rights, queue).iter().any(|other| {
            let most =
                self.receivers.sessions.get(other.slot).and_then(|session| session.maximum_packet_size());
            other.slot != worker
                && key_queue.handling.denied.binary_search(&other.connection).is_err()
                && most.is_none_or(|most| most > size)
        })
    }

    /// A job was not sent, because its worker may not or cannot take it. That costs no attempt.
    fn withhold(&mut self, name: KeyQueueName, worker: SessionSlot, effects: &mut Effects) {
        let mut denied = self
            .change_key_queue(name, |key_queue| core::mem::take(&mut key_queue.handling.denied))
            .unwrap_or_default();
        denied.retain(|connection| self.receivers.sessions.indexes().owned_by(*connection).is_some());
        denied.extend(self.receivers.sessions.get(worker).and_then(|session| session.connection));
        denied.sort_unstable();
        denied.dedup();
        self.change_key_queue(name, |key_queue| key_queue.handling.denied = denied);
        self.end_attempt(name, Stage::Withheld(self.cluster.time.plus_seconds(ASK_AGAIN)), effects);
    }

    /// An open job goes on to this stage, unless an earlier attempt has done it.
    pub(crate) fn end_attempt(&mut self, name: KeyQueueName, stage: Stage, effects: &mut Effects) {
        let is_done = self.change_key_queue(name, |key_queue| {
            key_queue.stage = stage;
            key_queue.handling.is_done
        });
        if is_done == Some(true) {
            self.finish_job(name, effects);
        }
    }

    pub(crate) fn change_key_queue<R>(
        &mut self,
        (slot, key): KeyQueueName,
        change: impl FnOnce(&mut KeyQueue) -> R,
    ) -> Option<R> {
        Some(self.receivers.collectors.queue_mut(slot)?.change(key, change))
    }

    /// A worker's connection has ended, or with `for_good` its session. Returns the work that this cost.
    pub(crate) fn worker_lost(&mut self, worker: SessionSlot, for_good: bool, effects: &mut Effects) -> u32 {
        let has_jobs =
            self.receivers.sessions.get(worker).is_some_and(|session| session.outbound.held().jobs > 0);
        let moves_all = for_good || mutant!(self.cluster.mutants, OpenJobMoved);
        let mut lost = Vec::from_iter(
            self.open_jobs(worker, ALL_IDS).filter(|(_, open)| moves_all || open.qos == QoS::AtLeastOnce),
        );
        let sent = |open: &OpenJob| {
            self.receivers
                .sessions
                .get(worker)
                .and_then(|session| session.outbound.sequence_of(open.packet_id))
        };
        lost.sort_by_key(|(_, open)| sent(open));
        let current = lost.first().and_then(|_| self.current_job(worker));
        for (place, ((slot, key), open)) in lost.iter().enumerate() {
            match place {
                _ if open.qos == QoS::ExactlyOnce && for_good => {
                    self.fail((*slot, *key), JobFailure::WorkerLost, Retry::Never, effects)
                }
                // It was at work on the first one, which may have killed it. The others only waited there.
                0 if self.can_have_begun(worker, open.packet_id, current) => {
                    self.fail((*slot, *key), JobFailure::WorkerLost, Retry::AtOnce, effects)
                }
                _ => self.end_attempt((*slot, *key), Stage::Ready, effects),
            }
        }
        self.end_late_attempts(worker, ALL_IDS, false, effects);
        self.note_answered(worker, None);
        self.time_resumed_jobs(worker, false);
        if has_jobs && !mutant!(self.cluster.mutants, LostJobSentAgain) {
            let dropped =
                self.receivers.sessions.change(worker, |session| session.outbound.drop_jobs_at_qos1());
            dropped.into_iter().flatten().for_each(|handle| self.store.messages.release(handle, effects));
        }
        u32::try_from(lost.len()).unwrap_or(u32::MAX)
    }

    /// The jobs of a worker with these identifiers, of all queues.
    pub(crate) fn open_jobs(
        &self,
        worker: SessionSlot,
        ids: RangeInclusive<PacketId>,
    ) -> impl Iterator<Item = (KeyQueueName, OpenJob)> {
        self.receivers.collectors.queues().flat_map(move |(slot, queue)| {
            queue.open_at(worker, ids.clone()).map(move |(key, open)| ((slot, key), open))
        })
    }

    fn finish_job(&mut self, (slot, key): KeyQueueName, effects: &mut Effects) {
        let Some(queue) = self.receivers.collectors.queue_mut(slot) else { return };
        queue.progress.done += 1;
        queue
            .change(key, KeyQueue::finish)
            .into_iter()
            .for_each(|job| self.store.messages.release(job.handle, effects));
        self.queues().count_delivered(1);
    }

    pub(crate) fn fail(
        &mut self,
        (slot, key): KeyQueueName,
        failure: JobFailure,
        retry: Retry,
        effects: &mut Effects,
    ) {
        let (now, Some(queue)) = (self.cluster.time, self.receivers.collectors.queue_mut(slot)) else {
            return;
        };
        let attempts = queue
            .key_queues
            .get(&key)
            .map_or(0, |key_queue| key_queue.attempts)
            .saturating_add(1)
            .min(u32::MAX - 1);
        let stage = match retry {
            _ if attempts >= queue.rules.attempts => Stage::Dead(failure),
            Retry::Never => Stage::Dead(failure),
            Retry::AtOnce => Stage::Ready,
            Retry::AfterPause => Stage::Paused(queue.rules.next_attempt(attempts, now)),
        };
        queue.progress.failed += 1;
        queue.change(key, |key_queue| key_queue.attempts = attempts);
        self.end_attempt((slot, key), stage, effects);
    }
}
