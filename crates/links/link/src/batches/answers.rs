//! What the answer of a target means for each record of a batch.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::Duration;

use quartet_broker::text_digest;

use super::{Answer, BatchStep, Batches, Disposition, Pending, State};
use crate::error::Stall;
use crate::patience::Verdict;
use crate::{Hint, Refusal, Rejection};

/// If a batch takes longer than this, the next batch is smaller. Twice this time is still within the time-outs.
const SLOW: Duration = Duration::from_secs(9);

impl Batches {
    /// Handles the target's answer to a `Stage` step. `took` is how long the target needed.
    pub fn staged(&mut self, answer: Answer, took: Duration) {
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
        let (last_written, count) = (
            dispositions.iter().rposition(|disposition| *disposition == Disposition::Written),
            dispositions.len(),
        );
        if let Some(positions) = last_written.and(self.positions(count)) {
            self.history.patience.succeeded(positions, topics(&self.pending, &self.sent[..count]));
        }
        let mut has_failed = false;
        for (nth, (disposition, place)) in dispositions.into_iter().zip(&self.sent).enumerate() {
            let (pending, suspects) = (&mut self.pending[*place], &mut self.history.suspects);
            let position = pending.record.position();
            pending.state = match disposition {
                Disposition::Written => {
                    suspects.succeeded(position);
                    State::Staged
                }
                Disposition::Filtered => State::Filtered,
                Disposition::Unreadable(why) => State::AtFault(Refusal::unreadable(why)),
                Disposition::Rejected(rejection) if Some(nth) < last_written => {
                    suspects.forget(position);
                    State::AtFault(rejection.into_refusal())
                }
                Disposition::Rejected(rejection) => {
                    suspects.rejected(position, rejection).map_or(State::Fresh, State::AtFault)
                }
            };
            has_failed |= pending.state == State::Fresh;
        }
        self.failed_alone =
            if last_written.is_some() { 0 } else { self.failed_alone + usize::from(has_failed) };
        self.limit = if took > SLOW { (count / 2).max(1) } else { (self.limit * 2).min(self.largest_batch) };
    }

    /// The range of positions of the first `count` records of the batch that was sent.
    fn positions(&self, count: usize) -> Option<RangeInclusive<u64>> {
        let position = |nth: usize| Some(self.pending[*self.sent.get(nth)?].record.position());
        Some(position(0)?..=position(count.checked_sub(1)?)?)
    }

    fn whole(&mut self, count: usize, mut rejection: Rejection, took: Duration) {
        let Some((&place, positions)) = self.sent.first().zip(self.positions(count)) else { return };
        let (topics, last) = (Vec::from_iter(topics(&self.pending, &self.sent[..count])), *positions.end());
        // The records after `last` were not tried, so they do not belong to the batch that is repeated.
        self.history.until = self.history.until.min(last);
        match self.history.patience.rejected(positions, &topics, &rejection) {
            Verdict::Wait(pause, why) => {
                (self.repeated, self.postponement) = (last, Some(BatchStep::Postpone(pause, why)));
                return;
            }
            Verdict::SearchQuickly => rejection.hint = Hint::Open,
            // A later record has succeeded, so the wait that the target asks for would only hold up others.
            Verdict::SearchNow
                if self.history.suspects.has_last_try(last) && !rejection.hint.wait().is_zero() =>
            {
                rejection.hint = Hint::Busy(Duration::ZERO)
            }
            Verdict::SearchNow => self.searched = self.searched.max(last),
            Verdict::Search => {}
        }
        if took > SLOW && rejection.hint == Hint::Busy(Duration::ZERO) {
            rejection.hint = Hint::Silent;
        }
        let (position, history, hint) =
            (self.pending[place].record.position(), &mut self.history, rejection.hint);
        let searches = position <= self.searched
            || history.suspects.len() > 0
            || history.suspects.has_last_try(position);
        history.hint = Some(hint);
        history.failures += u32::from(hint.repetitions() > 0);
        if hint.repetitions() > 0 && !searches {
            self.due = Some(BatchStep::Fail(Stall::BatchRejected { answer: rejection.answer }));
        } else if count > 1 {
            self.limit = if hint.is_outage() { 1 } else { count / 2 };
        } else {
            self.rejected_alone(place, rejection);
        }
    }

    fn rejected_alone(&mut self, place: usize, rejection: Rejection) {
        let has_later = self
            .pending
            .iter()
            .skip(place + 1)
            .any(|later| later.state == State::Fresh && later.failed_alone.is_none());
        let (pending, suspects, hint) =
            (&mut self.pending[place], &mut self.history.suspects, rejection.hint);
        let position = pending.record.position();
        pending.failed_alone = Some(hint);
        if suspects.has_last_try(position) {
            pending.last_tries += 1;
            if hint.pause_before(pending.last_tries).is_some() {
                return;
            }
            // An outage may have begun just after a later record succeeded. Require a second success before blaming this record.
            if hint.is_outage() && has_later && !std::mem::replace(&mut pending.had_later_success, true) {
                suspects.forget(position);
                self.limit = 1;
            }
        } else {
            pending.first_tries += 1;
            // Without transactions, retry this record first: sending the next one would change their order irreversibly.
            let is_repeated =
                !self.is_ordered && position > self.searched && hint != Hint::Silent && hint.wait().is_zero();
            if is_repeated && pending.first_tries < hint.repetitions() {
                return;
            }
            (self.failed_alone, self.limit) = (self.failed_alone + 1, 1);
        }
        pending.state = suspects.rejected(position, rejection).map_or(State::Fresh, State::AtFault);
        if pending.state != State::Fresh {
            self.history.patience.blamed(position);
        }
    }

    /// Handles `Answer::Partly`. The target has accepted part of the first record, so that record's failure counts are reset.
    fn partly(&mut self) {
        self.history.advance();
        (self.searched, self.failed_alone) = (0, 0);
        if let Some(positions) = self.positions(1) {
            self.history.patience.succeeded(positions, std::iter::empty());
        }
        if let Some(pending) = self.sent.first().map(|place| &mut self.pending[*place]) {
            self.history.suspects.forget(pending.record.position());
            (pending.failed_alone, pending.first_tries, pending.last_tries) = (None, 0, 0);
        }
    }
}

/// The topic hashes of the records at the indexes `places` of `pending`.
fn topics(pending: &VecDeque<Pending>, places: &[usize]) -> impl Iterator<Item = u64> {
    places.iter().map(|place| text_digest(pending[*place].record.message.topic.as_str()))
}
