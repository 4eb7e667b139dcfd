//! A state machine for the records that a link has not yet written to its target. It returns the next step; the link's runner performs the
//! I/O and reports the result.
//!
//! ```text
//!   record ──► Stage ── all written ────────────────────────────► Commit, with the position ──► acknowledged
//!                │ rejected as a whole: halve the batch               ▲
//!                │ rejected alone: a suspect (`fault.rs`)             │
//!                └─ at fault, or unreadable ──► DeadLetter in the log ┘
//! ```
//! A target that stores a position gets its records in order. Records after a *suspect* (a rejected record that may be at fault) are
//! written only to test the target, and are rolled back. The position passes a refused record only after the log has it as a dead letter.
//! The session's window bounds the number of records.

mod answers;
mod history;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{Ack, LinkMarks, Mutants, mutant};

use crate::error::{ContentError, Stall};
use crate::{Hint, Record, Refusal, Rejection};
pub use history::BatchHistory;

/// The pause before a record that has failed alone is sent again. It is short, because during an outage the search for a bad record tries
/// many records.
const REPETITION_PAUSE: Duration = Duration::from_millis(20);

/// What the runner has to do next.
#[derive(Debug)]
pub enum BatchStep {
    /// Write these records without a commit, and report the [`Answer`].
    Stage(Vec<Record>),
    /// Roll back the records that were written but not committed.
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
    /// Report the text as the reason, and wait for the duration. Then reconnect, because a load balancer may choose another server.
    Postpone(Duration, String),
    /// Wait for more records.
    Wait,
    /// A record was rejected. Wait briefly for a later record that can show whether the target works, and call
    /// [`Batches::no_later_message`] if none comes.
    Doubt,
    /// End the attempt: the target is at fault.
    Fail(Stall),
}

/// The answer of a target to [`BatchStep::Stage`].
#[derive(Debug)]
pub enum Answer {
    /// The outcome of each record in a non-empty prefix of the batch. If a rejected record precedes a written one, it was retried after
    /// that success.
    Each(Vec<Disposition>),
    /// The target has rejected this many records from the start of the batch as a whole, without saying which is at fault.
    Whole(usize, Rejection),
    /// A target without transactions has accepted some parts of the first record. The next `Stage` continues with the remaining parts.
    Partly,
}

/// The outcome of trying to write one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Disposition {
    /// The record is written.
    Written,
    /// The link's definition filters the record out.
    Filtered,
    /// The link's definition cannot be applied to the record's content.
    Unreadable(ContentError),
    /// The target has rejected the record.
    Rejected(Rejection),
}

#[derive(Debug)]
struct Pending {
    record: Record,
    state: State,
    /// Set if the target has rejected a batch that held only this record. The value is the likely cause.
    failed_alone: Option<Hint>,
    /// How often the record has failed since a later record succeeded.
    last_tries: u32,
    /// How often the record has failed alone before any later record succeeded.
    first_tries: u32,
    /// Whether a later record has already succeeded once. After an error that suggests an outage, this record is blamed only after a second
    /// such success.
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
    /// The position up to which the target already had all records when this attempt began.
    stored: u64,
    marks: Arc<LinkMarks>,
    pending: VecDeque<Pending>,
    /// The position of the newest record.
    newest: u64,
    largest_batch: usize,
    /// Maximum number of records in the next batch.
    limit: usize,
    /// The last position of a batch that must be sent again unchanged, or 0 if there is none.
    repeated: u64,
    /// Up to this position, any failure starts the search for a bad record, even if the error suggests an outage.
    searched: u64,
    /// Up to this position, records are sent one at a time, because each step of bisecting the batch would cost a time-out.
    singly: u64,
    /// The indexes in `pending` of the records in the batch that is being written.
    sent: Vec<usize>,
    /// The number of consecutive answers in which a single record has failed and none has succeeded.
    failed_alone: usize,
    /// A step that `next_step` returns before any other.
    due: Option<BatchStep>,
    /// A pending `Postpone` step. It is returned after `due`, so that the rollback comes before the wait.
    postponement: Option<BatchStep>,
    history: BatchHistory,
    acks: Vec<Ack>,
    mutants: Mutants,
}

impl Batches {
    /// Begins an attempt. `stored` is the position up to which the target has all records, or `None` if the target stores no position.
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

    /// Enables deliberate bugs (mutants), so that tests can check that they are detected.
    pub fn set_mutants(&mut self, mutants: Mutants) {
        (self.mutants, self.history.suspects.mutants) = (mutants, mutants);
    }

    /// Sets the current time, measured from the runner's start. Call this before [`staged`](Self::staged).
    pub fn set_time(&mut self, now: Duration) {
        self.history.patience.now = now;
    }

    /// Adds the next record from the link's session. A record that the target already has is only acknowledged.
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

    /// Returns the next step for the runner. Report the end of `DeadLetter` with `dead_letter`, and that of `Commit` with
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

    /// The length of the prefix of `pending` that the next commit covers. For an ordered target it ends before the first `Fresh` record;
    /// otherwise it is all of `pending`.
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
        // After a long run of bad records, jump to the newest ones, which are the likeliest to succeed. That preserves the order only if
        // the target can roll them back.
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

    /// Whether waiting could enlarge the next batch: nothing has failed, and some records are pending, but fewer than the limit and less
    /// than `bytes` bytes.
    #[must_use]
    pub fn could_fill(&self, bytes: usize) -> bool {
        (1..self.limit).contains(&self.pending.len()) && self.is_calm() && self.bytes() < bytes
    }

    /// The bytes of all pending records.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.pending.iter().map(|pending| pending.record.message.size() as usize).sum()
    }

    /// Whether no failure of the target or of a record is unresolved.
    #[must_use]
    pub fn is_calm(&self) -> bool {
        self.history.hint.is_none()
            && !self.history.has_suspects()
            && self.pending.iter().all(|pending| pending.failed_alone.is_none())
    }

    /// Reports that the records of the `DeadLetter` step are committed to the log.
    pub fn dead_letter(&mut self) {
        let settled = self.settled();
        for pending in self.pending.iter_mut().take(settled) {
            if let State::AtFault(refusal) = &pending.state {
                pending.state = State::DeadLetter(refusal.clone());
            }
        }
    }

    /// Reports that the target has completed the `Commit` step. Returns the numbers of written and of filtered records.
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

    /// Reports that no record has arrived during the `Doubt` step. Either the only rejected record is then blamed, or the attempt fails.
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

    /// Ends this attempt, and returns the retry state for the next one.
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
