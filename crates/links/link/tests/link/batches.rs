//! Tests how `Batches` tells bad records from a failing target, for targets with and without transactions.

use std::time::Duration;

use quartet_broker::LinkMarks;
use quartet_link::error::ContentError;
use quartet_link::{Answer, BatchHistory, BatchStep, Batches, Disposition, Hint, Record, Rejection};

use crate::record;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    /// Has transactions, and reports the outcome of each record, like PostgreSQL.
    TellsEach,
    /// Has transactions, and rejects a batch only as a whole, like Kafka.
    TellsNone,
    /// Has no transactions, and rejects a batch only as a whole, like an HTTP server.
    WithoutTransactions,
}
use Kind::{TellsEach, TellsNone, WithoutTransactions};

const KINDS: [Kind; 3] = [TellsEach, TellsNone, WithoutTransactions];

/// A simulated target, with a record of the requests, writes, dead letters and acknowledgements.
struct Trial {
    kind: Kind,
    hint: Hint,
    marks: LinkMarks,
    history: BatchHistory,
    position: u64,
    written: Vec<u64>,
    dead_letters: Vec<u64>,
    acknowledged: Vec<u64>,
    requests: Vec<Vec<u64>>,
}

impl Trial {
    fn new(kind: Kind, hint: Hint) -> Self {
        let (marks, history, written, dead_letters, acknowledged, requests) = Default::default();
        Self { kind, hint, marks, history, position: 0, written, dead_letters, acknowledged, requests }
    }

    /// Runs one attempt with the unacknowledged records up to position `last`. `disposition` returns `None` for records that the target
    /// rejects. Returns the error if the attempt fails.
    fn attempt(&mut self, last: u16, disposition: impl Fn(u64) -> Option<Disposition>) -> Option<String> {
        let stored = (self.kind != WithoutTransactions).then_some(self.position);
        let mut batches =
            Batches::new(stored, self.marks.clone().into(), std::mem::take(&mut self.history), 100);
        (1..=last)
            .filter(|position| !self.acknowledged.contains(&(*position).into()))
            .for_each(|position| batches.push(record(position, "")));
        let (mut staged, rejection) = (Vec::new(), Rejection::new(self.hint, "no"));
        let failure = loop {
            match batches.next_step() {
                BatchStep::Stage(records) => {
                    let positions: Vec<_> = records.iter().map(Record::position).collect();
                    let dispositions: Vec<_> = positions
                        .iter()
                        .map(|position| {
                            disposition(*position).unwrap_or(Disposition::Rejected(rejection.clone()))
                        })
                        .collect();
                    if self.kind != TellsEach
                        && dispositions
                            .iter()
                            .any(|disposition| matches!(disposition, Disposition::Rejected(_)))
                    {
                        batches.staged(Answer::Whole(dispositions.len(), rejection.clone()), Duration::ZERO);
                    } else {
                        staged.extend(
                            positions
                                .iter()
                                .zip(&dispositions)
                                .filter(|(_, disposition)| **disposition == Disposition::Written)
                                .map(|(position, _)| *position),
                        );
                        batches.staged(Answer::Each(dispositions), Duration::ZERO);
                    }
                    self.requests.push(positions);
                }
                BatchStep::Undo => staged.clear(),
                BatchStep::MoveAside(_) => unreachable!("this link has no tenants"),
                BatchStep::DeadLetter(records) => {
                    self.dead_letters.extend(records.iter().map(|(record, _)| record.position()));
                    batches.dead_letter();
                }
                BatchStep::Commit { until, .. } => {
                    self.written.append(&mut staged);
                    self.position = until;
                    batches.committed();
                }
                BatchStep::Doubt => batches.no_later_message(),
                BatchStep::Wait => break None,
                BatchStep::Postpone(..) => panic!("this link has no patience"),
                BatchStep::Fail(why) => break Some(why.to_string()),
            }
        };
        self.acknowledged.extend(batches.take_acks().iter().map(|ack| u64::from(ack.packet_id.get())));
        self.history = batches.into_history();
        failure
    }
}

fn unless(is_bad: impl Fn(u64) -> bool) -> impl Fn(u64) -> Option<Disposition> {
    move |position| (!is_bad(position)).then_some(Disposition::Written)
}

