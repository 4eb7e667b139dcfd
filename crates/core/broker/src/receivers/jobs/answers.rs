//! Handles the end of an attempt to deliver a job. The table shows what happens to the job; "dead" means permanently failed.
//!
//! | | QoS 1 | QoS 2 |
//! | --- | --- | --- |
//! | done | PUBACK | PUBCOMP |
//! | rejected by the worker | retried; dead for `$share` [MQTT-4.8.2-6] | the same |
//! | the worker cannot receive the job | waits for another worker | the same |
//! | timeout | retried; a late PUBACK still completes the job | keeps waiting |
//! | the connection ends | retried at once | waits for that session [MQTT-4.8.2-4] |
//! | the session ends | | dead: no other worker may get it [MQTT-4.8.2-5] |

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use quartet_packet::{PacketId, QoS};

use crate::mutant;
use crate::receivers::jobs::WorkQueues;
use crate::receivers::work_queue::key_queue::{KeyQueue, OpenJob, Stage};
use crate::receivers::work_queue::{ALL_IDS, KeyQueueName};
use crate::values::ack::{Ack, AckKind};
use crate::values::effect::effects::Effects;
use crate::values::mark::JobFailure;
use crate::values::old_rule::OldRule;
use crate::values::receiver::SessionSlot;
use crate::values::undelivered::Undelivered;

/// How long until a job is offered again to the workers that could not receive it. Their permissions may have changed by then.
const WITHHOLD_SECONDS: u32 = 30;

/// When a failed job is retried, provided that it has attempts left.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    AfterPause,
    AtOnce,
    Never,
}

/// How a worker was lost.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WorkerLoss {
    Connection,
    /// Its connection has ended in a graceful stop of its node. No job is to blame for that.
    NodeStop,
    Session,
}

