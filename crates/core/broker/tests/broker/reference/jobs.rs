//! The reference model's work queues, written from docs/queues-reference.md.
//!
//! Queue `a` publishes dead letters, and orders its jobs by key. The operator may change how the key is derived, but the jobs of one topic
//! always stay in order. Queue `b` has neither dead letters nor keys.

use std::collections::BTreeSet;

use crate::reference::features::Feature;
use crate::reference::model::{
    Answer, DEAD_LETTERS, Debt, MessageSpec, Model, Outcome, Owner, RUNNER, Sent, Sub, require,
};

pub(crate) const ATTEMPTS: u32 = 3;

/// The seconds that a worker has to acknowledge a job.
pub(crate) const TIMEOUT: u64 = 5;
/// The maximum seconds until the broker offers a job again after an attempt that is not a failure, for example one that never reached the
/// worker.
const REOFFER_AFTER: u64 = 30;

/// The model's state of one job in a work queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct Job {
    /// An upper bound on the number of failed attempts.
    failures: u32,
    /// An upper bound on the runs without an answer. From the second on, the job waits for a worker that has answered all others.
    silences: u32,
    /// The job's timer, in seconds of test time. While a worker has the job, this is when its acknowledgement timeout started. Otherwise it
    /// is the latest time at which the job becomes ready for another attempt.
    clock: u64,
    /// The workers whose attempts timed out but who may still acknowledge the job, each with its packet identifier.
    late: Vec<(usize, u16)>,
    is_done: bool,
    /// Whether a delivery of the job was blocked as unauthorized or too large for its worker. The broker may then skip some workers when it
    /// offers the job again.
    was_withheld: bool,
    /// Whether the job must not be sent to another worker, for example because the outcome of a QoS 2 attempt is unknown.
    is_final: bool,
    /// Whether the job is in the queue's list of failed jobs.
    pub(crate) is_listed: bool,
    /// Jobs with the same key run in order, and an operator can change how keys are derived. This is the number of such changes before the
    /// job arrived.
    pub(crate) key: usize,
    /// Whether an operator has retried the job after it failed. A retried job keeps its original ordering key, even if the queue now
    /// derives keys differently.
    is_retried: bool,
    /// Whether a subscriber has acknowledged the dead letter that was published when the job failed. The broker may then delete the job.
    pub(crate) is_letter_acked: bool,
}

impl Job {
    pub(crate) fn with_key(key: usize) -> Self {
        Self { key, ..Self::default() }
    }
}

impl Debt {
    fn end_attempt(&mut self, now: u64, has_failed: bool) {
        self.holder = None;
        self.job.failures += u32::from(has_failed);
        self.job.clock = now + if has_failed { 1 << ATTEMPTS } else { REOFFER_AFTER };
    }
}

impl Sent {
    fn belongs_to(&self, queue: &str) -> bool {
        matches!(self.sub, Sub::Worker(name) | Sub::Shared(name) if name == queue)
    }
}

impl Model {
    /// Returns the jobs that must finish before the job `self.debts[at]` may start: the earlier ones with the same ordering key.
    fn earlier_jobs(&self, at: usize) -> impl Iterator<Item = &Debt> {
        let debt = &self.debts[at];
        self.debts[..at].iter().filter(move |other| {
            other.owner == Owner::Queue("a")
                && other.spec.topic == debt.spec.topic
                && !other.job.is_listed
                && (other.job.key == debt.job.key || !(other.job.is_retried || debt.job.is_retried))
        })
    }

    /// Whether a job may be blocked because an operator has changed how the queue derives ordering keys. To preserve their order, jobs from
    /// before the change may have to finish first.
    fn may_wait_for_old_keys(&self, at: usize) -> bool {
        let debt = &self.debts[at];
        let mut earlier =
            self.debts[..at].iter().filter(|other| other.owner == debt.owner && !other.job.is_listed);
        let is_old = |debt: &Debt| debt.job.key != self.key_changes;
        debt.owner == Owner::Queue("a") && earlier.any(|other| is_old(other) || is_old(debt))
    }

    /// Whether the worker may have started a job, so that a timeout may count as a failed attempt. That is the case if the worker has
    /// answered a later job, or if this job is the next one for it to answer.
    fn can_have_begun(&self, client: usize, debt: &Debt) -> bool {
        let session = &self.sessions[client];
        let next = session.inbox.iter().find(|sent| sent.attempt > 0 && sent.id > session.latest_answered);
        next.is_none_or(|next| {
            next.number == debt.spec.number || debt.holder.is_some_and(|(_, id, _)| id < next.id)
        })
    }

