//! The records that a runner has got and its target has not. This value says what to do next; the runner does it and reports back.
//!
//! ```text
//!   record ──► Stage ── all written ────────────────────────────► Commit, with the position ──► acknowledged
//!                │ rejected as a whole: halve the batch               ▲
//!                │ rejected alone: a suspect (`fault.rs`)             │
//!                └─ at fault, or unreadable ──► DeadLetter in the log ┘
//! ```
//! A target that stores a position gets its records in order: what it writes behind a suspect only tests the target, and is undone. Its
//! position passes a refused record only after the log has that record. The session's window bounds all records.

mod answers;
mod history;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{Ack, LinkMarks, Mutants, mutant};

use crate::error::{ContentError, Stall};
use crate::{Hint, Record, Refusal, Rejection};
pub use history::BatchHistory;

/// The pause before a later record gets another try. It is short, since a search in an outage tries many records.
const REPETITION_PAUSE: Duration = Duration::from_millis(20);

/// What the runner has to do next.
#[derive(Debug)]
pub enum BatchStep {
    /// Write these records without a commit, and report the [`Answer`].
    Stage(Vec<Record>),
    /// Roll back what is staged.
    Undo,
    /// Commit these records to the link's dead letters.
    DeadLetter(Vec<(Record, Refusal)>),
    /// Commit what is staged, with this position. The refused records are left out.
    Commit {
        /// The target's new position.
        until: u64,
        /// The records up to that position that became dead letters.
        refused: Vec<(Record, Refusal)>,
    },
    /// Say why the link waits, and do so for this time. Then connect anew: a balancer may choose another server.
    Postpone(Duration, String),
    /// Wait for more records.
    Wait,
    /// Wait a moment for a later record. Call [`Batches::no_later_message`] if no record comes.
    Doubt,
    /// End the attempt: the target is at fault.
    Fail(Stall),
}

/// The answer of a target to [`BatchStep::Stage`].
#[derive(Debug)]
pub enum Answer {
    /// The dispositions of the first records, at least one. A target that rejects one and writes a later one has tried the first again
    /// after that.
    Each(Vec<Disposition>),
    /// The target has rejected this many records from the start of the batch as a whole, without saying which is at fault.
    Whole(usize, Rejection),
    /// A target without transactions has taken a part of the first record, and will go on with the next part.
    Partly,
}

/// What has become of one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Disposition {
    /// The record is written.
    Written,
    /// The link's definition makes nothing of it.
    Filtered,
    /// The definition cannot be applied to it.
    Unreadable(ContentError),
    /// The target does not take it.
    Rejected(Rejection),
}

