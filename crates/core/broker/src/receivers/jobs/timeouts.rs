//! Times out unacknowledged jobs, and ends the pauses between retries.
//!
//! A worker processes its jobs in sequence, so a job must not time out while the worker is still acknowledging earlier jobs. An
//! acknowledgement restarts only the timeout of the next job, so its cost does not depend on the window size. The deadlines of later jobs
//! are extended when they are reached.

use alloc::vec::Vec;

use quartet_packet::{PacketId, QoS};

use crate::mutant;
use crate::receivers::jobs::WorkQueues;
use crate::receivers::jobs::answers::Retry;
use crate::receivers::jobs::begun::CurrentJob;
use crate::receivers::work_queue::key_queue::{KeyQueue, OpenJob, Stage};
use crate::receivers::work_queue::rules::WorkRules;
use crate::receivers::work_queue::{ALL_IDS, KeyQueueName, WorkQueue};
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::mark::JobFailure;
use crate::values::old_rule::OldRule;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::Timestamp;

impl KeyQueue {
    fn set_deadline(&mut self, at: Option<Timestamp>) {
        if let Stage::Open(open @ OpenJob { deadline: Some(_), .. }) = &mut self.stage {
            open.deadline = at;
        }
    }
}

impl WorkQueue {
    /// Applies a change of the rules to existing jobs. A changed timeout restarts at `now` for open QoS 1 jobs, and a shorter pause brings
    /// pending retries forward.
    pub(crate) fn apply_new_times(&mut self, before: &WorkRules, now: Timestamp) {
        let rules = self.rules.clone();
        if (rules.timeout, rules.pause) == (before.timeout, before.pause) {
            return;
        }
        for key in Vec::from_iter(self.key_queues.keys().copied()) {
            self.change(key, |KeyQueue { stage, attempts, .. }| match stage {
                Stage::Open(open) if open.qos == QoS::AtLeastOnce && rules.timeout != before.timeout => {
                    open.deadline = rules.deadline(now)
                }
                Stage::Paused(until) => *until = rules.next_attempt(*attempts, now).min(*until),
                Stage::Ready | Stage::Open(_) | Stage::Withheld(_) | Stage::Dead(_) => {}
            });
        }
    }
}

