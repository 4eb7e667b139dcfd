//! After a promotion, no new message is taken for an old one.

use quartet_broker::Mutant;
use quartet_sim::fork::run;

/// They take about a second.
const SEEDS: u64 = 1000;

#[test]
fn nothing_is_lost_that_the_surviving_site_has() {
    let delivered: usize =
        (0..SEEDS).map(|seed| run(seed, None).unwrap_or_else(|fault| panic!("seed {seed}: {fault}"))).sum();
    assert!(delivered > 10_000, "{delivered}");
}

#[test]
fn each_planted_bug_loses_a_message_or_leaves_a_client_deaf() {
    for &(bug, ..) in Mutant::ALL.iter().filter(|(.., invariant)| *invariant == 35) {
        assert!((0..SEEDS).any(|seed| run(seed, Some(bug)).is_err()), "{bug:?}");
    }
}
