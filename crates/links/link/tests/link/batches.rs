//! Whose fault it is, with targets that have transactions and with one that has none.

use std::time::Duration;

use quartet_broker::LinkMarks;
use quartet_link::{Answer, BatchHistory, BatchStep, Batches, Fate, Hint, Record, Rejection};

use crate::record;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    /// As PostgreSQL.
    TellsEach,
    /// As Kafka.
    TellsNone,
    /// As HTTP.
    WithoutTransactions,
}
use Kind::{TellsEach, TellsNone, WithoutTransactions};

const KINDS: [Kind; 3] = [TellsEach, TellsNone, WithoutTransactions];

/// A target, and what has happened to it.
struct Trial {
    kind: Kind,
    hint: Hint,
    marks: LinkMarks,
    history: BatchHistory,
    position: u64,
    written: Vec<u64>,
    set_aside: Vec<u64>,
    acknowledged: Vec<u64>,
    requests: Vec<Vec<u64>>,
}

impl Trial {
    fn new(kind: Kind, hint: Hint) -> Self {
        let (marks, history, written, set_aside, acknowledged, requests) = Default::default();
        Self { kind, hint, marks, history, position: 0, written, set_aside, acknowledged, requests }
    }

    /// One attempt with the records up to `last` that are not acknowledged. Returns why it has failed.
    fn attempt(&mut self, last: u16, fate: impl Fn(u64) -> Option<Fate>) -> Option<String> {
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
                    let fates: Vec<_> = positions
                        .iter()
                        .map(|position| fate(*position).unwrap_or(Fate::Rejected(rejection.clone())))
                        .collect();
                    if self.kind != TellsEach && fates.iter().any(|fate| matches!(fate, Fate::Rejected(_))) {
                        batches.staged(Answer::Whole(fates.len(), rejection.clone()), Duration::ZERO);
                    } else {
                        staged.extend(
                            positions
                                .iter()
                                .zip(&fates)
                                .filter(|(_, fate)| **fate == Fate::Written)
                                .map(|(position, _)| *position),
                        );
                        batches.staged(Answer::Each(fates), Duration::ZERO);
                    }
                    self.requests.push(positions);
                }
                BatchStep::Undo => staged.clear(),
                BatchStep::SetAside(records) => {
                    self.set_aside.extend(records.iter().map(|(record, _)| record.position()));
                    batches.set_aside();
                }
                BatchStep::Commit { until, .. } => {
                    self.written.append(&mut staged);
                    self.position = until;
                    batches.committed();
                }
                BatchStep::Doubt => batches.no_witness(),
                BatchStep::Wait => break None,
                BatchStep::Fail(why) => break Some(why),
            }
        };
        self.acknowledged.extend(batches.take_acks().iter().map(|ack| u64::from(ack.packet_id.get())));
        self.history = batches.into_history();
        failure
    }
}

fn unless(is_bad: impl Fn(u64) -> bool) -> impl Fn(u64) -> Option<Fate> {
    move |position| (!is_bad(position)).then_some(Fate::Written)
}

#[test]
fn bad_records_are_set_aside_and_the_others_keep_their_order() {
    let is_bad = |position: u64| position % 20 == 7 || (500..505).contains(&position);
    for (kind, most_requests) in [(TellsEach, 13), (TellsNone, 750), (WithoutTransactions, 650)] {
        let mut trial = Trial::new(kind, Hint::Open);
        assert_eq!(trial.attempt(1000, unless(is_bad)), None);
        let (bad, good): (Vec<_>, Vec<_>) = (1..=1000).partition(|position| is_bad(*position));
        assert_eq!(
            (&trial.written, &trial.set_aside, trial.acknowledged.len()),
            (&good, &bad, 1000),
            "{kind:?}"
        );
        assert!(trial.requests.len() <= most_requests, "{kind:?}: {} requests", trial.requests.len());
    }
}

#[test]
fn while_all_fail_all_wait() {
    for (kind, hint) in KINDS.into_iter().flat_map(|kind| [(kind, Hint::Open), (kind, Hint::Message)]) {
        let mut trial = Trial::new(kind, hint);
        let why = trial.attempt(200, unless(|_| true)).expect("a failure");
        assert!(why.starts_with("no (position 1), and all") && trial.requests.len() < 20, "{kind:?}: {why}");
        assert_eq!(trial.attempt(200, unless(|_| false)), None);
        assert!(trial.written.iter().copied().eq(1..=200) && trial.set_aside.is_empty(), "{kind:?}");
    }
}

