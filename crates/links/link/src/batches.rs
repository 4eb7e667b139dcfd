//! The records that a runner has got and its target has not. This value says what to do next; the runner does it and reports back.
//!
//! ```text
//!   record ──► Stage ── all written ────────────────────────────► Commit, with the position ──► acknowledged
//!                │ rejected as a whole: halve the batch               ▲
//!                │ rejected alone: a suspect (`fault.rs`)             │
//!                └─ at fault, or unreadable ──► SetAside in the log ──┘
//! ```
//! A target that stores a position gets its records in order: what it writes behind a suspect is only a witness, and is undone. Its
//! position passes a refused record only after the log has that record. The session's window bounds all records.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{Ack, LinkMarks, Weakness, Weaknesses};

use crate::fault::Suspects;
use crate::{Hint, Record, Refusal, Rejection};

/// A batch that takes longer is followed by a smaller one. Twice this time is still within the time-outs.
const SLOW: Duration = Duration::from_secs(9);

/// A batch whose failure [points to the target](Hint::Target) is sent unchanged so often before its records are tried apart.
const REPETITIONS: u32 = 3;

/// What the runner has to do next.
#[derive(Debug)]
pub enum BatchStep {
    /// Write these records without a commit, and report the [`Answer`].
    Stage(Vec<Record>),
    /// Roll back what is staged.
    Undo,
    /// Commit these to the link's refused messages.
    SetAside(Vec<(Record, Refusal)>),
    /// Commit what is staged, with this position. The refused records are left out.
    Commit {
        /// The target's new position.
        until: u64,
        /// The records up to there that were set aside.
        refused: Vec<(Record, Refusal)>,
    },
    /// Wait for more records.
    Wait,
    /// Wait a moment for a witness. Call [`Batches::no_witness`] if no record comes.
    Doubt,
    /// End the attempt: the target is at fault.
    Fail(String),
}

/// The answer of a target to [`BatchStep::Stage`].
#[derive(Debug)]
pub enum Answer {
    /// The fates of the first records, at least one. A target that rejects one and writes a later one has tried the first again after that.
    Each(Vec<Fate>),
    /// It has written nothing, and does not say which of the first so many records it rejects.
    Whole(usize, Rejection),
}

/// What has become of one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It is written.
    Written,
    /// The link's definition makes nothing of it.
    Filtered,
    /// The definition cannot be applied to it.
    Unreadable(String),
    /// The target does not take it.
    Rejected(Rejection),
}

/// What one attempt of a runner leaves for the next.
#[derive(Clone, Debug, Default)]
pub struct BatchHistory {
    /// All records up to here are done.
    after: u64,
    /// The last position of the batch behind that. It is repeated unchanged, so that it keeps its idempotency key.
    until: u64,
    /// How often in a row that batch has failed after a long time.
    timeouts: u32,
    /// How often in a row it has failed with an answer that points to the target.
    failures: u32,
    /// Such an answer, which a bad message has got.
    known_status: Option<u16>,
    suspects: Suspects,
}

impl BatchHistory {
    /// Whether the batch may be more than the line or the target can take in time. The next attempt then begins with one record.
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        self.timeouts >= 2
    }
}

#[derive(Debug)]
struct Pending {
    record: Record,
    state: State,
    /// It has failed alone, in an answer for the whole batch.
    needs_own_batch: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Fresh,
    Staged,
    Filtered,
    /// It has to be set aside.
    AtFault(Refusal),
    SetAside(Refusal),
}

/// The records of one attempt, in the order of their positions.
#[derive(Debug)]
pub struct Batches {
    /// Whether the target stores a position, and has transactions.
    is_ordered: bool,
    /// The target had the records up to here when the attempt began.
    stored: u64,
    marks: Arc<LinkMarks>,
    pending: VecDeque<Pending>,
    /// The position of the newest record.
    newest: u64,
    largest_batch: usize,
    /// Most records of the next batch.
    limit: usize,
    /// The last position of a batch that an earlier attempt has sent.
    repeated: u64,
    /// Up to this position, every answer may mean a bad record.
    searched: u64,
    /// The places in `pending` of the records that are being staged.
    sent: Vec<usize>,
    /// Answers in a row in which a record has failed alone, and none has succeeded.
    failed_alone: usize,
    /// What has to be done before anything else.
    due: Option<BatchStep>,
    history: BatchHistory,
    acks: Vec<Ack>,
    weaknesses: Weaknesses,
}

impl Batches {
    /// For a target that has all records up to the position `stored`, if it stores one.
    #[must_use]
    pub fn new(
        stored: Option<u64>,
        marks: Arc<LinkMarks>,
        mut history: BatchHistory,
        largest_batch: usize,
    ) -> Self {
        history.suspects.pause();
        Self {
            is_ordered: stored.is_some(),
            stored: stored.unwrap_or(history.after),
            marks,
            pending: VecDeque::new(),
            newest: 0,
            largest_batch,
            limit: if history.is_too_large() { 1 } else { largest_batch },
            repeated: if stored.is_some() { 0 } else { history.until },
            searched: if history.failures >= REPETITIONS { history.until } else { 0 },
            sent: Vec::new(),
            failed_alone: 0,
            due: None,
            history,
            acks: Vec::new(),
            weaknesses: Weaknesses::default(),
        }
    }

