//! Tests that after any sequence of site promotions and recoveries, one healthy cluster remains, and no acknowledged message is lost
//! without a warning.

use quartet_broker::Mutant;
use quartet_sim::sites::run;

fn first_seed() -> u64 {
    std::env::var("QUARTET_SIM_FIRST").map_or(0, |first| first.parse().expect("a number"))
}

fn seeds() -> u64 {
    std::env::var("QUARTET_SIM_SEEDS").map_or(1000, |seeds| seeds.parse().expect("a number"))
}

#[test]
fn sites_simulation_finds_no_violation_in_many_seeds() {
    let (mut forks, mut yields, mut saved) = (0, 0, 0);
    for seed in first_seed()..first_seed() + seeds() {
        let tally = run(seed, None).unwrap_or_else(|fault| panic!("seed {seed}: {fault}"));
        (forks, yields, saved) = (forks + tally.forks, yields + tally.yields, saved + tally.saved);
    }
    eprintln!("{} seeds: {forks} forks, {yields} of them yielded, {saved} saved messages", seeds());
    assert!(forks.min(yields).min(saved) as u64 > seeds() / 20);
}

#[test]
fn sites_simulation_detects_each_planted_bug() {
    for (bug, ..) in Mutant::ALL.iter().filter(|(.., invariant)| *invariant == 34) {
        let (seed, fault) = (0..10_000)
            .find_map(|seed| Some((seed, run(seed, Some(*bug)).err()?)))
            .unwrap_or_else(|| panic!("{bug:?}"));
        eprintln!("{bug:?} was found by seed {seed}: {}", fault.lines().next().unwrap_or_default());
    }
}