    /// Returns the work queue that still awaits the client's answer to this delivery of a job. `None` if the attempt has ended, for example
    /// by a timeout.
    fn open_in(&self, client: usize, sent: &Sent) -> Option<Owner> {
        self.debts
            .iter()
            .find(|debt| debt.by == Feature::Job && debt.holder == Some((client, sent.id, sent.qos)))
            .map(|debt| debt.owner)
    }

    fn has_free_slot(&self, client: usize, name: &'static str) -> bool {
        let (session, queue) = (&self.sessions[client], Owner::Queue(name));
        let counted = session.inbox.iter().filter(|sent| sent.attempt > 0 && sent.belongs_to(name));
        let is_in_doubt = !session.is_persistent
            && session.inbox.iter().any(|sent| sent.qos == 2 && self.open_in(client, sent) == Some(queue));
        counted.count() < self.queues[name] && session.inbox.len() < session.window && !is_in_doubt
    }

    /// Checks that the job `self.debts[at]` may be sent to this worker, and starts its timeout.
    pub(crate) fn hand_out(&mut self, at: usize, client: usize, sent: Sent) -> Outcome {
        let debt @ Debt { job, owner, .. } = &self.debts[at];
        require(
            matches!(owner, Owner::Queue(name) if self.has_free_slot(client, name)),
            "a worker has a window",
            sent,
        )?;
        require(!job.is_listed && !job.is_final, "a job in doubt goes to no other worker", debt)?;
        require(sent.attempt <= ATTEMPTS.min(job.failures + 1), "only a failure costs an attempt", debt)?;
        require(
            self.earlier_jobs(at).all(|other| !other.is_required && other.holder.is_none()),
            "the jobs of a key keep their order",
            debt,
        )?;
        (self.debts[at].job.clock, self.debts[at].job.failures) = (self.now, sent.attempt - 1);
        Ok(())
    }

    /// Restarts the timeouts of the jobs sent after the packet `answered`. A job does not time out while its worker answers earlier
    /// messages.
    pub(crate) fn restart_clocks(&mut self, client: usize, answered: u16) {
        for later in self.sessions[client].inbox.iter().skip_while(|sent| sent.id != answered) {
            self.debts
                .iter_mut()
                .filter(|debt| debt.holder == Some((client, later.id, 1)))
                .for_each(|debt| debt.job.clock = self.now);
        }
    }

    /// Records a worker's answer to a job. `at` is the job's index among the expected deliveries (`debts`), or `None` if the attempt has
    /// timed out.
    pub(crate) fn answer_job(&mut self, at: Option<usize>, client: usize, sent: Sent, answer: Answer) {
        if matches!(answer, Answer::Done | Answer::Refused) {
            let latest = &mut self.sessions[client].latest_answered;
            *latest = sent.id.max(*latest);
        }
        let is_free = answer == Answer::Withheld
            || answer == Answer::TooLarge && at.is_some_and(|at| self.fits_another_worker(&self.debts[at]));
        if let Some(debt) = at.map(|at| &mut self.debts[at]) {
            debt.end_attempt(self.now, !is_free);
            // The model does not know which workers the broker has left out. So this may have been no failure, but a longer wait.
            if answer == Answer::TooLarge && debt.job.was_withheld {
                debt.job.clock = self.now + REOFFER_AFTER;
            }
            debt.job.is_done |= answer == Answer::Done;
            debt.job.was_withheld |= is_free;
            debt.job.is_final = answer == Answer::LeftOut
                || answer == Answer::TooLarge && sent.dup && sent.qos == 2
                || answer == Answer::Refused && matches!(sent.sub, Sub::Shared(_));
        }
        for job in self.debts.iter_mut().map(|debt| &mut debt.job) {
            job.is_done |= job.late.extract_if(.., |late| *late == (client, sent.id)).count() > 0
                && answer == Answer::Done;
        }
        self.forget_done();
    }

    fn fits_another_worker(&self, debt: &Debt) -> bool {
        let Owner::Queue(name) = debt.owner else { return false };
        let mut workers = self
            .eligible_members(Sub::Worker(name), debt.spec)
            .chain(self.eligible_members(Sub::Shared(name), debt.spec));
        !debt.job.was_withheld && workers.any(|worker| self.sessions[worker].is_connected)
    }

    pub(crate) fn time_out(&mut self) {
        for at in 0..self.debts.len() {
            let debt = &self.debts[at];
            if let Some((client, id, 1)) = debt.holder
                && debt.by == Feature::Job
                && debt.job.clock + TIMEOUT <= self.now
            {
                let (has_begun, debt) = (self.can_have_begun(client, debt), &mut self.debts[at]);
                debt.job.late.push((client, id));
                debt.job.silences += 1;
                debt.end_attempt(self.now, has_begun);
                self.coverage.entry(debt.spec.number).or_default().add(Feature::BadWorker);
            }
        }
        self.forget_done();
    }

