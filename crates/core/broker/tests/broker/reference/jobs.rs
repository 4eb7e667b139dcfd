//! The model's work queues, from docs/queues.md. The queue `a` has dead letters, and changing keys that keep the order of a topic.
//! The queue `b` has neither.

use std::collections::BTreeSet;

use crate::reference::features::Feature;
use crate::reference::model::{
    Answer, DEAD_LETTERS, Debt, Model, Note, Outcome, Owner, RUNNER, Sent, Way, require,
};

pub(crate) const ATTEMPTS: u32 = 3;

/// In seconds.
pub(crate) const TIMEOUT: u64 = 5;
const ASKED_AGAIN: u64 = 30;

#[derive(Clone, Debug, Default)]
pub(crate) struct Job {
    /// No more of its attempts have failed.
    failures: u32,
    /// While a worker has it, when its time began to run. Otherwise, when its pause is surely over.
    clock: u64,
    /// The workers that may still acknowledge it, with their packet identifiers.
    late: Vec<(usize, u16)>,
    is_done: bool,
    /// A node has withheld it, so not every worker may be asked.
    was_withheld: bool,
    /// No other worker may get it.
    is_final: bool,
    pub(crate) is_kept: bool,
    /// The number of changes of the key before it came.
    pub(crate) key: usize,
    /// An operator has repeated it. It has the key that it came with.
    is_repeated: bool,
    /// A receiver has acknowledged its dead letter.
    pub(crate) is_taken: bool,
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
        self.job.clock = now + if has_failed { 1 << ATTEMPTS } else { ASKED_AGAIN };
    }
}

impl Sent {
    fn is_of(&self, queue: &str) -> bool {
        matches!(self.way, Way::Worker(name) | Way::Shared(name) if name == queue)
    }
}

impl Model {
    /// The earlier jobs with the same key.
    fn ahead(&self, at: usize) -> impl Iterator<Item = &Debt> {
        let debt = &self.debts[at];
        self.debts[..at].iter().filter(move |other| {
            other.owner == Owner::Queue("a")
                && other.note.topic == debt.note.topic
                && !other.job.is_kept
                && (other.job.key == debt.job.key || !(other.job.is_repeated || debt.job.is_repeated))
        })
    }

    fn may_wait_for_old_keys(&self, at: usize) -> bool {
        let debt = &self.debts[at];
        let mut earlier =
            self.debts[..at].iter().filter(|other| other.owner == debt.owner && !other.job.is_kept);
        debt.owner == Owner::Queue("a")
            && earlier.any(|other| other.job.key != self.key_changes || debt.job.key != self.key_changes)
    }

    /// Whether a worker can have begun a job: it has answered a later one, or this is the next, or another attempt of that.
    fn can_have_begun(&self, client: usize, debt: &Debt) -> bool {
        let session = &self.sessions[client];
        let next = session.inbox.iter().find(|sent| sent.attempt > 0 && sent.id > session.latest_answered);
        next.is_none_or(|next| {
            next.number == debt.note.number || debt.holder.is_some_and(|(_, id, _)| id < next.id)
        })
    }

    /// The queue of a job that is open at this client.
    fn open_in(&self, client: usize, sent: &Sent) -> Option<Owner> {
        self.debts
            .iter()
            .find(|debt| debt.by == Feature::Job && debt.holder == Some((client, sent.id, sent.qos)))
            .map(|debt| debt.owner)
    }

    fn has_room(&self, client: usize, name: &'static str) -> bool {
        let (session, own) = (&self.sessions[client], Owner::Queue(name));
        let counted = session.inbox.iter().filter(|sent| sent.attempt > 0 && sent.is_of(name));
        let is_in_doubt = !session.lasts
            && session.inbox.iter().any(|sent| sent.qos == 2 && self.open_in(client, sent) == Some(own));
        counted.count() < self.queues[name] && session.inbox.len() < session.window && !is_in_doubt
    }

    pub(crate) fn hand_out(&mut self, at: usize, client: usize, sent: Sent) -> Outcome {
        let debt @ Debt { job, owner, .. } = &self.debts[at];
        require(
            matches!(owner, Owner::Queue(name) if self.has_room(client, name)),
            "a worker has a window",
            sent,
        )?;
        require(!job.is_kept && !job.is_final, "a job in doubt goes to no other worker", debt)?;
        require(sent.attempt <= ATTEMPTS.min(job.failures + 1), "only a failure costs an attempt", debt)?;
        require(
            self.ahead(at).all(|other| !other.must && other.holder.is_none()),
            "the jobs of a key keep their order",
            debt,
        )?;
        (self.debts[at].job.clock, self.debts[at].job.failures) = (self.now, sent.attempt - 1);
        Ok(())
    }