    /// Removes guards, for a test.
    pub fn weaken(&mut self, weaknesses: Weaknesses) {
        (self.weaknesses, self.history.suspects.weaknesses) = (weaknesses, weaknesses);
    }

    /// Takes the session's next record.
    pub fn push(&mut self, record: Record) {
        let position = record.position();
        let is_set_aside = self.marks.set_aside.contains(&position);
        self.newest = position;
        let state = if position <= self.stored && !self.weaknesses.has(Weakness::PositionIgnored) {
            return self.acks.push(record.ack(!is_set_aside));
        } else if is_set_aside {
            State::SetAside(Refusal::earlier())
        } else if position <= self.marks.skipped {
            State::AtFault(Refusal::skipped())
        } else {
            State::Fresh
        };
        self.pending.push_back(Pending { record, state, needs_own_batch: false });
    }

    /// The next step. Report the end of `SetAside` with [`set_aside`](Self::set_aside), and that of `Commit` with
    /// [`committed`](Self::committed), before any other call.
    pub fn next_step(&mut self) -> BatchStep {
        if let Some(step) = self.due.take() {
            return step;
        }
        let settled =
            || self.pending.iter().take(self.settled()).filter(|pending| pending.state != State::Fresh);
        let (mut at_fault, mut refused) = (Vec::new(), Vec::new());
        for Pending { record, state, .. } in settled() {
            match state {
                State::AtFault(refusal) if !self.weaknesses.has(Weakness::PassedBeforeSetAside) => {
                    at_fault.push((record.clone(), refusal.clone()))
                }
                State::AtFault(refusal) | State::SetAside(refusal) => {
                    refused.push((record.clone(), refusal.clone()))
                }
                State::Fresh | State::Staged | State::Filtered => {}
            }
        }
        if !at_fault.is_empty() {
            return BatchStep::SetAside(at_fault);
        }
        if settled().next().is_some() {
            return BatchStep::Commit { until: self.done_until(), refused };
        }
        let suspects = &self.history.suspects;
        match suspects.explain() {
            Some(why) if self.failed_alone >= suspects.patience() => BatchStep::Fail(why),
            doubt => match self.choose() {
                batch if !batch.is_empty() => BatchStep::Stage(batch),
                _ if doubt.is_some() => BatchStep::Doubt,
                _ => BatchStep::Wait,
            },
        }
    }

    /// The number of the first records among which a commit ends all that are not fresh.
    fn settled(&self) -> usize {
        let first_fresh = || self.pending.iter().position(|pending| pending.state == State::Fresh);
        self.is_ordered.then(first_fresh).flatten().unwrap_or(self.pending.len())
    }

    fn done_until(&self) -> u64 {
        let fresh = self.pending.iter().find(|pending| pending.state == State::Fresh);
        fresh.map_or(self.newest, |pending| pending.record.position() - 1)
    }

    fn choose(&mut self) -> Vec<Record> {
        self.sent.clear();
        if self.newest < self.repeated {
            return Vec::new();
        }
        let end = Some(std::mem::take(&mut self.repeated))
            .filter(|end| *end > self.done_until())
            .unwrap_or(u64::MAX);
        let suspects = &self.history.suspects;
        let untried = self.pending.iter().enumerate().filter(|(_, pending)| {
            pending.state == State::Fresh && !suspects.waits(pending.record.position())
        });
        // Behind a long run of bad records the newest are the likeliest witnesses. Only a target that can undo them keeps its order.
        let looks_ahead = self.is_ordered && 2 * self.failed_alone >= suspects.patience();
        let passed = if looks_ahead { untried.clone().count().saturating_sub(self.limit) } else { 0 };
        for (place, Pending { record, needs_own_batch, .. }) in untried.skip(passed) {
            if self.sent.len() >= self.limit
                || record.position() > end
                || (*needs_own_batch && !self.sent.is_empty())
            {
                break;
            }
            self.sent.push(place);
            if *needs_own_batch {
                break;
            }
        }
        let batch: Vec<_> = self.sent.iter().map(|place| self.pending[*place].record.clone()).collect();
        if let Some(last) = batch.last() {
            let is_first = self.sent[0] == 0;
            (self.history.after, self.history.until) =
                (self.done_until(), if is_first { last.position() } else { 0 });
        }
        batch
    }

