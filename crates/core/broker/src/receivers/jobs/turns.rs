//! Decides which job is next, so that bad jobs cannot keep good ones from running.
//!
//! The oldest job goes first. But a job that keeps failing goes behind all jobs that wait at that moment. So a good job waits for a bounded
//! number of runs of each bad one.
//!
//! A job that got no answer twice is also a *suspect*. Of several unanswered jobs only the first loses an attempt (`begun.rs`), so a
//! worker gets its next suspect only when it has passed the last one. That way each run of a suspect counts.
//!
//! Slow workers and outages make suspects of good jobs. So a worker has time to answer late, and a suspect that succeeds clears others.

use alloc::vec::Vec;

use crate::mutant;
use crate::receivers::jobs::WorkQueues;
use crate::receivers::jobs::begun::CurrentJob;
use crate::receivers::work_queue::indexes::Place;
use crate::receivers::work_queue::key_queue::Stage;
use crate::receivers::work_queue::rules::{JobKey, MAX_DOUBLINGS};
use crate::receivers::work_queue::worker::Worker;
use crate::receivers::work_queue::{ALL_IDS, KeyQueueName, WorkQueue};
use crate::values::connection_id::ConnectionId;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};

/// A silent worker keeps its connection for this many attempts of its current job. A reconnect would lose its late answers.
const PATIENT_ATTEMPTS: u32 = 5;

/// The most suspects that one success clears. Their successes clear more, so this only bounds the work of one acknowledgement.
const MOST_CLEARED: usize = 64;

/// What a work queue with a free worker does next.
pub(crate) enum Next {
    /// Send the first job of this key to this worker.
    Job(u64, Worker),
    /// Take a job from the input queue.
    Incoming,
    /// Close this worker's connection. Its timed-out jobs keep it from taking a suspect.
    Close(ConnectionId),
}

