//! Tests how long a link waits for a webhook that is unavailable, fails at random, or fails for some devices. The clock is simulated.

use std::collections::BTreeSet;
use std::time::Duration;

use quartet_link::{Answer, BatchHistory, BatchStep, Batches, Disposition, Hint, Record, Rejection};

use crate::{Dice, record_on};

const PATIENCE: Duration = Duration::from_mins(15);

#[derive(Default)]
struct Outcome {
    written: Vec<u64>,
    dead_letters: Vec<u64>,
    /// The position of the first message in each request.
    requests: Vec<u64>,
    took: Duration,
}

/// Sends `count` messages from ten devices to a simulated webhook. `status` gives the HTTP status from a request's positions and the
/// elapsed time.
fn run(
    patience: Duration,
    count: u16,
    batch: usize,
    mut status: impl FnMut(&[u64], Duration) -> u16,
) -> Outcome {
    let (mut outcome, mut history, mut open) =
        (Outcome::default(), BatchHistory::new(patience, Default::default()), BTreeSet::from_iter(1..=count));
    while !open.is_empty() {
        let mut batches = Batches::new(None, Default::default(), history, batch);
        open.iter()
            .for_each(|position| batches.push(record_on(&format!("a/{}", position % 10), *position, "")));
        loop {
            assert!(outcome.took < 10 * PATIENCE, "the link stands still");
            match batches.next_step() {
                BatchStep::Stage(records) => {
                    let positions = Vec::from_iter(records.iter().map(Record::position));
                    outcome.took += batches.pause() + Duration::from_millis(1);
                    outcome.requests.push(positions[0]);
                    let answer = match status(&positions, outcome.took) {
                        200 => {
                            outcome.written.extend(&positions);
                            Answer::Each(vec![Disposition::Written; positions.len()])
                        }
                        code => Answer::Whole(positions.len(), rejection(code)),
                    };
                    batches.set_time(outcome.took);
                    batches.staged(answer, Duration::ZERO);
                }
                BatchStep::DeadLetter(records) => {
                    outcome.dead_letters.extend(records.iter().map(|(record, _)| record.position()));
                    batches.dead_letter();
                }
                BatchStep::Commit { .. } => _ = batches.committed(),
                BatchStep::Postpone(pause, _) => outcome.took += pause,
                BatchStep::Doubt => batches.no_later_message(),
                BatchStep::MoveAside(_) => unreachable!("this link has no tenants"),
                BatchStep::Undo | BatchStep::Wait | BatchStep::Fail(_) => break,
            }
        }
        outcome.took += batches.wait().max(Duration::from_secs(1));
        batches.take_acks().iter().for_each(|ack| assert!(open.remove(&ack.packet_id.get())));
        history = batches.into_history();
    }
    outcome
}

fn rejection(code: u16) -> Rejection {
    let plain = match code {
        503 => Rejection::later("busy"),
        429 => Rejection { hint: Hint::Busy(Duration::from_mins(1)), ..Rejection::later("in a minute") },
        500 => Rejection::new(Hint::Target, "broken"),
        _ => Rejection::new(Hint::Open, "no"),
    };
    Rejection { code: Some(code), ..plain }
}

#[test]
fn link_waits_out_repeated_503_outages_without_losing_messages() {
    let status = |positions: &[u64], now: Duration| match now.as_secs() / 60 {
        ..14 if positions.contains(&3) => 503,
        // This outage is longer than `PATIENCE`, but it affects all messages, so none is blamed.
        ..31 if positions.iter().any(|position| *position > 20) => 503,
        ..45 if positions.contains(&70) => 503,
        _ => 200,
    };
    for batch in [1, 10] {
        assert_eq!(run(PATIENCE, 99, batch, status).written.len(), 99);
        assert!(run(PATIENCE, 20, batch, status).written.into_iter().eq(1..=20));
        assert_eq!(run(Duration::ZERO, 99, batch, status).dead_letters, [3, 70]);
    }
}

#[test]
fn flaky_target_gets_good_messages_in_order_and_a_bad_message_causes_no_long_wait() {
    for seed in 0..40 {
        let mut dice = Dice(seed);
        let outcome = run(PATIENCE, 200, 1, |positions, _| match positions {
            _ if dice.below(2) == 0 => 500,
            [100] => 400,
            _ => 200,
        });
        assert!(
            outcome.written.into_iter().eq((1..100).chain(101..=200)),
            "{seed}: {:?}",
            outcome.dead_letters
        );
        assert!(outcome.took < PATIENCE / 5, "{seed}: {:?}", outcome.took);
    }
}

#[test]
fn devices_whose_messages_always_fail_delay_the_link_by_only_one_full_wait() {
    let is_sick = |position: &u64| [3, 7].contains(&(position % 10));
    for (seed, batch) in (0..10).zip([1, 20].into_iter().cycle()) {
        let mut dice = Dice(seed);
        let outcome = run(PATIENCE, 500, batch, |positions, _| match positions.iter().any(is_sick) {
            true => 503,
            false if seed > 1 && dice.below(20) == 0 => 500,
            false => 200,
        });
        assert!(
            outcome.dead_letters.iter().copied().eq((1..=500).filter(is_sick)),
            "{seed}: {:?}",
            outcome.dead_letters
        );
        assert!((PATIENCE..PATIENCE * 6 / 5).contains(&outcome.took), "{seed}: {:?}", outcome.took);
    }
}

#[test]
fn retry_after_for_an_always_failing_device_is_ignored_after_the_maximum_wait() {
    let outcome = run(PATIENCE, 100, 1, |positions, _| if positions[0] % 10 == 3 { 429 } else { 200 });
    assert!(outcome.written.len() == 90 && outcome.took < PATIENCE * 3 / 2, "{:?}", outcome.took);
}

#[test]
fn failing_message_is_retried_before_the_next_one_is_sent() {
    let outcome = run(Duration::ZERO, 3, 1, |positions, _| if positions == [3] { 200 } else { 500 });
    assert_eq!(outcome.requests[..7], [1, 1, 1, 2, 2, 2, 3]);
}

#[test]
fn stray_success_during_an_outage_sets_nothing_aside() {
    for (code, stray) in [(500, 200), (500, 700), (400, 200), (400, 700), (503, 400)] {
        let mut requests = 0;
        let outcome = run(Duration::ZERO, 1000, 20, |_, _| {
            requests += 1;
            if requests == stray || requests > 3000 { 200 } else { code }
        });
        assert_eq!(outcome.dead_letters, [0; 0], "{code}, {stray}");
    }
}