    /// The target has answered `Stage` after the time `took`.
    pub fn staged(&mut self, answer: Answer, took: Duration) {
        match answer {
            Answer::Each(fates) => self.each(fates, took),
            Answer::Whole(count, rejection) => self.whole(count, rejection),
        }
        if !self.is_ordered || self.due.is_some() {
            return;
        }
        let (settled, is_staged) = (self.settled(), |pending: &Pending| pending.state == State::Staged);
        if settled == 0 || self.pending.iter().skip(settled).any(is_staged) {
            self.pending
                .iter_mut()
                .filter(|pending| is_staged(pending))
                .for_each(|pending| pending.state = State::Fresh);
            self.due = Some(BatchStep::Undo);
        }
        // Records that are never written must not fill the window behind a suspect: no witness could come.
        let (mut place, settled) = (0, self.settled());
        self.pending.retain(|pending| {
            place += 1;
            let leaves = place > settled && pending.state == State::Filtered;
            self.acks.extend(leaves.then(|| pending.record.ack(true)));
            !leaves
        });
    }

    fn each(&mut self, fates: Vec<Fate>, took: Duration) {
        let (last_written, count) = (fates.iter().rposition(|fate| *fate == Fate::Written), fates.len());
        let mut has_failed = false;
        for (nth, (fate, place)) in fates.into_iter().zip(&self.sent).enumerate() {
            let (pending, suspects) = (&mut self.pending[*place], &mut self.history.suspects);
            let position = pending.record.position();
            pending.state = match fate {
                Fate::Written => {
                    suspects.succeeded(position);
                    State::Staged
                }
                Fate::Filtered => State::Filtered,
                Fate::Unreadable(why) => State::AtFault(Refusal::unreadable(&why)),
                Fate::Rejected(rejection) if Some(nth) < last_written => {
                    suspects.forget(position);
                    State::AtFault(rejection.into_refusal())
                }
                Fate::Rejected(rejection) => {
                    suspects.rejected(position, rejection).map_or(State::Fresh, State::AtFault)
                }
            };
            has_failed |= pending.state == State::Fresh;
        }
        self.failed_alone =
            if last_written.is_some() { 0 } else { self.failed_alone + usize::from(has_failed) };
        self.limit = if took > SLOW { (count / 2).max(1) } else { (self.limit * 2).min(self.largest_batch) };
    }

    fn whole(&mut self, count: usize, rejection: Rejection) {
        let Some(pending) = self.sent.first().map(|place| &mut self.pending[*place]) else { return };
        let (position, history) = (pending.record.position(), &mut self.history);
        let status = if let Hint::Target(status) = rejection.hint { Some(status) } else { None };
        let searches = position <= self.searched
            || history.suspects.len() > 0
            || history.suspects.has_last_try(position);
        if status.is_some() && status != history.known_status && !searches {
            history.failures += 1;
            self.due = Some(BatchStep::Fail(rejection.answer));
        } else if count > 1 {
            self.limit = count / 2;
        } else if let Some(refusal) = history.suspects.rejected(position, rejection) {
            (pending.state, history.known_status) =
                (State::AtFault(refusal), status.or(history.known_status));
        } else {
            (pending.needs_own_batch, self.limit) = (true, 1);
            self.failed_alone += 1;
            // The next attempt searches at once too.
            history.failures = if status.is_some() { REPETITIONS } else { history.failures };
        }
    }

    /// The log has the records of `SetAside`.
    pub fn set_aside(&mut self) {
        let settled = self.settled();
        for pending in self.pending.iter_mut().take(settled) {
            if let State::AtFault(refusal) = &pending.state {
                pending.state = State::SetAside(refusal.clone());
            }
        }
    }

    /// The target has done the `Commit`. Returns how many records it has got, and how many were filtered.
    pub fn committed(&mut self) -> (u64, u64) {
        (self.history.after, self.history.until) = (self.done_until(), 0);
        (self.history.timeouts, self.history.failures) = (0, 0);
        let (mut place, settled, mut written, mut filtered) = (0, self.settled(), 0, 0);
        self.pending.retain(|Pending { record, state, .. }| {
            place += 1;
            if place > settled || *state == State::Fresh {
                return true;
            }
            written += u64::from(*state == State::Staged);
            filtered += u64::from(*state == State::Filtered);
            self.acks.push(record.ack(matches!(state, State::Staged | State::Filtered)));
            false
        });
        (written, filtered)
    }

    /// No record has come during `Doubt`.
    pub fn no_witness(&mut self) {
        let Some((position, refusal)) = self.history.suspects.guess() else {
            self.due = self.history.suspects.explain().map(BatchStep::Fail);
            return;
        };
        if let Some(pending) = self.pending.iter_mut().find(|pending| pending.record.position() == position) {
            pending.state = State::AtFault(refusal);
        }
    }

    /// A step has failed after the time `took`, and it is unknown whether the target has the batch.
    pub fn failed(&mut self, took: Duration) {
        self.history.timeouts += u32::from(took > SLOW);
    }

    /// Whether it has no record.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// What the next attempt has to know.
    #[must_use]
    pub fn into_history(mut self) -> BatchHistory {
        if self.history.failures >= REPETITIONS {
            self.history.until = self.history.until.max(self.history.after + 1);
        }
        self.history
    }

    /// The acknowledgements for the session, in order.
    pub fn take_acks(&mut self) -> Vec<Ack> {
        std::mem::take(&mut self.acks)
    }
}