#[test]
fn a_long_run_of_bad_records_is_passed_after_some_attempts() {
    for kind in KINDS {
        let mut trial = Trial::new(kind, Hint::Open);
        assert!((0..6).any(|_| trial.attempt(201, unless(|position| position <= 200)).is_none()), "{kind:?}");
        assert_eq!((trial.written, trial.set_aside.len()), (vec![201], 200), "{kind:?}");
    }
}

#[test]
fn a_target_with_transactions_finds_a_witness_at_the_end_of_the_window() {
    for kind in [TellsEach, TellsNone] {
        let mut trial = Trial::new(kind, Hint::Open);
        assert_eq!(trial.attempt(1503, unless(|position| position <= 1500)), None, "{kind:?}");
        assert!(
            trial.written == [1501, 1502, 1503] && trial.set_aside.iter().copied().eq(1..=1500),
            "{kind:?}"
        );
    }
}

#[test]
fn the_last_record_waits_for_a_witness_or_an_operator() {
    for kind in KINDS {
        let mut trial = Trial::new(kind, Hint::Open);
        assert!(
            trial
                .attempt(2, unless(|position| position == 2))
                .is_some_and(|why| why.contains("no later message"))
        );
        trial.marks.skipped = 2;
        assert_eq!(trial.attempt(2, unless(|position| position == 2)), None);
        assert_eq!((trial.written, trial.set_aside, trial.position), (vec![1], vec![2], 2), "{kind:?}");
    }
}

#[test]
fn only_one_record_is_set_aside_by_a_hint() {
    let mut trial = Trial::new(TellsEach, Hint::Message);
    assert_eq!(trial.attempt(1, unless(|_| true)), None);
    assert!(trial.attempt(2, unless(|_| true)).is_some());
    assert_eq!(trial.set_aside, [1]);
}

#[test]
fn filtered_records_are_no_witnesses_and_leave_the_window() {
    for kind in KINDS {
        let mut trial = Trial::new(kind, Hint::Open);
        let fate = |position| match position {
            1 => None,
            2 => Some(Fate::Unreadable("no JSON".to_owned())),
            300 => Some(Fate::Written),
            _ => Some(Fate::Filtered),
        };
        assert!(
            trial.attempt(299, fate).is_some()
                && !trial.set_aside.contains(&1)
                && trial.acknowledged.len() >= 297,
            "{kind:?}"
        );
        assert_eq!(trial.attempt(300, fate), None);
        trial.set_aside.sort_unstable();
        assert_eq!(
            (trial.written, trial.set_aside, trial.position),
            (vec![300], vec![1, 2], 300),
            "{kind:?}"
        );
    }
}

#[test]
fn what_an_earlier_runner_has_set_aside_is_neither_written_nor_set_aside_again() {
    let mut trial = Trial::new(TellsEach, Hint::Open);
    (trial.position, trial.marks.set_aside) = (2, [2, 3].into());
    assert_eq!(trial.attempt(4, unless(|_| false)), None);
    assert_eq!((trial.written, trial.set_aside, trial.acknowledged), (vec![4], vec![], vec![1, 2, 3, 4]));
}

#[test]
fn an_answer_that_points_to_the_target_repeats_the_batch_before_the_search() {
    let mut trial = Trial::new(WithoutTransactions, Hint::Target(500));
    let is_bad = || unless(|position| position % 10 == 3);
    assert!([5, 20, 20].into_iter().all(|last| trial.attempt(last, is_bad()).is_some()));
    assert_eq!(trial.requests, [[1, 2, 3, 4, 5]; 3]);
    // The second bad record has an answer that is known by then.
    assert_eq!(trial.attempt(20, is_bad()), None);
    assert_eq!(trial.set_aside, [3, 13]);
}

#[test]
fn a_batch_in_doubt_is_repeated_unchanged_until_it_has_timed_out_twice() {
    let mut history = BatchHistory::default();
    for (last, count) in [(3, 3), (6, 3), (6, 1)] {
        let mut attempt = Batches::new(None, Default::default(), history, 8);
        (1..=last).for_each(|position| attempt.push(record(position, "")));
        assert!(matches!(attempt.next_step(), BatchStep::Stage(batch) if batch.len() == count));
        attempt.failed(Duration::from_secs(30));
        history = attempt.into_history();
    }
}