    /// A job's time does not run while its worker answers earlier messages.
    pub(crate) fn restart_clocks(&mut self, client: usize, answered: u16) {
        for later in self.sessions[client].inbox.iter().skip_while(|sent| sent.id != answered) {
            self.debts
                .iter_mut()
                .filter(|debt| debt.holder == Some((client, later.id, 1)))
                .for_each(|debt| debt.job.clock = self.now);
        }
    }

    /// `at` is its debt, unless the attempt has timed out.
    pub(crate) fn answer_job(&mut self, at: Option<usize>, client: usize, sent: Sent, answer: Answer) {
        if matches!(answer, Answer::Done | Answer::Refused) {
            let latest = &mut self.sessions[client].latest_answered;
            *latest = sent.id.max(*latest);
        }
        let is_free = answer == Answer::Withheld
            || answer == Answer::TooLarge && at.is_some_and(|at| self.fits_another_worker(&self.debts[at]));
        if let Some(debt) = at.map(|at| &mut self.debts[at]) {
            debt.end_attempt(self.now, !is_free);
            debt.job.is_done |= answer == Answer::Done;
            debt.job.was_withheld |= is_free;
            debt.job.is_final = answer == Answer::LeftOut
                || answer == Answer::TooLarge && sent.dup && sent.qos == 2
                || answer == Answer::Refused && matches!(sent.way, Way::Shared(_));
        }
        for job in self.debts.iter_mut().map(|debt| &mut debt.job) {
            job.is_done |= job.late.extract_if(.., |late| *late == (client, sent.id)).count() > 0
                && answer == Answer::Done;
        }
        self.forget_done();
    }