#[derive(Debug)]
struct Pending {
    record: Record,
    state: State,
    /// The record has failed alone, in an answer for the whole batch.
    failed_alone: Option<Hint>,
    /// How often the record has failed since a later record succeeded.
    last_tries: u32,
    /// How often it has failed alone before that.
    first_tries: u32,
    /// Whether the record waits for a second later success, or has had it.
    had_later_success: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Fresh,
    Staged,
    Filtered,
    /// The record has to become a dead letter.
    AtFault(Refusal),
    DeadLetter(Refusal),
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
    /// Up to this position records go one at a time: each step of a halving would cost a time-out.
    singly: u64,
    /// The places in `pending` of the records that are being staged.
    sent: Vec<usize>,
    /// Answers in a row in which a record has failed alone, and none has succeeded.
    failed_alone: usize,
    /// What has to be done before anything else.
    due: Option<BatchStep>,
    /// A wait for the target, which comes after the rollback.
    postponement: Option<BatchStep>,
    history: BatchHistory,
    acks: Vec<Ack>,
    mutants: Mutants,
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
            limit: largest_batch,
            singly: if history.searches() && history.hint == Some(Hint::Silent) { history.until } else { 0 },
            repeated: if stored.is_some() { 0 } else { history.until },
            searched: if history.searches() { history.until } else { 0 },
            sent: Vec::new(),
            failed_alone: 0,
            due: None,
            postponement: None,
            history,
            acks: Vec::new(),
            mutants: Mutants::default(),
        }
    }

    /// Removes guards, for a test.
    pub fn set_mutants(&mut self, mutants: Mutants) {
        (self.mutants, self.history.suspects.mutants) = (mutants, mutants);
    }

    /// Tells the time since the runner began, before [`staged`](Self::staged).
    pub fn set_time(&mut self, now: Duration) {
        self.history.patience.now = now;
    }

    /// Takes the session's next record.
    pub fn push(&mut self, record: Record) {
        let position = record.position();
        let is_dead_lettered = self.marks.dead_letters.contains(&position);
        self.newest = position;
        let state = if position <= self.stored && !mutant!(self.mutants, PositionIgnored) {
            return self.acks.push(if is_dead_lettered { record.ack(false) } else { record.ack_filtered() });
        } else if is_dead_lettered {
            State::DeadLetter(Refusal::earlier())
        } else if position <= self.marks.skipped && !record.is_only_context() {
            State::AtFault(Refusal::skipped())
        } else {
            State::Fresh
        };
        self.pending.push_back(Pending {
            record,
            state,
            failed_alone: None,
            last_tries: 0,
            first_tries: 0,
            had_later_success: false,
        });
    }

    /// The next step. Report the end of `DeadLetter` with [`dead_letters`](Self::dead_letter), and that of `Commit` with
    /// [`committed`](Self::committed), before any other call.
    pub fn next_step(&mut self) -> BatchStep {
        if let Some(step) = self.due.take().or_else(|| self.postponement.take()) {
            return step;
        }
        let settled =
            || self.pending.iter().take(self.settled()).filter(|pending| pending.state != State::Fresh);
        let (mut at_fault, mut refused) = (Vec::new(), Vec::new());
        for Pending { record, state, .. } in settled() {
            match state {
                State::AtFault(refusal) if !mutant!(self.mutants, PassedBeforeDeadLetter) => {
                    at_fault.push((record.clone(), refusal.clone()))
                }
                State::AtFault(refusal) | State::DeadLetter(refusal) => {
                    refused.push((record.clone(), refusal.clone()))
                }
                State::Fresh | State::Staged | State::Filtered => {}
            }
        }
        if !at_fault.is_empty() {
            return BatchStep::DeadLetter(at_fault);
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
        // Behind a long run of bad records the newest are the likeliest to succeed. Only a target that can undo them keeps its order.
        let looks_ahead = self.is_ordered && 2 * self.failed_alone >= suspects.patience();
        let passed = if looks_ahead { untried.clone().count().saturating_sub(self.limit) } else { 0 };
        for (place, Pending { record, failed_alone, .. }) in untried.skip(passed) {
            if self.sent.len() >= self.limit
                || record.position() > end
                || (failed_alone.is_some() && !self.sent.is_empty())
            {
                break;
            }
            self.sent.push(place);
            if failed_alone.is_some() || record.position() <= self.singly {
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

    /// How long the runner has to wait before the `Stage` that it has just got.
    #[must_use]
    pub fn pause(&self) -> Duration {
        let Some(first) = self.sent.first().map(|place| &self.pending[*place]) else { return Duration::ZERO };
        match first.failed_alone {
            Some(hint) if self.history.suspects.has_last_try(first.record.position()) => {
                hint.pause_before(first.last_tries).unwrap_or(hint.wait())
            }
            Some(_) => REPETITION_PAUSE,
            None => Duration::ZERO,
        }
    }

    /// The wait that the target has asked for with its last failure.
    #[must_use]
    pub fn wait(&self) -> Duration {
        self.history.hint.map_or(Duration::ZERO, Hint::wait)
    }

    /// Whether all goes well, and the next batch has room for more records than these, within so many bytes.
    #[must_use]
    pub fn could_fill(&self, bytes: usize) -> bool {
        (1..self.limit).contains(&self.pending.len()) && self.is_calm() && self.bytes() < bytes
    }

    /// The bytes of all pending records.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.pending.iter().map(|pending| pending.record.message.size() as usize).sum()
    }

    /// Whether no record is in doubt.
    #[must_use]
    pub fn is_calm(&self) -> bool {
        self.history.hint.is_none()
            && !self.history.has_suspects()
            && self.pending.iter().all(|pending| pending.failed_alone.is_none())
    }

    /// The log has the records of `DeadLetter`.
    pub fn dead_letter(&mut self) {
        let settled = self.settled();
        for pending in self.pending.iter_mut().take(settled) {
            if let State::AtFault(refusal) = &pending.state {
                pending.state = State::DeadLetter(refusal.clone());
            }
        }
    }

    /// The target has done the `Commit`. Returns how many records it has got, and how many were filtered.
    pub fn committed(&mut self) -> (u64, u64) {
        (self.history.after, self.history.until) = (self.done_until(), 0);
        self.history.advance();
        self.history.patience.passed(self.history.after);
        let (mut place, settled, mut written, mut filtered) = (0, self.settled(), 0, 0);
        self.pending.retain(|Pending { record, state, .. }| {
            place += 1;
            if place > settled || *state == State::Fresh {
                return true;
            }
            written += u64::from(*state == State::Staged);
            filtered += u64::from(*state == State::Filtered);
            self.acks.push(if *state == State::Filtered {
                record.ack_filtered()
            } else {
                record.ack(*state == State::Staged)
            });
            false
        });
        (written, filtered)
    }

    /// No record has come during `Doubt`.
    pub fn no_later_message(&mut self) {
        let Some((position, rejection)) = self.history.suspects.guess() else {
            self.due = self.history.suspects.explain().map(BatchStep::Fail);
            return;
        };
        if let Some(pending) = self.pending.iter_mut().find(|pending| pending.record.position() == position) {
            match pending.failed_alone {
                Some(_) => self.history.suspects.accuse(position, rejection),
                None => pending.state = State::AtFault(rejection.into_refusal()),
            }
        }
    }

    /// Whether no record is pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// What the next attempt has to know.
    #[must_use]
    pub fn into_history(mut self) -> BatchHistory {
        if self.history.searches() {
            self.history.until = self.history.until.max(self.history.after + 1);
        }
        self.history
    }

    /// The acknowledgements for the session, in order.
    pub fn take_acks(&mut self) -> Vec<Ack> {
        std::mem::take(&mut self.acks)
    }
}
