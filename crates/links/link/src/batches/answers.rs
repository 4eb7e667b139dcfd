//! What the answer of a target means for each record of a batch.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::Duration;

use quartet_broker::text_digest;

use super::size::SLOW;
use super::{Answer, BatchStep, Batches, Disposition, Pending, State};
use crate::error::Stall;
use crate::patience::Verdict;
use crate::{Hint, Refusal, Rejection};

/// The pause before a record that has failed alone is sent again.
const REPETITION_PAUSE: Duration = Duration::from_millis(20);

/// The pause before a batch that has timed out is sent once more.
const LATE_BATCH_PAUSE: Duration = Duration::from_secs(1);

/// The pause before lines are sent again that may have arrived, once the patience is over.
const UNDIVIDED_PAUSE: Duration = Duration::from_secs(30);

/// Only this many failing records in a row get all their tries, with pauses. The target has then had that time to recover.
const PAUSED_RECORDS: usize = 8;

/// The most ids in `taken_ahead`. It seldom has more than two. A forgotten message is sent again, with the same idempotency key.
const MOST_TAKEN_AHEAD: usize = 1024;

/// The HTTP status with which a server says that a request with the same idempotency key is in progress.
const CONFLICT: u16 = 409;

/// The HTTP status with which a gateway says that the server behind it has not answered in time.
const GATEWAY_TIMEOUT: u16 = 504;