#[test]
fn bad_records_are_dead_lettered_and_the_others_keep_their_order() {
    let is_bad = |position: u64| position % 20 == 7 || (500..505).contains(&position);
    for (kind, most_requests) in [(TellsEach, 13), (TellsNone, 850), (WithoutTransactions, 850)] {
        let mut trial = Trial::new(kind, Hint::Open);
        assert_eq!(trial.attempt(1000, unless(is_bad)), None);
        let (bad, good): (Vec<_>, Vec<_>) = (1..=1000).partition(|position| is_bad(*position));
        assert_eq!(
            (&trial.written, &trial.dead_letters, trial.acknowledged.len()),
            (&good, &bad, 1000),
            "{kind:?}"
        );
        assert!(trial.requests.len() <= most_requests, "{kind:?}: {} requests", trial.requests.len());
    }
}

#[test]
fn no_record_is_dead_lettered_while_the_target_rejects_all_records() {
    for (kind, hint) in KINDS.into_iter().flat_map(|kind| [(kind, Hint::Open), (kind, Hint::Message)]) {
        let mut trial = Trial::new(kind, hint);
        let why = trial.attempt(200, unless(|_| true)).expect("a failure");
        assert!(why.starts_with("no (position 1), and all") && trial.requests.len() < 20, "{kind:?}: {why}");
        assert_eq!(trial.attempt(200, unless(|_| false)), None);
        assert!(trial.written.iter().copied().eq(1..=200) && trial.dead_letters.is_empty(), "{kind:?}");
    }
}

#[test]
fn long_run_of_bad_records_is_dead_lettered_within_six_attempts() {
    for kind in KINDS {
        let mut trial = Trial::new(kind, Hint::Open);
        assert!((0..6).any(|_| trial.attempt(201, unless(|position| position <= 200)).is_none()), "{kind:?}");
        assert_eq!((trial.written, trial.dead_letters.len()), (vec![201], 200), "{kind:?}");
    }
}

#[test]
fn transactional_target_gets_past_1500_bad_records_in_nine_attempts() {
    for kind in [TellsEach, TellsNone] {
        let mut trial = Trial::new(kind, Hint::Open);
        assert!(
            (0..9).any(|_| trial.attempt(1503, unless(|position| position <= 1500)).is_none()),
            "{kind:?}"
        );
        assert!(
            trial.written == [1501, 1502, 1503] && trial.dead_letters.iter().copied().eq(1..=1500),
            "{kind:?}"
        );
    }
}

#[test]
fn rejected_last_record_is_not_dead_lettered_until_an_operator_skips_it() {
    for kind in KINDS {
        let mut trial = Trial::new(kind, Hint::Open);
        assert!(
            trial
                .attempt(2, unless(|position| position == 2))
                .is_some_and(|why| why.contains("no later message"))
        );
        trial.marks.skipped = 2;
        assert_eq!(trial.attempt(2, unless(|position| position == 2)), None);
        assert_eq!((trial.written, trial.dead_letters, trial.position), (vec![1], vec![2], 2), "{kind:?}");
    }
}

#[test]
fn at_most_one_record_is_dead_lettered_without_a_later_success() {
    let mut trial = Trial::new(TellsEach, Hint::Message);
    assert_eq!(trial.attempt(1, unless(|_| true)), None);
    assert!(trial.attempt(2, unless(|_| true)).is_some());
    assert_eq!(trial.dead_letters, [1]);
}

#[test]
fn filtered_records_are_acknowledged_but_do_not_prove_that_the_target_works() {
    for kind in KINDS {
        let mut trial = Trial::new(kind, Hint::Open);
        let disposition = |position| match position {
            1 => None,
            2 => Some(Disposition::Unreadable(ContentError::NotUtf8)),
            300 => Some(Disposition::Written),
            _ => Some(Disposition::Filtered),
        };
        assert!(
            trial.attempt(299, disposition).is_some()
                && !trial.dead_letters.contains(&1)
                && trial.acknowledged.len() >= 297,
            "{kind:?}"
        );
        assert_eq!(trial.attempt(300, disposition), None);
        trial.dead_letters.sort_unstable();
        assert_eq!(
            (trial.written, trial.dead_letters, trial.position),
            (vec![300], vec![1, 2], 300),
            "{kind:?}"
        );
    }
}

