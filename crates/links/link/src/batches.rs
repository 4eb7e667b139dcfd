//! A state machine for the records that a link has not yet written to its target. It returns the next step; the link's runner performs the
//! I/O and reports the result.
//!
//! ```text
//!   record ──► Stage ── all written ────────────────────────────► Commit, with the position ──► acknowledged
//!                │ rejected as a whole: halve the batch               ▲
//!                │ rejected alone: a suspect (`search.rs`)            │
//!                └─ at fault, or unreadable ──► DeadLetter in the log ┘
//! ```
//! A target that stores a position gets its records in order. Records after a *suspect* (a rejected record that may be at fault) are
//! written only to test the target, and are rolled back. The position passes a refused record only after the log has it as a dead letter.
//! The session's window bounds the number of records.

mod answers;
mod history;
mod pace;
mod returns;
mod size;
mod slow;
mod tenants;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{Ack, LinkMarks, Mutants, Timestamp, Undelivered, mutant};

use crate::error::{ContentError, Stall};
use crate::{Hint, Record, Refusal, Rejection};
pub use history::BatchHistory;
pub use slow::Watch;
use tenants::Tenants;

/// What the runner has to do next.
#[derive(Debug)]
pub enum BatchStep {
    /// Write these records without a commit, and report the [`Answer`].
    Stage(Vec<Record>),
    /// Roll back the records that were written but not committed.
    Undo,
    /// Commit these records to the link's dead letters.
    DeadLetter(Vec<(Record, Refusal)>),
    /// Commit these records to the side queues of their tenants.
    MoveAside(Vec<Record>),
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
    /// A record was rejected. Wait briefly for a later record that can show whether the target works. If none comes, call
    /// [`Batches::look_ahead`] or [`Batches::no_later_message`].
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
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Fresh,
    Staged,
    Filtered,
    Expired,
    /// The record has to become a dead letter.
    AtFault(Refusal),
    DeadLetter(Refusal),
    /// The record has to move to its tenant's side queue.
    Moving,
    Moved,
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
    /// Records from behind the window. They only test the target, and come through the session later.
    ahead: VecDeque<Pending>,
    /// The indexes of the records in the batch that is being written: in `ahead` if `is_ahead`, or else in `pending`.
    sent: Vec<usize>,
    is_ahead: bool,
    /// Whether the last answer was `Partly`.
    is_partly_sent: bool,
    /// The pause before the next batch.
    pause: Duration,
    /// The wait that the target has asked of a suspect. It comes before the last tries.
    asked: Duration,
    /// The number of records that have used up their tries since the last success.
    failed_alone: usize,
    /// A step that `next_step` returns before any other.
    due: Option<BatchStep>,
    /// A pending `Postpone` step. It is returned after `due`, so that the rollback comes before the wait.
    postponement: Option<BatchStep>,
    history: BatchHistory,
    tenants: Tenants,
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
        match std::mem::take(&mut history.has_seen_success) {
            true => history.search.end_round_after_other_tenant_succeeded(),
            false => history.search.end_round(),
        }
        if stored.is_some() {
            history.until = 0;
        }
        Self {
            is_ordered: stored.is_some(),
            stored: stored.unwrap_or(history.after),
            marks,
            pending: VecDeque::new(),
            newest: 0,
            largest_batch,
            ahead: VecDeque::new(),
            sent: Vec::new(),
            is_ahead: false,
            is_partly_sent: false,
            pause: Duration::ZERO,
            asked: Duration::ZERO,
            failed_alone: 0,
            due: None,
            postponement: None,
            history,
            tenants: Tenants::default(),
            acks: Vec::new(),
            mutants: Mutants::default(),
        }
    }

    /// Enables deliberate bugs (mutants), so that tests can check that they are detected.
    pub fn set_mutants(&mut self, mutants: Mutants) {
        (self.mutants, self.history.search.mutants) = (mutants, mutants);
    }

    /// Sets the current time, measured from the runner's start. Call this before each step, and before each report on the target.
    pub fn set_time(&mut self, now: Duration) {
        self.history.patience.now = now;
    }

    /// Adds the next record from the link's session. A record that the target already has is only acknowledged.
    pub fn push(&mut self, record: Record) {
        let position = record.position();
        let is_marked = self.marks.dead_letters.contains(&position);
        let has_moved = is_marked && self.tenants.has_side_queue(&record);
        let is_dead_lettered = is_marked && !has_moved;
        self.newest = position;
        let state = if position <= self.stored && !mutant!(self.mutants, PositionIgnored) {
            return self.acks.push(if is_dead_lettered { record.ack(false) } else { record.ack_filtered() });
        } else if has_moved {
            State::Moved
        } else if is_dead_lettered {
            State::DeadLetter(Refusal::earlier())
        } else if self.was_taken_ahead(&record) {
            self.history.taken_ahead.retain(|id| Some(*id) != record.message.id);
            State::Staged
        } else if position <= self.marks.skipped && !record.is_only_context() {
            State::AtFault(Refusal::skipped())
        } else if self.tenants.is_tenant_diverted(&record) {
            State::Moving
        } else {
            State::Fresh
        };
        self.pending.push_back(Pending { record, state });
        self.ahead.clear();
    }

    fn was_taken_ahead(&self, record: &Record) -> bool {
        record.message.id.is_some_and(|id| self.history.taken_ahead.contains(&id))
    }

    /// The position after which a `Doubt` step wants records.
    #[must_use]
    pub fn wanted_after(&self) -> u64 {
        self.history.search.round_resumes_after().max(self.newest)
    }

    /// Answers a `Doubt` step with records that are still in the link's queue, under the positions that they will get.
    pub fn look_ahead(&mut self, mut records: Vec<Record>) {
        let last = records.last().map(Record::position);
        if let Some(record) = records.iter().rfind(|record| self.tenants.is_tenant_diverted(record)) {
            self.history.last_to_move = self.history.last_to_move.max(record.position());
        }
        records.retain(|record| !self.was_taken_ahead(record) && !self.tenants.is_tenant_diverted(record));
        if let Some(last) = last.filter(|_| records.is_empty()) {
            self.history.search.advance_round_past(last);
        }
        self.ahead = records.into_iter().map(|record| Pending { record, state: State::Fresh }).collect();
    }

    /// Drops the records whose Message Expiry Interval is over. A batch that is being repeated expires only as a whole, so that it keeps
    /// its idempotency key.
    pub fn expire(&mut self, now: Timestamp) {
        let until = if self.is_ordered { 0 } else { self.history.until };
        let repeated = self.pending.partition_point(|pending| pending.record.position() <= until);
        let is_whole = self.newest >= until
            && self.pending.range(..repeated).all(|pending| pending.record.has_expired(now));
        for pending in self.pending.range_mut(if is_whole { 0 } else { repeated }..) {
            if pending.state == State::Fresh && pending.record.has_expired(now) {
                pending.state = State::Expired;
            }
        }
    }

    /// Returns the next step for the runner. Report the end of `DeadLetter` with `dead_letter`, that of `MoveAside` with `moved`, and that
    /// of `Commit` with [`committed`](Self::committed), before any other call.
    pub fn next_step(&mut self) -> BatchStep {
        let step = self.next_in_order();
        self.isolate_failure_and_shorten_wait(&step).unwrap_or(step)
    }

    fn next_in_order(&mut self) -> BatchStep {
        if let Some(step) = self.due.take().or_else(|| self.postponement.take()) {
            return step;
        }
        if let Some(step) = self.next_move_step() {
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
                State::Fresh
                | State::Staged
                | State::Filtered
                | State::Expired
                | State::Moving
                | State::Moved => {}
            }
        }
        if !at_fault.is_empty() {
            return BatchStep::DeadLetter(at_fault);
        }
        if settled().next().is_some() {
            return BatchStep::Commit { until: self.done_until(), refused };
        }
        self.isolate_slowest_tenant_if_blocking();
        if let Some(step) = self.next_move_step() {
            return step;
        }
        match self.history.search.stall_reason() {
            Some(why) if self.history.search.is_round_over() => BatchStep::Fail(why),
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

    fn has_suspects(&self) -> bool {
        self.history.search.is_suspect(self.done_until() + 1)
    }

    fn limit(&self) -> usize {
        self.history.size.limit.min(self.largest_batch)
    }

    fn choose(&mut self) -> Vec<Record> {
        self.sent.clear();
        if self.newest < self.history.until {
            return Vec::new();
        }
        let (done, cursor, limit) =
            (self.done_until(), self.history.search.round_resumes_after(), self.limit());
        let end = Some(self.history.until).filter(|end| *end > done).unwrap_or(u64::MAX);
        for (is_ahead, list) in [(false, &self.pending), (true, &self.ahead)] {
            let first = list.partition_point(|pending| pending.record.position() <= cursor);
            let fresh = (first..list.len()).filter(|place| list[*place].state == State::Fresh);
            self.sent.extend(fresh.take(limit).take_while(|place| list[*place].record.position() <= end));
            let count = self.allowed_batch_length(self.sent.iter().map(|place| &list[*place].record));
            self.sent.truncate(count);
            let batch = Vec::from_iter(self.sent.iter().map(|place| list[*place].record.clone()));
            if let Some(last) = batch.last() {
                self.is_ahead = is_ahead;
                (self.history.after, self.history.until) =
                    (done, if cursor == 0 { last.position() } else { 0 });
                return batch;
            }
        }
        Vec::new()
    }

    /// How long the runner has to wait before the `Stage` that it has just got.
    #[must_use]
    pub fn pause(&self) -> Duration {
        self.pause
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
        (1..self.limit()).contains(&self.pending.len()) && self.is_calm() && self.bytes() < bytes
    }

    /// The bytes of all pending records.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.pending.iter().map(|pending| pending.record.message.size() as usize).sum()
    }

    /// Whether no failure of the target or of a record is unresolved.
    #[must_use]
    pub fn is_calm(&self) -> bool {
        self.history.hint.is_none() && !self.has_suspects()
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
        let done = self.done_until();
        self.history.after = done;
        self.history.pace.busy_until(self.history.patience.now);
        self.history.search.restart_round_if_first_suspect_gone(|first| first <= done);
        // Expiry behind a batch that is being repeated does not end its repetitions.
        if self.history.until <= done || self.is_ordered {
            self.history.advance();
        }
        self.history.patience.passed(self.history.after);
        let (mut place, settled, mut written, mut filtered) = (0, self.settled(), 0, 0);
        self.pending.retain(|Pending { record, state, .. }| {
            place += 1;
            if place > settled || *state == State::Fresh {
                return true;
            }
            written += u64::from(*state == State::Staged);
            filtered += u64::from(*state == State::Filtered);
            self.acks.push(match state {
                State::Filtered | State::Moved => record.ack_filtered(),
                State::Expired => record.ack_dropped(Undelivered::Expired),
                other => record.ack(*other == State::Staged),
            });
            false
        });
        (written, filtered)
    }

    /// Reports that no record has arrived during the `Doubt` step. Either the only rejected record is then blamed, or the attempt fails.
    pub fn no_later_message(&mut self) {
        // If nobody waits behind the rejected records, they stay, and another tenant's success can still show that they are at fault.
        self.history.trouble.is_harmless = self.history.last_to_move <= self.newest;
        if self.history.search.blame_only_suspect().is_none() {
            self.due = self.history.search.stall_reason().map(BatchStep::Fail);
        }
    }

    /// The number of pending records.
    #[must_use]
    pub fn len(&self) -> usize {
        self.pending.len()
    }

    /// Whether no record is pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Ends this attempt, and returns the retry state for the next one.
    #[must_use]
    pub fn into_history(self) -> BatchHistory {
        self.history
    }

    /// The acknowledgements for the session, in order.
    pub fn take_acks(&mut self) -> Vec<Ack> {
        std::mem::take(&mut self.acks)
    }
}
