//! Tests that the simulation detects every deliberately planted bug within a limited number of seeds. `MODEL.md` lists how many seeds each
//! bug took.

use quartet_sim::{PlantedBug, SimulationRun};

/// The maximum number of seeds to try for one bug: several times as many as the hardest bug took. That bug needs rare events close
/// together, such as a crash between two syncs.
const SEEDS: u64 = 30_000;

/// The seed that `MODEL.md` lists as finding this bug. Trying it first saves minutes, until a code change makes that seed produce a
/// different run.
fn known_seed(planted: PlantedBug) -> Option<u64> {
    let (_, row) = include_str!("../../MODEL.md").split_once(&format!("| {planted} | "))?;
    row.split(' ').next()?.parse().ok()
}

#[test]
fn simulation_detects_every_planted_bug() {
    let mut missed = Vec::new();
    for planted in PlantedBug::all() {
        let mut seeds = known_seed(planted).into_iter().chain(1..=SEEDS);
        // A panic does not count as finding the bug, because a failed debug assertion does not show that the checkers work.
        let finding = |seed| SimulationRun::new(seed).with_bug(planted).run().finding;
        match seeds.find(|seed| finding(*seed).is_some_and(|finding| !finding.is_panic())) {
            Some(seed) => eprintln!("{planted} was found by seed {seed}"),
            None => missed.push(planted),
        }
    }
    assert!(missed.is_empty(), "not found within {SEEDS} seeds: {missed:?}");
}
