//! Tests the checker's verdicts on small, hand-written histories.

use super::*;
use crate::client::MessageName;
use crate::history::PublishResult;

/// Creates an empty history with one publisher of two topics, and one subscriber of the first topic.
fn history() -> History {
    History::new(1, vec![vec![vec![true, false]]])
}

fn send(history: &mut History, topic: u8, acknowledged: bool) -> MessageName {
    let at = history.counts().0 * 10;
    let message = history.send(0, topic, at);
    if acknowledged {
        history.settle(message, PublishResult::Acknowledged(at + 5));
    }
    message
}

fn verdict_text(history: &History) -> String {
    judge(history).to_string()
}

#[test]
fn verdict_is_clean_if_messages_are_delivered_once_and_in_order() {
    let mut history = history();
    for _ in 0..3 {
        let message = send(&mut history, 0, true);
        history.arrive(0, message, 1);
    }
    assert_eq!(verdict_text(&history), "0 lost, 0 duplicated, 0 out of order of 3");
    assert!(judge(&history).is_clean());
}

#[test]
fn at_qos_1_duplicates_are_allowed_but_a_lost_message_is_a_violation() {
    let mut history = History { at_least_once: true, ..history() };
    let (first, second) = (send(&mut history, 0, true), send(&mut history, 0, true));
    for message in [first, second, first] {
        history.arrive(0, message, 1);
    }
    assert_eq!(verdict_text(&history), "0 lost, 1 repeated (QoS 1 allows it), 0 out of order of 2");
    assert!(judge(&history).is_clean());
    send(&mut history, 0, true);
    assert_eq!(judge(&history).count(Property::Lost), 1);
}

#[test]
fn an_acknowledged_message_without_delivery_is_lost() {
    let mut history = history();
    send(&mut history, 0, true);
    send(&mut history, 1, true);
    let verdict = judge(&history);
    assert_eq!(verdict.count(Property::Lost), 1, "the second topic is not subscribed to");
    assert_eq!(verdict.violations[0].examples[0].said, "p0/0#0 was acknowledged and never came");
    assert!(!verdict.is_clean());
}

#[test]
fn unacknowledged_message_may_be_missing_but_not_duplicated() {
    for (times, duplicated) in [(0, 0), (1, 0), (2, 1), (3, 2)] {
        for result in [PublishResult::Open, PublishResult::Unknown] {
            let mut history = history();
            let message = send(&mut history, 0, false);
            history.settle(message, result);
            for _ in 0..times {
                history.arrive(0, message, 1);
            }
            let verdict = judge(&history);
            assert_eq!(verdict.count(Property::Lost), 0);
            assert_eq!(verdict.count(Property::Duplicated), duplicated, "{times} times");
        }
    }
}

#[test]
fn a_message_overtaken_on_its_own_topic_is_out_of_order() {
    let mut history = History::new(1, vec![vec![vec![true, true]]]);
    let first = send(&mut history, 0, true);
    let other = send(&mut history, 1, true);
    let second = send(&mut history, 0, true);
    let third = send(&mut history, 0, true);
    for message in [second, first, third, other] {
        history.arrive(0, message, 1);
    }
    let verdict = judge(&history);
    assert_eq!(verdict.count(Property::OutOfOrder), 1);
    assert_eq!(verdict.violations[2].examples[0].said, "p0/0#0 came after p0/0#2");
    assert_eq!(verdict.count(Property::Duplicated), 0);
}

#[test]
fn duplicate_delivery_is_not_also_counted_as_out_of_order() {
    let mut history = history();
    let first = send(&mut history, 0, true);
    let second = send(&mut history, 0, true);
    for message in [first, second, first] {
        history.arrive(0, message, 1);
    }
    let verdict = judge(&history);
    assert_eq!((verdict.count(Property::Duplicated), verdict.count(Property::OutOfOrder)), (1, 0));
}

#[test]
fn delivery_without_publication_or_subscription_is_reported_as_phantom() {
    let mut history = history();
    let unsubscribed = send(&mut history, 1, true);
    history.arrive(0, unsubscribed, 1);
    history.arrive(0, MessageName { publisher: 0, topic: 0, number: 7 }, 1);
    history.arrive(0, MessageName { publisher: 9, topic: 0, number: 0 }, 1);
    let unknown = Observation { at: 1, place: "s0".into(), said: "?".into() };
    history.subscribers[0].unknown.push(unknown);
    assert_eq!(judge(&history).count(Property::Phantom), 4);
}

#[test]
fn problems_recorded_during_the_run_appear_as_violations_in_the_verdict() {
    let mut history = history();
    let observation = || Observation { at: 1, place: "s0".into(), said: "…".into() };
    history.sessions.push(observation());
    history.forbidden.push(observation());
    history.left.push(observation());
    history.unserving.push(observation());
    assert_eq!(
        verdict_text(&history),
        "0 lost, 0 duplicated, 0 out of order of 0, 1 sessions lost, 1 against the standard, 1 left in flight, \
         1 not serving again"
    );
}

#[test]
fn longest_time_without_acknowledgement_is_found_overall_and_per_publisher() {
    let mut history = History::new(2, Vec::new());
    history.load = Some((0, Some(1000)));
    for (publisher, at) in [(0, 100), (1, 150), (1, 250), (0, 600), (1, 650), (0, 700), (0, 900)] {
        let message = history.send(publisher, 0, at - 1);
        history.settle(message, PublishResult::Acknowledged(at));
    }
    let found = gaps(&history);
    assert_eq!(found.longest, Gap { began: 250, length: 350 });
    assert_eq!(found.one_client, Gap { began: 100, length: 500 });
    assert_eq!(longest_within(&history, 620, 1000), Gap { began: 700, length: 200 });
    assert_eq!(longest_within(&history, 300, 500), Gap { began: 300, length: 200 });
}

#[test]
fn run_without_acknowledgements_has_a_gap_as_long_as_the_run() {
    let mut history = History::new(1, Vec::new());
    history.load = Some((10, Some(1000)));
    history.send(0, 0, 20);
    assert_eq!(gaps(&history).longest, Gap { began: 10, length: 990 });
}

#[test]
fn delivery_across_tenants_is_a_violation_even_if_the_topic_matches() {
    let tenants = crate::Tenants(2);
    let run = crate::client::RunName::with_tenants("r", tenants);
    assert_eq!((run.publisher(0), run.subscriber(2)), (run.publisher(1), run.subscriber(3)));
    let mut history = History { tenants, ..History::new(2, vec![vec![vec![true], vec![false]]]) };
    for publisher in [0, 1] {
        let payload = run.payload(history.send(publisher, 0, 0), 64);
        let publish =
            quartet_packet::Publish::new(run.topic(0, 0).as_str().try_into().expect("a topic"), payload);
        history.arrive(0, run.read(&publish).expect("unaltered"), 1);
    }
    assert_eq!(verdict_text(&history), "0 lost, 0 duplicated, 0 out of order of 0, 1 from another tenant");
}