    /// Fails a worker's open attempts at this QoS. QoS 1 attempts fail when the connection ends, and QoS 2 attempts when the session ends.
    pub(crate) fn lose_worker(&mut self, client: usize, qos: u8) {
        for debt in self.debts.iter_mut().filter(|debt| debt.by == Feature::Job) {
            debt.job.late.retain(|late| late.0 != client);
            if debt.holder.is_some_and(|holder| (holder.0, holder.2) == (client, qos)) {
                debt.end_attempt(self.now, true);
                debt.job.is_final = qos == 2;
                debt.job.silences += 1;
            }
        }
        self.forget_done();
    }

    fn forget_done(&mut self) {
        self.debts.retain(|debt| !debt.job.is_done || debt.holder.is_some());
    }

    /// Whether the job is in the queue that publishes dead letters.
    pub(crate) fn gets_dead_letter(&self, number: usize) -> bool {
        self.debts.iter().any(|debt| debt.owner == Owner::Queue("a") && debt.spec.number == number)
    }

    /// Checks that the broker was right to give up on a job, and updates the model. `is_listed` says whether the broker lists the job as
    /// failed, and `is_published` whether it published a dead letter.
    pub(crate) fn give_up_job(&mut self, number: usize, is_listed: bool, is_published: bool) -> Outcome {
        let Some(at) =
            self.debts.iter().position(|debt| debt.by == Feature::Job && debt.spec.number == number)
        else {
            return require(false, "a job that is done does not fail", number);
        };
        let debt = self.debts[at].clone();
        let (has_expired, letter) = (
            debt.until <= self.now,
            MessageSpec { topic: DEAD_LETTERS, qos: 2, retain: false, expires: false, ..debt.spec },
        );
        require(
            debt.holder.is_none() && (debt.job.is_final || debt.job.failures >= ATTEMPTS || has_expired),
            "a job has all its attempts",
            &debt,
        )?;
        let is_lasting = |owner| match owner {
            Owner::Stream | Owner::Queue(_) => true,
            Owner::Session(client) => client != RUNNER && self.sessions[client].is_persistent,
            Owner::Group(name) => self
                .sessions
                .iter()
                .any(|member| member.is_persistent && member.subs.contains(&Sub::Shared(name))),
            Owner::Timers(_) => false,
        };
        let receivers = self.debts_for(letter);
        let is_safe = is_published && receivers.iter().any(|debt| debt.qos > 0 && is_lasting(debt.owner));
        require(
            is_listed || is_safe || has_expired,
            "a failed job stays until a receiver keeps its dead letter",
            &debt,
        )?;
        require(
            !(is_listed && is_published && self.is_streamed(DEAD_LETTERS)),
            "a job whose dead letter is in a stream does not stay",
            &debt,
        )?;
        if debt.owner == Owner::Queue("a") {
            let is_full = !self.apply_limits(&receivers).is_empty();
            require(is_published || is_full, "only a full receiver refuses a dead letter", &debt)?;
        }
        if is_listed {
            self.debts[at] = Debt {
                is_required: true,
                until: u64::MAX,
                job: Job { is_listed, late: debt.job.late, ..Job::with_key(debt.job.key) },
                ..debt
            };
        } else {
            self.debts.remove(at);
        }
        if is_published {
            self.publish(letter, None, Feature::DeadLetter);
        }
        Ok(())
    }

    /// Removes from the model the failed jobs that the broker has rightly deleted. It may delete one as soon as a subscriber has
    /// acknowledged its dead letter. `failed_numbers` are the failed jobs that the broker still lists.
    pub(crate) fn forget_deleted_jobs(&mut self, failed_numbers: &BTreeSet<usize>) {
        self.debts.retain(|debt| !debt.job.is_letter_acked || failed_numbers.contains(&debt.spec.number));
    }

    /// Returns the message numbers of the failed jobs.
    pub(crate) fn failed_numbers(&self) -> BTreeSet<usize> {
        self.debts.iter().filter(|debt| debt.job.is_listed).map(|debt| debt.spec.number).collect()
    }

    /// Records that an operator retries a failed job or, if `is_retried` is false, deletes it.
    pub(crate) fn resolve_failed(&mut self, number: usize, is_retried: bool) {
        let taken = Vec::from_iter(
            self.debts.extract_if(.., |debt| debt.job.is_listed && debt.spec.number == number),
        );
        self.debts.extend(
            taken
                .into_iter()
                .filter(|_| is_retried)
                .map(|debt| Debt { job: Job { is_retried: true, ..Job::with_key(debt.job.key) }, ..debt }),
        );
    }