impl WorkQueues<'_> {
    /// Records the new packet identifier of a job that is assigned to a worker but not yet received by it. Identifiers can change after a
    /// restore or promotion, to avoid those that the client may still hold.
    pub(crate) fn renumber(&mut self, worker: SessionSlot, old: PacketId, packet_id: PacketId) {
        let Some((name, open)) = self.open_jobs(worker, old..=old).next() else { return };
        self.change_key_queue(name, |key_queue| key_queue.stage = Stage::Open(OpenJob { packet_id, ..open }));
    }

    /// Completes or fails the jobs that a worker has acknowledged in `acks`, which its session must have processed already. `earliest` is
    /// the packet identifier and send sequence number of the oldest acknowledged message. It is used to restart the timeout of the worker's
    /// next job.
    pub(crate) fn jobs_answered(
        &mut self,
        worker: SessionSlot,
        acks: &[Ack],
        earliest: Option<(PacketId, u64)>,
        effects: &mut Effects,
    ) {
        for ack in acks.iter().filter(|ack| ack.kind.answers_delivery()) {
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
                // Do not retry: either an earlier connection may have received the job, or the message is damaged and can never be sent.
                (AckKind::Discard, _)
                    if [Undelivered::TOO_LARGE_AFTER_A_SEND, Undelivered::Damaged.code()]
                        .contains(&ack.reason) =>
                {
                    self.fail(name, JobFailure::NotSent, Retry::Never, effects)
                }
                (_, Some(Undelivered::ReceiverDenied))
                    if !self.cluster.replays(OldRule::BeforeDeniedJobsKept)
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
        if let Some((id, sequence)) = earliest.filter(|_| {
            !self.cluster.replays(OldRule::BeforeTimeoutFollowsAnswers)
                && !mutant!(self.cluster.mutants, TimeoutWhileAnswering)
        }) {
            self.restart_next_timeout(worker, id, sequence);
        }
    }

    /// Stops waiting for a late answer to jobs that timed out at this worker, because the packet identifiers in `ids` are no longer in
    /// flight. If `is_done`, the worker has acknowledged them after all, and the jobs count as done.
    fn end_late_attempts(
        &mut self,
        worker: SessionSlot,
        ids: RangeInclusive<PacketId>,
        is_done: bool,
        effects: &mut Effects,
    ) {
        let late = self.receivers.collectors.queues_that_gave_jobs_to(worker).flat_map(|(slot, queue)| {
            queue.unanswered_at(worker, ids.clone()).map(move |attempt| (slot, attempt))
        });
        for (slot, attempt) in Vec::from_iter(late) {
            let Some(queue) = self.receivers.collectors.queue_mut(slot) else { continue };
            let (failed, key) =
                (queue.unanswered.remove(&attempt).flatten(), queue.indexes.late.get(&attempt).copied());
            if let Some(job) = failed.filter(|_| {
                is_done
                    && !self.cluster.replays(OldRule::BeforeLateAnswers)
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
        let queue = self
            .receivers
            .collectors
            .queue(slot)
            .filter(|_| !self.cluster.replays(OldRule::BeforeFairAttempts));
        let Some((queue, key_queue)) = queue.and_then(|queue| Some((queue, queue.key_queues.get(&key)?)))
        else {
            return false;
        };
        let size = key_queue.jobs.front().map_or(0, |job| job.size);
        self.receivers.workers(self.cluster, self.rights, queue).iter().any(|other| {
            let max_size =
                self.receivers.sessions.get(other.slot).and_then(|session| session.maximum_packet_size());
            other.slot != worker
                && key_queue.handling.denied.binary_search(&other.connection).is_err()
                && max_size.is_none_or(|max_size| max_size > size)
        })
    }

    /// Holds a job for other workers, because the ACL or the packet size prevented sending it to `worker`. This uses up no attempt.
    fn withhold(&mut self, name: KeyQueueName, worker: SessionSlot, effects: &mut Effects) {
        let mut denied = self
            .change_key_queue(name, |key_queue| core::mem::take(&mut key_queue.handling.denied))
            .unwrap_or_default();
        denied.retain(|connection| self.receivers.sessions.indexes().owned_by(*connection).is_some());
        denied.extend(self.receivers.sessions.get(worker).and_then(|session| session.connection));
        denied.sort_unstable();
        denied.dedup();
        self.change_key_queue(name, |key_queue| key_queue.handling.denied = denied);
        self.end_attempt(name, Stage::Withheld(self.cluster.time.plus_seconds(WITHHOLD_SECONDS)), effects);
    }

    /// Ends a worker's attempt at a job, and gives the job its next state, `stage`. If an earlier, timed-out attempt was acknowledged in
    /// the meantime, completes the job instead.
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

    /// Retries or fails the jobs of a worker whose connection has ended. QoS 2 jobs stay with the worker while its session lasts.
    /// Returns the number of affected jobs, as a measure of the work done.
    pub(crate) fn worker_lost(
        &mut self,
        worker: SessionSlot,
        loss: WorkerLoss,
        effects: &mut Effects,
    ) -> u32 {
        let session_ended = loss == WorkerLoss::Session;
        let has_jobs = self
            .receivers
            .sessions
            .get(worker)
            .is_some_and(|session| session.outbound.inflight_totals().jobs > 0);
        let moves_all = session_ended || mutant!(self.cluster.mutants, OpenJobMoved);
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
        let was_at_suspect =
            loss != WorkerLoss::NodeStop && lost.first().is_some_and(|(name, _)| self.is_suspect(*name));
        for (index, ((slot, key), open)) in lost.iter().enumerate() {
            match index {
                _ if open.qos == QoS::ExactlyOnce && session_ended => {
                    self.fail((*slot, *key), JobFailure::WorkerLost, Retry::Never, effects)
                }
                // Only the first job uses up an attempt, because it may have crashed the worker. The later jobs were only waiting.
                0 if loss != WorkerLoss::NodeStop && self.can_have_begun(worker, open.packet_id, current) => {
                    self.fail((*slot, *key), JobFailure::WorkerLost, Retry::AtOnce, effects)
                }
                _ => {
                    // Otherwise this job could follow bad ones from one crashing worker to the next.
                    if was_at_suspect {
                        self.lose_turn((*slot, *key), true);
                    }
                    self.end_attempt((*slot, *key), Stage::Ready, effects)
                }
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

    /// The unfinished jobs, from all work queues, that are assigned to `worker` under a packet identifier in `ids`.
    pub(crate) fn open_jobs(
        &self,
        worker: SessionSlot,
        ids: RangeInclusive<PacketId>,
    ) -> impl Iterator<Item = (KeyQueueName, OpenJob)> {
        self.receivers.collectors.queues_that_gave_jobs_to(worker).flat_map(move |(slot, queue)| {
            queue.open_at(worker, ids.clone()).map(move |(key, open)| ((slot, key), open))
        })
    }

    fn finish_job(&mut self, (slot, key): KeyQueueName, effects: &mut Effects) {
        self.clear_suspects_after((slot, key));
        let Some(queue) = self.receivers.collectors.queue_mut(slot) else { return };
        queue.progress.done += 1;
        queue
            .change(key, KeyQueue::finish)
            .into_iter()
            .for_each(|job| self.store.messages.release(job.handle, effects));
        self.queues().count_delivered(1);
    }

    /// Counts a failed attempt for the first job of a key, and either schedules a retry or marks the job as permanently failed.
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
        self.lose_turn((slot, key), matches!(failure, JobFailure::Timeout | JobFailure::WorkerLost));
        self.end_attempt((slot, key), stage, effects);
    }
}