impl Batches {
    /// Handles the target's answer to a `Stage` step. `took` is how long the target needed.
    pub fn staged(&mut self, answer: Answer, took: Duration) {
        self.pause = Duration::ZERO;
        self.update_failure_history(&answer, took);
        self.note_request_duration(&answer, took);
        match answer {
            Answer::Each(dispositions) => self.each(dispositions, took),
            Answer::Whole(count, rejection) => self.whole(count, rejection, took),
            Answer::Partly => self.partly(),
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
        // Acknowledge the filtered records after a rejected one now. Otherwise they could fill the window, and no later record could arrive
        // to test the target.
        let (mut place, settled) = (0, self.settled());
        self.pending.retain(|pending| {
            place += 1;
            let leaves = place > settled && pending.state == State::Filtered;
            self.acks.extend(leaves.then(|| pending.record.ack_filtered()));
            !leaves
        });
    }

    fn each(&mut self, dispositions: Vec<Disposition>, took: Duration) {
        let (count, is_probe) = (dispositions.len(), self.history.search.round_resumes_after() > 0);
        let last_written = dispositions.iter().rposition(|disposition| *disposition == Disposition::Written);
        let positions = self.positions(count);
        let (list, history) =
            (if self.is_ahead { &mut self.ahead } else { &mut self.pending }, &mut self.history);
        if let Some(positions) = last_written.and(positions) {
            history.patience.succeeded(positions, topics(list, &self.sent[..count]));
            (self.pause, self.failed_alone) = (std::mem::take(&mut self.asked), 0);
        }
        let (ends_search, mut has_failed) = (is_probe && last_written.is_some(), false);
        for (nth, (disposition, place)) in dispositions.into_iter().zip(&self.sent).enumerate() {
            let Pending { record, state } = &mut list[*place];
            history.search.advance_round_past(record.position());
            *state = match disposition {
                Disposition::Written => {
                    history.search.note_success(record.position());
                    history
                        .taken_ahead
                        .extend(record.message.id.filter(|_| self.is_ahead && !self.is_ordered));
                    State::Staged
                }
                Disposition::Filtered => State::Filtered,
                Disposition::Unreadable(why) => State::AtFault(Refusal::unreadable(why)),
                Disposition::Rejected(rejection) if Some(nth) < last_written => {
                    State::AtFault(rejection.into_refusal())
                }
                Disposition::Rejected(_) if ends_search => State::Fresh,
                Disposition::Rejected(rejection) => {
                    let refusal = history.search.note_rejection(record.position(), rejection);
                    has_failed |= refusal.is_none();
                    refusal.map_or(State::Fresh, State::AtFault)
                }
            };
        }
        history.next_batch();
        history.taken_ahead.drain(..history.taken_ahead.len().saturating_sub(MOST_TAKEN_AHEAD));
        if has_failed {
            history.search.advance_round_after_failure();
        }
        if ends_search { self.ahead.clear() } else { history.size.passed(count, took) }
    }

    pub(super) fn list(&self) -> &VecDeque<Pending> {
        if self.is_ahead { &self.ahead } else { &self.pending }
    }

    /// The range of positions of the first `count` records of the batch that was sent.
    fn positions(&self, count: usize) -> Option<RangeInclusive<u64>> {
        let position = |nth: usize| Some(self.list()[*self.sent.get(nth)?].record.position());
        Some(position(0)?..=position(count.checked_sub(1)?)?)
    }

    /// A rejected batch first waits, then has its tries, and is then divided. A single record becomes a suspect instead.
    fn whole(&mut self, count: usize, rejection: Rejection, took: Duration) {
        let Some(positions) = self.positions(count) else { return };
        let (first, last, mut rejection) =
            (*positions.start(), *positions.end(), self.in_context(rejection, took));
        let (topics, has_suspects) =
            (Vec::from_iter(topics(self.list(), &self.sent[..count])), self.has_suspects());
        self.history.trouble.is_harmless = rejection.is_timeout && count > 1;
        // The records after `last` were not tried, so they do not belong to the batch that is repeated.
        self.history.until = self.history.until.min(last);
        // After a time-out the server may still store the batch, whatever it answers meanwhile.
        let may_finish =
            self.history.has_only_batch_keys && (rejection.is_timeout || self.history.timeouts > 0);
        if may_finish {
            (rejection.says_later, rejection.code) = (true, Some(GATEWAY_TIMEOUT));
        } else if !rejection.is_timeout && self.history.size.falls_back(count) {
            self.pause = rejection.hint.wait();
            return self.history.next_batch();
        }
        let verdict = self.history.patience.rejected(positions, &topics, &rejection);
        let verdict = match verdict {
            Verdict::Search | Verdict::SearchNow | Verdict::SearchQuickly
                if may_finish && self.history.never_regroups =>
            {
                self.history.patience.postponements += 1;
                let why = format!(
                    "{} (positions {first} to {last}); the server may have these lines, and would store smaller batches again; fix it, \
                     pass them with quartet link skip, or let the link divide them by giving it a --patience",
                    rejection.answer
                );
                Verdict::Wait(UNDIVIDED_PAUSE, why)
            }
            verdict => verdict,
        };
        let stays_whole = may_finish && matches!(verdict, Verdict::Wait(..));
        let has_shrunk = rejection.is_timeout && self.timed_out(count, took, stays_whole);
        let history = &mut self.history;
        match verdict {
            Verdict::Wait(pause, why) => {
                self.postponement = Some(BatchStep::Postpone(pause, why));
                return;
            }
            _ if has_shrunk => return,
            Verdict::SearchQuickly => rejection.hint = Hint::Open,
            // A later record has succeeded, so the wait that the target asks for would only hold up others.
            Verdict::SearchNow if history.search.is_on_last_try(last) && !rejection.hint.wait().is_zero() => {
                rejection.hint = Hint::Busy(Duration::ZERO)
            }
            Verdict::SearchNow => history.divided = history.divided.max(last),
            Verdict::Search => {}
        }
        let hint = *history.hint.insert(rejection.hint);
        history.failures += 1;
        if first > history.divided && !has_suspects && history.failures < hint.tries() {
            history.repetitions += 1;
            self.due = Some(BatchStep::Fail(Stall::BatchRejected { answer: rejection.answer }));
        } else if count == 1 {
            self.rejected_alone(first, rejection);
        } else if rejection.is_timeout {
            self.pause = LATE_BATCH_PAUSE;
        } else {
            history.next_batch();
            history.divided = history.divided.max(last);
            history.size.rejected(count, hint.is_outage());
        }
    }

    /// Completes a rejection with what the answer alone does not show.
    fn in_context(&self, mut rejection: Rejection, took: Duration) -> Rejection {
        if rejection.code == Some(CONFLICT) && rejection.hint == Hint::Open {
            // The server may still be working on an earlier request with this key.
            rejection.says_later = self.history.timeouts > 0;
            if rejection.says_later || self.list()[self.sent[0]].record.delivery.dup {
                rejection.hint = Hint::Target;
            }
        }
        if took > SLOW && rejection.hint == Hint::Busy(Duration::ZERO) {
            rejection.hint = Hint::Silent;
        }
        rejection.is_timeout |= took > SLOW && matches!(rejection.hint, Hint::Silent | Hint::Target);
        rejection
    }

    /// Returns whether the next batch is smaller. A server without transactions may have completed the batch after all, so it first sees
    /// the same idempotency key once more.
    fn timed_out(&mut self, count: usize, took: Duration, stays_whole: bool) -> bool {
        self.history.timeouts += 1;
        if stays_whole || (!self.is_ordered && self.history.timeouts < 2) {
            return false;
        }
        // Where each time-out costs the patience, only a much quicker target is worth a larger batch.
        self.history.size.timed_out(count, self.history.has_only_batch_keys.then_some(took / 2));
        if count > 1 {
            self.history.trouble.split_failed_batch_by_tenant();
            self.history.next_batch();
        }
        count > 1
    }

    fn rejected_alone(&mut self, position: u64, rejection: Rejection) {
        let (history, hint) = (&mut self.history, rejection.hint);
        let is_last = history.search.is_on_last_try(position);
        history.size.rejected_alone();
        let tries = match is_last {
            true => hint.last_tries(),
            // With transactions the next record is rolled back, so it cannot overtake this one.
            false if self.is_ordered || hint.is_costly() => 1,
            false if self.failed_alone >= PAUSED_RECORDS => 1,
            false => hint.tries(),
        };
        if history.failures < tries {
            let pause = if is_last { hint.pause_after(history.failures) } else { REPETITION_PAUSE };
            self.pause =
                hint.wait().max(if self.failed_alone < PAUSED_RECORDS { pause } else { Duration::ZERO });
            return;
        }
        history.next_batch();
        self.failed_alone += 1;
        // An outage may have begun just after the later record succeeded.
        if is_last {
            let open = self
                .pending
                .iter()
                .filter(|pending| pending.state == State::Fresh)
                .map(|pending| pending.record.position());
            history.search.require_second_success_if_unsure(position, hint, open, |proven| {
                self.is_ordered || proven != self.newest
            });
        }
        match history.search.note_rejection(position, rejection) {
            Some(refusal) if !self.is_ahead => {
                history.patience.blamed(position);
                self.pending[self.sent[0]].state = State::AtFault(refusal);
            }
            _ => {
                self.asked = hint.wait();
                history.search.advance_round_after_failure();
            }
        }
    }

    /// Handles `Answer::Partly`. The target has accepted part of the first record, so that record begins anew.
    fn partly(&mut self) {
        self.history.advance();
        (self.history.divided, self.failed_alone) = (0, 0);
        if let Some(positions) = self.positions(1) {
            if self.history.search.round_resumes_after() == 0 {
                self.history.search.note_success(*positions.start());
            }
            self.history.patience.succeeded(positions, std::iter::empty());
        }
    }
}

/// The topic hashes of the records at the indexes `places` of `pending`.
fn topics(pending: &VecDeque<Pending>, places: &[usize]) -> impl Iterator<Item = u64> {
    places.iter().map(|place| text_digest(pending[*place].record.message.topic.as_str()))
}