impl WorkQueues<'_> {
    /// Records that a run of a job has not succeeded. The job goes to the back if it is a suspect, or if its pause has stopped growing.
    pub(crate) fn lose_turn(&mut self, (slot, key): KeyQueueName, was_silent: bool) {
        let next = self.store.messages.next().number();
        if let Some(queue) = self.receivers.collectors.queue_mut(slot)
            && queue.rules.key != JobKey::All
            && !self.cluster.replays(OldRule::BeforeProgress)
            && !mutant!(self.cluster.mutants, BadJobKeepsItsTurn)
        {
            queue.change(key, |key_queue| {
                let turn = &mut key_queue.handling.turn;
                turn.silences = turn.silences.saturating_add(was_silent.into());
                if turn.is_suspect() || key_queue.attempts > MAX_DOUBLINGS {
                    turn.behind = next;
                }
            });
        }
    }

    /// Called when a job is done. If it was a suspect, the workers were probably at fault, so the next suspects run like fresh jobs again.
    /// Each gets that chance once.
    pub(crate) fn clear_suspects_after(&mut self, (slot, done): KeyQueueName) {
        let Some(queue) =
            self.receivers.collectors.queue_mut(slot).filter(|queue| !queue.indexes.suspects.is_empty())
        else {
            return;
        };
        let turn = |key: &u64| {
            queue.key_queues.get(key).map(|key_queue| key_queue.handling.turn).unwrap_or_default()
        };
        if !turn(&done).is_suspect() && !turn(&done).was_cleared {
            return;
        }
        let next = queue.indexes.suspects.iter().take(MOST_CLEARED).map(|place| place.key);
        for key in Vec::from_iter(next.filter(|key| !turn(key).was_cleared)) {
            queue.change(key, |key_queue| {
                let turn = &mut key_queue.handling.turn;
                (turn.silences, turn.was_cleared) = (1, true);
            });
        }
    }

    pub(crate) fn is_suspect(&self, (slot, key): KeyQueueName) -> bool {
        let key_queue = self.receivers.collectors.queue(slot).and_then(|queue| queue.key_queues.get(&key));
        key_queue.is_some_and(|key_queue| key_queue.handling.turn.is_suspect())
    }

    /// Chooses the next step while `free` can take a job. `suspects_wait` is set once no worker can take a suspect, so that one dispatch
    /// searches the workers in vain only once.
    pub(crate) fn next_turn(&self, slot: SessionSlot, free: Worker, suspects_wait: &mut bool) -> Next {
        let Some(queue) = self.receivers.collectors.queue(slot) else { return Next::Incoming };
        let is_due = |place: &&Place| place.sent_back.is_none() || !self.has_incoming_before(slot, place);
        let ready = queue.indexes.ready.first();
        if let Some(suspect) = queue.indexes.suspects.first().filter(is_due)
            && ready.is_none_or(|ready| suspect < ready)
            && !*suspects_wait
        {
            match self.place_suspect(slot, queue, suspect) {
                Some(next) => return next,
                None => *suspects_wait = true,
            }
        }
        ready.filter(is_due).map_or(Next::Incoming, |place| Next::Job(place.key, free))
    }

    /// Whether the input queue has a job whose turn comes before `place`. One on disk may be such a job.
    fn has_incoming_before(&self, slot: SessionSlot, place: &Place) -> bool {
        self.receivers.queue(QueueName::Session(slot)).is_some_and(|input| {
            !input.is_empty() && input.front().is_none_or(|job| job.handle().number() <= place.number)
        }) && self.receivers.admits_next_job(slot)
    }

    /// Finds a worker for a suspect, or else a step for one that has only timed-out jobs.
    fn place_suspect(&self, slot: SessionSlot, queue: &WorkQueue, suspect: &Place) -> Option<Next> {
        let roster = self.receivers.collectors.rosters.by_queue.get(&slot)?;
        let free = roster.ranked.iter().filter_map(|(_, slot)| Some(roster.workers.get(slot)?.0));
        if let Some(worker) = free.clone().find(|worker| self.takes_suspect(queue, *worker, suspect)) {
            return Some(Next::Job(suspect.key, worker));
        }
        free.filter(|worker| worker.timed_out > 0 && queue.indexes.open_counts(worker.slot) == [0, 0])
            .find_map(|worker| self.step_for_silent(slot, worker))
    }

    /// A silent worker gets its current job again, or waits for that. When the job has had its attempts, only a reconnect lets another
    /// become the current one.
    fn step_for_silent(&self, slot: SessionSlot, worker: Worker) -> Option<Next> {
        let current = self.current_job(worker.slot).and_then(|CurrentJob { id, .. }| {
            self.receivers.collectors.queues_that_gave_jobs_to(worker.slot).find_map(|(at, queue)| {
                let open = || queue.open_at(worker.slot, id..=id).next().map(|(key, _)| key);
                let key = queue.indexes.late.get(&(worker.slot, id)).copied().or_else(open)?;
                let job = queue.key_queues.get(&key).filter(|job| job.attempts < PATIENT_ATTEMPTS)?;
                Some((at, key, job.stage, queue.rules.timeout.saturating_mul(PATIENT_ATTEMPTS)))
            })
        });
        match current {
            Some((at, key, Stage::Ready, _)) if at == slot => Some(Next::Job(key, worker)),
            Some((_, _, Stage::Open(open), _)) if open.deadline.is_some() => None,
            Some((_, _, Stage::Paused(until), longest))
                if until <= self.cluster.time.plus_seconds(longest) =>
            {
                None
            }
            _ => Some(Next::Close(worker.connection)),
        }
    }

    /// Whether a worker has passed all other suspects and timed-out jobs, and keeps half of its usable window for fresh keys.
    fn takes_suspect(&self, queue: &WorkQueue, worker: Worker, suspect: &Place) -> bool {
        let Some(session) = self.receivers.sessions.get(worker.slot) else { return false };
        if mutant!(self.cluster.mutants, SuspectsRunTogether) {
            return queue.load(worker, session).is_some();
        }
        let (answered, mut suspects) = (self.latest_answered(worker.slot), 1);
        for (slot, other) in self.receivers.collectors.queues_that_gave_jobs_to(worker.slot) {
            let is_passed = |id| session.outbound.sequence_of(id) <= answered;
            let is_own =
                |attempt| other.name == queue.name && other.indexes.late.get(&attempt) == Some(&suspect.key);
            if !other
                .unanswered_at(worker.slot, ALL_IDS)
                .all(|attempt| is_passed(attempt.1) || is_own(attempt))
            {
                return false;
            }
            for (key, open) in other.open_at(worker.slot, ALL_IDS) {
                if self.is_suspect((slot, key)) {
                    if !is_passed(open.packet_id) {
                        return false;
                    }
                    suspects += u64::from(other.name == queue.name);
                }
            }
        }
        let usable = queue.window_of(&worker, session).saturating_sub(worker.timed_out);
        queue.load(worker, session).is_some()
            && (2 * suspects <= usable
                || queue.indexes.open_counts(worker.slot) == [0, 0]
                    && worker.timed_out == worker.timed_out_elsewhere)
    }
}