    /// Records an operator's action on a job that waits for its next attempt: retry it now or, if `is_retried` is false, delete it. A job
    /// in flight is not affected.
    pub(crate) fn resolve_current(&mut self, at: usize, is_retried: bool) {
        match self.debts[at].holder {
            Some(_) => {}
            None if is_retried => self.debts[at].job.clock = self.now,
            None => drop(self.debts.remove(at)),
        }
    }

    /// Returns the indexes in `debts` of the jobs that have failed at least once and have attempts left. No earlier job blocks these, so
    /// the test can have an operator retry or delete them.
    pub(crate) fn current_jobs(&self) -> Vec<usize> {
        let is_current = |debt: &Debt| {
            debt.is_required
                && debt.until > self.now
                && !debt.job.is_final
                && !debt.job.was_withheld
                && (1..ATTEMPTS).contains(&debt.job.failures)
                && debt.holder.is_none_or(|(client, ..)| self.sessions[client].is_connected)
        };
        (0..self.debts.len()).filter(|at| is_current(&self.debts[*at])).collect()
    }

    /// Adds a work queue. It takes over the waiting and in-flight messages of the shared subscription with the same name.
    pub(crate) fn add_queue(&mut self, name: &'static str, window: usize) {
        self.queues.insert(name, window);
        for debt in self.debts.iter_mut().filter(|debt| debt.owner == Owner::Group(name)) {
            (debt.owner, debt.by, debt.job.clock) = (Owner::Queue(name), Feature::Job, self.now);
            debt.holder.take_if(|(client, id, qos)| {
                let member = &self.sessions[*client];
                *qos == 1 && member.is_connected && member.inbox.iter().all(|sent| sent.id != *id)
            });
        }
        for client in 0..RUNNER {
            self.sessions[client]
                .inbox
                .iter_mut()
                .filter(|sent| sent.sub == Sub::Shared(name))
                .for_each(|sent| sent.attempt = 1);
            if !self.sessions[client].is_connected {
                self.lose_worker(client, 1);
            }
        }
    }

    /// Whether a worker can get no more jobs from one of these queues, because unanswered, timed-out jobs use up its in-flight limit. The
    /// broker may disconnect such a worker.
    pub(crate) fn is_stuck(&self, client: usize, names: &[&str]) -> bool {
        let session = &self.sessions[client];
        let timed_out =
            || session.inbox.iter().filter(|sent| sent.attempt > 0 && self.open_in(client, sent).is_none());
        let fill = |name: &&str| {
            self.queues
                .get(name)
                .is_some_and(|window| timed_out().filter(|sent| sent.belongs_to(name)).count() >= *window)
        };
        timed_out().count() >= session.window || names.iter().any(fill)
    }

    /// Whether this worker has a timed-out job, while a job that got no answer twice waits. The broker may disconnect such a worker.
    pub(crate) fn times_out_repeatedly(&self, client: usize) -> bool {
        self.sessions[client]
            .inbox
            .iter()
            .any(|sent| sent.attempt > 0 && self.open_in(client, sent).is_none())
            && self.debts.iter().any(|debt| debt.job.silences > 1)
    }

    /// Checks that no job waits while a worker could take it. Call this only when the broker has no pending work.
    pub(crate) fn no_job_waits(&self) -> Outcome {
        for name in self.queues.keys().copied() {
            let is_ready = |(at, debt): &(usize, &Debt)| {
                debt.owner == Owner::Queue(name)
                    && debt.is_required
                    && debt.holder.is_none()
                    && !debt.job.is_listed
                    && debt.job.clock <= self.now
                    && self.earlier_jobs(*at).next().is_none()
                    && !self.may_wait_for_old_keys(*at)
            };
            let Some(job) =
                self.debts.iter().enumerate().filter(is_ready).min_by_key(|(_, debt)| debt.job.silences)
            else {
                continue;
            };
            for (client, session) in self.sessions.iter().enumerate() {
                if session.is_connected
                    && [Sub::Worker(name), Sub::Shared(name)]
                        .iter()
                        .any(|sub| session.subs.contains(sub) && self.grants(client, *sub))
                {
                    // Other messages may wait behind an answer window, and jobs then leave them half of the send window.
                    let may_wait = session.has_answer_window
                        || job.1.job.silences > 1 && session.inbox.iter().any(|sent| sent.attempt > 0);
                    require(
                        may_wait || !self.has_free_slot(client, name),
                        "a free worker gets a job",
                        (client, job),
                    )?;
                    require(
                        !self.is_stuck(client, &[name]),
                        "a stuck worker is disconnected",
                        (client, job),
                    )?;
                }
            }
        }
        Ok(())
    }
}
