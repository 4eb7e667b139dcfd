//! The judge must find each planted bug of a broker double, and name the right property.

mod double;

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use quartet_chaos::checker::{Property, Verdict};
use quartet_chaos::cluster::{TargetBrokers, TargetCommands};
use quartet_chaos::{Brokers, Outcome, Passage, Plan, Progress, Scenario, run_against};
use tokio::sync::watch;

use double::{BrokerDouble, PlantedBug};

/// A short run with many messages and hops, so that a rare bug shows often.
fn plan(scenario: Scenario, seed: u64) -> Plan {
    Plan {
        scenario,
        duration: Duration::from_secs(if scenario == Scenario::Kill { 6 } else { 4 }),
        seed,
        rate: 1500,
        hop: Some(Duration::from_millis(400)),
        drain: Duration::from_secs(5),
        ..Plan::default()
    }
}

/// A bug must be found with one of these seeds. On a busy machine a run has few hops, and the bug may not show in them.
const SEEDS: std::ops::Range<u64> = 5..9;

async fn judged(scenario: Scenario, bug: PlantedBug, seed: u64) -> Outcome {
    let (_sender, stop) = watch::channel(false);
    let double: Arc<dyn Brokers> = Arc::new(BrokerDouble::start(3, bug).await);
    let (mut plan, progress) = (plan(scenario, seed), Progress::silent());
    // Without a bug the drain ends with the last message, which is late on a busy machine.
    if matches!(bug, PlantedBug::None) {
        plan.drain = Duration::from_secs(30);
    }
    let run = run_against(double, &plan, &progress, stop);
    let outcome = tokio::time::timeout(Duration::from_secs(60), run).await.expect("in time");
    outcome.expect("the run was possible")
}

/// Runs against a broker with this bug until `caught` is true. Returns that verdict.
async fn caught(scenario: Scenario, bug: PlantedBug, caught: impl Fn(&Verdict) -> bool) -> Verdict {
    let mut missed = Vec::new();
    for seed in SEEDS {
        let verdict = judged(scenario, bug, seed).await.verdict;
        if caught(&verdict) {
            return verdict;
        }
        missed.push(verdict.to_string());
    }
    panic!("{bug:?} was not found: {missed:#?}");
}

/// Runs against a broker with this bug and expects violations of these properties.
async fn finds(bug: PlantedBug, properties: &[Property]) -> Verdict {
    let violated = |verdict: &Verdict| properties.iter().all(|property| verdict.count(*property) > 0);
    caught(Scenario::ClientHop, bug, violated).await
}

/// Expects no violation of these properties.
fn not_violated(verdict: &Verdict, properties: &[Property]) {
    for property in properties {
        let found = verdict.violations.iter().find(|found| found.property == *property);
        assert_eq!(verdict.count(*property), 0, "{verdict}: {found:?}");
    }
}

#[tokio::test]
async fn a_broker_without_bugs_is_clean() {
    for scenario in [Scenario::ClientHop, Scenario::Kill] {
        let mut busy = false;
        for seed in SEEDS {
            let outcome = judged(scenario, PlantedBug::None, seed).await;
            let verdict = &outcome.verdict;
            assert!(verdict.is_clean(), "{verdict}: {:?}", verdict.violations);
            assert!(!outcome.history.faults.is_empty(), "{scenario:?}");
            let connections = outcome.history.connections;
            busy = verdict.acknowledged > 1000 && connections.cut > 20 && connections.taken_over > 3;
            if busy {
                break;
            }
        }
        assert!(busy, "{scenario:?}: too few messages and cuts");
    }
}

#[tokio::test]
async fn one_fault_of_targets_runs_its_commands_and_clients_stay() {
    let cases = [
        (Scenario::Pause, "pause\nresume\n"),
        (Scenario::Partition, "isolate\nrejoin\n"),
        (Scenario::RollingRestart, "stop\nstart\n"),
        (Scenario::None, ""),
    ];
    let runs = cases.map(async |(scenario, expected)| {
        let log = tempfile::NamedTempFile::new().expect("a file");
        let [kill, start, stop, pause, resume, isolate, rejoin] =
            ["kill", "start", "stop", "pause", "resume", "isolate", "rejoin"]
                .map(|name| Some(format!("echo {name} >> '{}'", log.path().display())));
        let commands = TargetCommands { kill, start, stop, pause, resume, isolate, rejoin };
        let double = BrokerDouble::start(1, PlantedBug::None).await;
        let targets = Arc::new(TargetBrokers::new(double.addresses(), commands).expect("targets"));
        let duration = Duration::from_secs(if scenario == Scenario::None { 4 } else { 60 });
        let plan = Plan { scenario, duration, hop: None, faults: NonZeroUsize::new(1), ..Plan::default() };
        let (_sender, stop) = watch::channel(false);
        let outcome = run_against(targets, &plan, &Progress::silent(), stop).await.expect("possible");
        assert_eq!(std::fs::read_to_string(log.path()).expect("read"), expected);
        assert!(outcome.verdict.is_clean() && outcome.verdict.acknowledged > 20, "{}", outcome.verdict);
        assert!(outcome.history.connections.cut <= outcome.clients.len() as u64, "only once, at the end");
    });
    futures::future::join_all(runs).await;
}

