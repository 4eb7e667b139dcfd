//! Every planted bug is found within a number of seeds. `MODEL.md` says how many each took.

use quartet_sim::{PlantedBug, SimulationRun};

/// Most seeds for a bug: several times as many as the rarest took. It needs rare events close together, such as a crash between two syncs.
const SEEDS: u64 = 30_000;

/// The seed in `MODEL.md`. It is tried first, which saves minutes until a change makes it draw another run.
fn known_seed(planted: PlantedBug) -> Option<u64> {
    let (_, row) = include_str!("../../MODEL.md").split_once(&format!("| {planted} | "))?;
    row.split(' ').next()?.parse().ok()
}

#[test]
fn every_planted_bug_is_found() {
    let mut missed = Vec::new();
    for planted in PlantedBug::all() {
        let mut seeds = known_seed(planted).into_iter().chain(1..=SEEDS);
        // A debug assertion that fails says nothing about the checkers.
        let finding = |seed| SimulationRun::new(seed).with_bug(planted).run().finding;
        match seeds.find(|seed| finding(*seed).is_some_and(|finding| !finding.is_panic())) {
            Some(seed) => eprintln!("{planted} was found by seed {seed}"),
            None => missed.push(planted),
        }
    }
    assert!(missed.is_empty(), "not found within {SEEDS} seeds: {missed:?}");
}