impl WorkQueues<'_> {
    /// Restarts the timeout of a worker's next job, after the worker has acknowledged the message with packet identifier `id` and send
    /// sequence number `sequence`.
    pub(crate) fn restart_next_timeout(&mut self, worker: SessionSlot, id: PacketId, sequence: u64) {
        let (now, Some(session)) = (self.cluster.time, self.receivers.sessions.get(worker)) else { return };
        // Find the next job separately for each QoS. A QoS 2 job has no timeout, so choosing it would give the QoS 1 jobs after it no extra
        // time.
        let lanes = self.receivers.collectors.queues_that_gave_jobs_to(worker).flat_map(|(slot, queue)| {
            let counts =
                [QoS::AtLeastOnce, QoS::ExactlyOnce].into_iter().zip(queue.indexes.open_counts(worker));
            counts.filter(|(_, count)| *count > 0).map(move |(qos, _)| (slot, queue, qos))
        });
        let next = lanes.filter_map(|(slot, queue, qos)| {
            // Packet identifiers wrap around, so search upwards from `id` and then from the start.
            let mut jobs =
                queue.open_at(worker, id..=PacketId::MAX).chain(queue.open_at(worker, PacketId::MIN..=id));
            Some((
                slot,
                jobs.find(|(_, open)| {
                    open.qos == qos
                        && !open.is_resumed
                        && session.outbound.sequence_of(open.packet_id) > Some(sequence)
                })?
                .0,
            ))
        });
        for (slot, key) in Vec::from_iter(next) {
            let Some(queue) = self.receivers.collectors.queue_mut(slot) else { continue };
            let deadline = queue.rules.deadline(now);
            queue.change(key, |key_queue| {
                key_queue.set_deadline(deadline);
                if key_queue.attempts == 0 {
                    key_queue.handling.since = Some(now);
                }
            });
        }
    }

    /// Handles the due timers of a work queue. Jobs that waited for a retry or for a suitable worker become ready to send, and
    /// unacknowledged attempts time out. Returns the connections of stuck workers, which must be closed.
    pub(crate) fn handle_job_deadlines(
        &mut self,
        slot: SessionSlot,
        steps: &mut u32,
        effects: &mut Effects,
    ) -> Vec<ConnectionId> {
        let mut stuck = Vec::new();
        while *steps > 0
            && let Some(queue) = self.receivers.collectors.queue(slot)
            && let Some((_, key)) =
                queue.indexes.deadlines.first().copied().filter(|(at, _)| *at <= self.cluster.time)
        {
            *steps -= 1;
            match queue.key_queues.get(&key).map(|key_queue| key_queue.stage) {
                Some(Stage::Open(open))
                    if !self.cluster.replays(OldRule::BeforeTimeoutFollowsAnswers)
                        && !mutant!(self.cluster.mutants, TimeoutWhileAnswering) =>
                {
                    stuck.extend(self.check_worker_deadlines(slot, open.worker, steps, effects))
                }
                Some(Stage::Open(open)) => self.time_out((slot, key), open, None, effects),
                _ => {
                    _ = self.change_key_queue((slot, key), |key_queue| {
                        key_queue.stage = Stage::Ready;
                        key_queue.handling.denied.clear();
                    })
                }
            }
        }
        stuck
    }

    /// Times out a worker's overdue jobs. A worker processes jobs in order, so each deadline is first extended to at least that of the
    /// preceding job. Returns the worker's connection if it is stuck and must be closed.
    fn check_worker_deadlines(
        &mut self,
        slot: SessionSlot,
        worker: SessionSlot,
        steps: &mut u32,
        effects: &mut Effects,
    ) -> Option<ConnectionId> {
        let (queue, session) =
            self.receivers.collectors.queue(slot).zip(self.receivers.sessions.get(worker))?;
        let (connection, mut is_stuck) = (self.cluster.live(session), false);
        let mut jobs =
            Vec::from_iter(queue.open_at(worker, ALL_IDS).filter(|(_, open)| open.deadline.is_some()));
        jobs.sort_by_key(|(_, open)| session.outbound.sequence_of(open.packet_id));
        let (current, mut deadline) = (self.current_job(worker), None);
        for (key, open) in jobs {
            *steps = steps.saturating_sub(1);
            deadline = deadline.max(open.deadline);
            if deadline <= Some(self.cluster.time) {
                self.time_out((slot, key), open, current, effects);
                is_stuck |= !self.can_have_begun(worker, open.packet_id, current)
                    && self.is_at_ended_job(worker, (slot, key), current);
            } else if deadline != open.deadline {
                self.change_key_queue((slot, key), |key_queue| key_queue.set_deadline(deadline));
            }
        }
        connection.filter(|_| is_stuck)
    }

    /// Ends an attempt that has timed out. The message stays in the worker's in-flight window, so the worker may still acknowledge it.
    fn time_out(
        &mut self,
        name: KeyQueueName,
        open: OpenJob,
        current: Option<CurrentJob>,
        effects: &mut Effects,
    ) {
        self.receivers.collectors.rosters.mark_stale(open.worker, core::iter::empty());
        if open.is_resumed {
            return self.finish_in_doubt(name, open.worker, effects);
        }
        if !self.cluster.replays(OldRule::BeforeLateAnswers)
            && !mutant!(self.cluster.mutants, LateAnswerIgnored)
            && let Some(queue) = self.receivers.collectors.queue_mut(name.0)
        {
            let attempt = (open.worker, open.packet_id);
            queue.unanswered.insert(attempt, None);
            queue.change(name.1, |key_queue| key_queue.handling.late.push(attempt));
        }
        if self.can_have_begun(open.worker, open.packet_id, current) {
            self.fail(name, JobFailure::Timeout, Retry::AfterPause, effects);
        } else {
            self.lose_turn(name, true);
            self.end_attempt(name, Stage::Ready, effects);
        }
    }
}