#[tokio::test]
async fn loss_is_found() {
    let verdict = finds(PlantedBug::Loses, &[Property::Lost]).await;
    not_violated(&verdict, &[Property::Duplicated, Property::OutOfOrder, Property::SessionLost]);
}

#[tokio::test]
async fn doubling_is_found() {
    let verdict = finds(PlantedBug::Doubles, &[Property::Duplicated]).await;
    not_violated(&verdict, &[Property::Lost, Property::OutOfOrder, Property::SessionLost]);
}

#[tokio::test]
async fn disorder_is_found() {
    let verdict = finds(PlantedBug::Reorders, &[Property::OutOfOrder]).await;
    not_violated(&verdict, &[Property::Duplicated, Property::SessionLost]);
}

#[tokio::test]
async fn lost_sessions_and_their_messages_are_found() {
    finds(PlantedBug::ForgetsSessions, &[Property::SessionLost, Property::Lost]).await;
}

#[tokio::test]
async fn forgotten_identifiers_of_the_publisher_are_found() {
    let verdict = finds(PlantedBug::ForgetsIncoming, &[Property::Duplicated]).await;
    not_violated(&verdict, &[Property::Lost, Property::SessionLost]);
}

#[tokio::test]
async fn forgotten_handshakes_of_the_subscriber_are_found() {
    finds(PlantedBug::ForgetsOutgoing, &[Property::Duplicated]).await;
}

#[tokio::test]
async fn packets_from_an_old_connection_are_found() {
    caught(Scenario::ClientHop, PlantedBug::DoesNotFence, |verdict| !verdict.is_clean()).await;
}

#[tokio::test]
async fn acknowledging_before_storing_is_found_by_kills() {
    let loses = |verdict: &Verdict| verdict.count(Property::Lost) > 0;
    caught(Scenario::Kill, PlantedBug::AcknowledgesBeforeStoring, loses).await;
}

#[tokio::test]
async fn reused_identifiers_are_found() {
    finds(PlantedBug::ReusesIdentifiers, &[Property::Forbidden]).await;
}

#[tokio::test]
async fn altered_payloads_are_found() {
    finds(PlantedBug::Alters, &[Property::Phantom, Property::Lost]).await;
}

#[tokio::test]
async fn unanswered_handshakes_are_found() {
    finds(PlantedBug::NeverAnswers, &[Property::LeftInFlight]).await;
}

#[tokio::test]
async fn forgotten_subscriptions_are_found() {
    finds(PlantedBug::ForgetsSubscriptions, &[Property::Lost]).await;
}

/// The verdict on a broker with this bug, for the first seed at which it is not clean.
async fn through(passage: Passage, bug: PlantedBug) -> Verdict {
    let mut seeds = SEEDS;
    loop {
        let (_sender, stop) = watch::channel(false);
        let double: Arc<dyn Brokers> = Arc::new(BrokerDouble::start(3, bug).await);
        let usual = plan(Scenario::ClientHop, seeds.next().expect("the bug shows"));
        let plan = Plan { passage: Some(passage), rate: 300, drain: Duration::from_secs(20), ..usual };
        let verdict = run_against(double, &plan, &Progress::silent(), stop).await.expect("possible").verdict;
        if !verdict.is_clean() || bug == PlantedBug::None {
            return verdict;
        }
    }
}

#[tokio::test]
async fn streams_queues_and_delays_are_judged() {
    let clean = [Passage::Stream, Passage::Queue, Passage::Delay].map(async |passage| {
        let verdict = through(passage, PlantedBug::None).await;
        assert!(
            verdict.is_clean() && verdict.delivered > 100,
            "{passage:?}: {verdict}: {:?}",
            verdict.violations
        );
    });
    let broken = [
        (Passage::Stream, PlantedBug::SkipsTheSeam, Property::Lost),
        (Passage::Stream, PlantedBug::RestartsReadings, Property::Duplicated),
        (Passage::Stream, PlantedBug::RepeatsPositions, Property::Misplaced),
        (Passage::Queue, PlantedBug::IgnoresKeys, Property::Overlapping),
        (Passage::Delay, PlantedBug::PublishesEarly, Property::Early),
    ];
    let broken = broken.map(async |(passage, bug, property)| {
        let verdict = through(passage, bug).await;
        assert!(verdict.count(property) > 0, "{bug:?}: {verdict}");
    });
    tokio::join!(futures::future::join_all(clean), futures::future::join_all(broken));
}
