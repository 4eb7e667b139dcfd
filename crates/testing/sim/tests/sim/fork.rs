//! Tests that the broker never mistakes a new message for an old one after it has fallen back to the older state of a standby site or a
//! backup.

use quartet_broker::Mutant;
use quartet_sim::fork::run;

/// The number of seeds to run, which take about a second in total.
const SEEDS: u64 = 1000;

#[test]
fn every_message_acknowledged_by_the_surviving_site_is_delivered() {
    let delivered: usize =
        (0..SEEDS).map(|seed| run(seed, None).unwrap_or_else(|fault| panic!("seed {seed}: {fault}"))).sum();
    assert!(delivered > 10_000, "{delivered}");
}

#[test]
fn fork_simulation_detects_each_planted_bug() {
    for &(bug, ..) in Mutant::ALL.iter().filter(|(.., invariant)| *invariant == 35) {
        assert!((0..SEEDS).any(|seed| run(seed, Some(bug)).is_err()), "{bug:?}");
    }
}