    fn fits_another_worker(&self, debt: &Debt) -> bool {
        let Owner::Queue(name) = debt.owner else { return false };
        let mut workers =
            self.takers(Way::Worker(name), debt.note).chain(self.takers(Way::Shared(name), debt.note));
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
                debt.end_attempt(self.now, has_begun);
                self.met.entry(debt.note.number).or_default().add(Feature::BadWorker);
            }
        }
        self.forget_done();
    }

    /// Jobs at QoS 1 leave a worker with its connection, and those at QoS 2 with its session.
    pub(crate) fn lose_worker(&mut self, client: usize, qos: u8) {
        for debt in self.debts.iter_mut().filter(|debt| debt.by == Feature::Job) {
            debt.job.late.retain(|late| late.0 != client);
            if debt.holder.is_some_and(|holder| (holder.0, holder.2) == (client, qos)) {
                debt.end_attempt(self.now, true);
                debt.job.is_final = qos == 2;
            }
        }
        self.forget_done();
    }

    fn forget_done(&mut self) {
        self.debts.retain(|debt| !debt.job.is_done || debt.holder.is_some());
    }

    /// The broker ends a job, and lists it as failed or not.
    pub(crate) fn dead(&mut self, number: usize, is_kept: bool, is_published: bool) -> Outcome {
        let Some(at) =
            self.debts.iter().position(|debt| debt.by == Feature::Job && debt.note.number == number)
        else {
            return require(false, "a job that is done does not fail", number);
        };
        let debt = self.debts[at].clone();
        let (has_expired, letter) = (
            debt.until <= self.now,
            Note { topic: DEAD_LETTERS, qos: 2, retain: false, expires: false, ..debt.note },
        );
        require(
            debt.holder.is_none() && (debt.job.is_final || debt.job.failures >= ATTEMPTS || has_expired),
            "a job has all its attempts",
            &debt,
        )?;
        let is_lasting = |owner| match owner {
            Owner::Stream | Owner::Queue(_) => true,
            Owner::Session(client) => client != RUNNER && self.sessions[client].lasts,
            Owner::Group(name) => {
                self.sessions.iter().any(|member| member.lasts && member.ways.contains(&Way::Shared(name)))
            }
            Owner::Timers(_) => false,
        };
        let receivers = self.debts_for(letter);
        let is_safe = is_published && receivers.iter().any(|debt| debt.qos > 0 && is_lasting(debt.owner));
        require(
            is_kept || is_safe || has_expired,
            "a failed job stays until a receiver keeps its dead letter",
            &debt,
        )?;
        require(
            !(is_kept && is_published && self.is_streamed(DEAD_LETTERS)),
            "a job whose dead letter is in a stream does not stay",
            &debt,
        )?;
        if debt.owner == Owner::Queue("a") {
            let is_full = !self.press(&receivers).is_empty();
            require(is_published || is_full, "only a full receiver refuses a dead letter", &debt)?;
        }
        if is_kept {
            self.debts[at] = Debt {
                must: true,
                until: u64::MAX,
                job: Job { is_kept, late: debt.job.late, ..Job::with_key(debt.job.key) },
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

    /// Forgets the failed jobs that the broker may have ended for their acknowledged dead letters, and has.
    pub(crate) fn follow_taken(&mut self, kept: &BTreeSet<usize>) {
        self.debts.retain(|debt| !debt.job.is_taken || kept.contains(&debt.note.number));
    }

    /// The numbers of the failed jobs, ascending.
    pub(crate) fn kept(&self) -> BTreeSet<usize> {
        self.debts.iter().filter(|debt| debt.job.is_kept).map(|debt| debt.note.number).collect()
    }

    /// An operator repeats a failed job, or deletes it.
    pub(crate) fn take_failed(&mut self, number: usize, is_repeated: bool) {
        let taken =
            Vec::from_iter(self.debts.extract_if(.., |debt| debt.job.is_kept && debt.note.number == number));
        self.debts.extend(
            taken
                .into_iter()
                .filter(|_| is_repeated)
                .map(|debt| Debt { job: Job { is_repeated: true, ..Job::with_key(debt.job.key) }, ..debt }),
        );
    }

    /// An operator ends the pause of the current job of a key, or deletes it. A job at a worker is not touched.
    pub(crate) fn take_current(&mut self, at: usize, is_repeated: bool) {
        match self.debts[at].holder {
            Some(_) => {}
            None if is_repeated => self.debts[at].job.clock = self.now,
            None => drop(self.debts.remove(at)),
        }
    }

    /// The places of the jobs that are surely the current ones of their keys: they have been tried, and have attempts left.
    pub(crate) fn current_jobs(&self) -> Vec<usize> {
        let is_current = |debt: &Debt| {
            debt.must
                && debt.until > self.now
                && !debt.job.is_final
                && !debt.job.was_withheld
                && (1..ATTEMPTS).contains(&debt.job.failures)
                && debt.holder.is_none_or(|(client, ..)| self.sessions[client].is_connected)
        };
        (0..self.debts.len()).filter(|at| is_current(&self.debts[*at])).collect()
    }

    /// A shared subscription of this name gives the queue what waits for it, and what its members have in flight.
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
                .filter(|sent| sent.way == Way::Shared(name))
                .for_each(|sent| sent.attempt = 1);
            if !self.sessions[client].is_connected {
                self.lose_worker(client, 1);
            }
        }
    }

    /// Whether a worker's timed-out jobs fill its window for one of these queues.
    pub(crate) fn is_stuck(&self, client: usize, names: &[&str]) -> bool {
        let session = &self.sessions[client];
        let timed_out =
            || session.inbox.iter().filter(|sent| sent.attempt > 0 && self.open_in(client, sent).is_none());
        let fill = |name: &&str| {
            self.queues
                .get(name)
                .is_some_and(|window| timed_out().filter(|sent| sent.is_of(name)).count() >= *window)
        };
        timed_out().count() >= session.window || names.iter().any(fill)
    }

    /// Whether a job has timed out twice at a worker that is at another one.
    pub(crate) fn repeats_in_vain(&self, client: usize) -> bool {
        self.debts.iter().any(|debt| {
            debt.job.late.iter().filter(|late| late.0 == client).count() > 1
                && !self.can_have_begun(client, debt)
        })
    }

    /// When the broker has done all that it wants to, no job waits beside a worker that could take it.
    pub(crate) fn no_job_waits(&self) -> Outcome {
        for name in self.queues.keys().copied() {
            let is_ready = |(at, debt): &(usize, &Debt)| {
                debt.owner == Owner::Queue(name)
                    && debt.must
                    && debt.holder.is_none()
                    && !debt.job.is_kept
                    && debt.job.clock <= self.now
                    && self.ahead(*at).next().is_none()
                    && !self.may_wait_for_old_keys(*at)
            };
            let Some(job) = self.debts.iter().enumerate().find(is_ready) else { continue };
            for (client, session) in self.sessions.iter().enumerate() {
                if session.is_connected
                    && [Way::Worker(name), Way::Shared(name)]
                        .iter()
                        .any(|way| session.ways.contains(way) && self.grants(client, *way))
                {
                    require(!self.has_room(client, name), "a free worker gets a job", (client, job))?;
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
