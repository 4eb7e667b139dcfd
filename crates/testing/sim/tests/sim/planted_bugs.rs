//! Tests that the simulation detects every deliberately planted bug within a limited number of seeds. `MODEL.md` lists how many seeds each
//! bug took.

use quartet_sim::{PlantedBug, SimulationRun};

/// The maximum number of seeds to try for one bug: twice as many as the hardest bug took. That bug needs rare events close
/// together, such as a crash between two syncs.
const SEEDS: u64 = 30_000;

/// The seed that `MODEL.md` lists as finding this bug. Trying it first saves minutes, until a code change makes that seed produce a
/// different run.
fn known_seed(planted: PlantedBug) -> Option<u64> {
    let (_, row) = include_str!("../../MODEL.md").split_once(&format!("| {planted} | "))?;
    row.split(' ').next()?.parse().ok()
}

fn is_found(planted: PlantedBug) -> bool {
    let mut seeds = known_seed(planted).into_iter().chain(1..=SEEDS);
    // A panic does not count as finding the bug, because a failed debug assertion does not show that the checkers work.
    let finding = |seed| SimulationRun::new(seed).with_bug(planted).run().finding;
    let seed = seeds.find(|seed| finding(*seed).is_some_and(|finding| !finding.is_panic()));
    seed.inspect(|seed| eprintln!("{planted} was found by seed {seed}")).is_some()
}

/// Each bug has a thread, so that one that needs many seeds holds up no other.
#[test]
fn simulation_detects_every_planted_bug() {
    let missed = std::thread::scope(|scope| {
        let searches = Vec::from_iter(
            PlantedBug::all().map(|planted| (planted, scope.spawn(move || is_found(planted)))),
        );
        let missed = searches
            .into_iter()
            .filter_map(|(planted, search)| (!search.join().expect("no panic")).then_some(planted));
        Vec::from_iter(missed)
    });
    assert!(missed.is_empty(), "not found within {SEEDS} seeds: {missed:?}");
}
