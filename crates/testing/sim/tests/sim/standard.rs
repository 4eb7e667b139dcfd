//! Tests that the core delivers a correct client's QoS 2 messages as the standard's own receiver does.

use quartet_sim::repetitions::{Compared, Draw, RepetitionRule, compare};

/// Sums 24 sessions of 3,000 messages each.
fn compared(draws: &[Draw], rule: RepetitionRule) -> Compared {
    let mut sum = Compared::default();
    for seed in 1..=24 {
        let one = compare(draws, 3000, seed, rule)
            .unwrap_or_else(|fault| panic!("{draws:?}, seed {seed}: {fault}"));
        sum.duplicates += one.duplicates;
        sum.doubled += one.doubled;
        sum.lost += one.lost;
    }
    eprintln!("{rule:?} with {draws:?}: {sum:?}");
    assert!(sum.duplicates > 1000, "{sum:?}");
    sum
}

/// A client that changes between all ways to choose identifiers.
const ANYHOW: &[Draw] = &[
    Draw::Step(1),
    Draw::Random,
    Draw::From(1),
    Draw::From(65_500),
    Draw::Step(999),
    Draw::Step(65_534),
    Draw::FreedLast,
];

/// A client that never counts densely, and reuses an identifier at the worst moment.
const SPARSELY: &[Draw] = &[Draw::Step(999), Draw::Random, Draw::FreedLast];

#[test]
fn without_recognise_repetitions_any_correct_client_gets_exactly_what_the_standard_says() {
    for draws in [ANYHOW, &[Draw::Random]] {
        let Compared { doubled, lost, .. } = compared(draws, RepetitionRule::Off);
        assert_eq!((doubled, lost), (0, 0), "{draws:?}");
    }
}

#[test]
fn no_setting_doubles_a_correct_client() {
    for rule in [RepetitionRule::Real, RepetitionRule::WithoutDup] {
        assert_eq!(compared(ANYHOW, rule).doubled, 0, "{rule:?}");
    }
}

#[test]
fn default_settings_equal_the_standard_unless_a_client_counts_densely_and_then_goes_back() {
    for draws in [&[Draw::Random], &[Draw::Step(1)], &[Draw::From(1)], SPARSELY] {
        let Compared { doubled, lost, .. } = compared(draws, RepetitionRule::Real);
        assert_eq!((doubled, lost), (0, 0), "{draws:?}");
    }
}

#[test]
fn comparison_with_the_standard_finds_the_faults_of_0_6_0() {
    assert!(compared(&[Draw::Random], RepetitionRule::OfClusterVersion6).doubled > 0);
    assert!(compared(SPARSELY, RepetitionRule::OfClusterVersion6).lost > 0);
}