#[test]
fn existing_dead_letter_is_only_acknowledged_when_it_is_redelivered() {
    let mut trial = Trial::new(TellsEach, Hint::Open);
    (trial.position, trial.marks.dead_letters) = (2, [2, 3].into());
    assert_eq!(trial.attempt(4, unless(|_| false)), None);
    assert_eq!((trial.written, trial.dead_letters, trial.acknowledged), (vec![4], vec![], vec![1, 2, 3, 4]));
}

#[test]
fn batch_is_sent_three_times_after_a_server_error_before_it_is_split() {
    let mut trial = Trial::new(WithoutTransactions, Hint::Target);
    let is_bad = || unless(|position| position % 10 == 3);
    assert!([5, 20, 20].into_iter().all(|last| trial.attempt(last, is_bad()).is_some()));
    assert_eq!(trial.requests[..3], [[1, 2, 3, 4, 5]; 3]);
    // The batch with the second bad record (13) is also tried three times before it is split.
    assert_eq!((0..9).position(|_| trial.attempt(20, is_bad()).is_none()), Some(1));
    assert_eq!(trial.dead_letters, [3, 13]);
}

#[test]
fn batch_is_repeated_unchanged_until_it_has_timed_out_twice() {
    let mut history = BatchHistory::default();
    for (last, count) in [(3, 3), (6, 3), (6, 1)] {
        let mut attempt = Batches::new(None, Default::default(), history, 8);
        (1..=last).for_each(|position| attempt.push(record(position, "")));
        assert!(matches!(attempt.next_step(), BatchStep::Stage(batch) if batch.len() == count));
        attempt.staged(
            Answer::Whole(count, Rejection::new(Hint::Busy(Duration::ZERO), "no answer")),
            Duration::from_secs(30),
        );
        history = attempt.into_history();
    }
}

const HINTS: [Hint; 6] = [
    Hint::Silent,
    Hint::Busy(Duration::ZERO),
    Hint::Busy(Duration::from_secs(1)),
    Hint::Target,
    Hint::Open,
    Hint::Message,
];

#[test]
fn only_records_that_always_fail_are_dead_lettered_for_every_kind_of_error() {
    for (kind, hint) in
        [TellsNone, WithoutTransactions].into_iter().flat_map(|kind| HINTS.map(|hint| (kind, hint)))
    {
        let (mut trial, tries) = (Trial::new(kind, hint), std::cell::RefCell::new([0; 41]));
        let fails = |position: u64| {
            tries.borrow_mut()[position as usize] += 1;
            [3, 4, 5, 20].contains(&position)
                || (position.is_multiple_of(3) && tries.borrow()[position as usize] <= 2)
        };
        assert!((0..60).any(|_| trial.attempt(40, unless(fails)).is_none()), "{kind:?}, {hint:?}");
        trial.dead_letters.sort_unstable();
        assert_eq!((trial.dead_letters, trial.written.len()), (vec![3, 4, 5, 20], 36), "{kind:?}, {hint:?}");
    }
}

#[test]
fn single_success_during_an_outage_causes_no_dead_letters() {
    for (hint, lucky) in HINTS[..3].iter().flat_map(|hint| (0..80).map(move |lucky| (*hint, lucky))) {
        let (mut trial, calls) = (Trial::new(WithoutTransactions, hint), std::cell::Cell::new(0));
        (0..9).for_each(|_| drop(trial.attempt(10, unless(|_| calls.replace(calls.get() + 1) != lucky))));
        assert_eq!(trial.attempt(10, unless(|_| false)), None);
        assert_eq!(trial.written.len(), 10, "{hint:?}, {lucky}");
    }
}

#[test]
fn conflict_after_a_time_out_means_that_the_server_is_still_at_work() {
    let history = BatchHistory::new(Duration::from_mins(15), Default::default());
    let mut batches = Batches::new(None, Default::default(), history, 8);
    (1..=4).for_each(|position| batches.push(record(position, "")));
    let timeout = Rejection { is_timeout: true, ..Rejection::later("504") };
    for (minute, rejection) in (0..).zip([timeout].into_iter().chain(vec![
        Rejection {
            code: Some(409),
            ..Rejection::new(Hint::Open, "409")
        };
        5
    ])) {
        assert!(matches!(batches.next_step(), BatchStep::Stage(batch) if batch.len() == 4));
        batches.set_time(Duration::from_mins(minute));
        batches.staged(Answer::Whole(4, rejection), Duration::ZERO);
        assert!(matches!(batches.next_step(), BatchStep::Postpone(..)));
    }
}
