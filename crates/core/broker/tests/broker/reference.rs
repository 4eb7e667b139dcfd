//! Model-based tests. A *history* is a random sequence of client and operator actions that mixes all features. Each history runs against
//! both the real broker and a reference model, which checks what the clients see.
//!
//! ```text
//!   history.rs: clients and an operator ──┬─► subject.rs: the real `Broker`, with a store and a leader's duties ─► what clients see
//!                                         └─► model.rs, jobs.rs, limits.rs: who must, may or must not get each message ◄───┘
//! ```
//! The reference model is written from the user manual, and shares no code with `quartet_broker`. `history/tenants.rs` runs the same random
//! scenarios inside a tenant. About a quarter begin at the last release's cluster version, and raise it (`history/upgrade.rs`).
//! `moves.rs` has a second operator, for a link that tenants share.
//!
//! `QUARTET_HISTORIES` sets the number of random scenarios, and `QUARTET_FIRST_HISTORY` the first seed. `QUARTET_HISTORY=SEED` runs one
//! scenario and prints its steps. With `--nocapture`, the test prints how many messages have exercised each pair of features.

pub(crate) mod commands;
mod dice;
mod features;
mod fleet;
mod history;
mod jobs;
mod limits;
mod model;
mod moves;
mod neighbours;
mod progress;
mod side_queues;
mod subject;

use features::Pairs;
use history::History;
use quartet_broker::Mutants;

/// How many random sequences of client and operator actions are tested by default. Running them takes a few seconds.
const DEFAULT_HISTORIES: u64 = 1000;

/// Seeds that found a bug in longer runs. Every run includes them.
const REGRESSION_SEEDS: [u64; 12] =
    [4611, 4754, 11_101, 17_088, 28_091, 28_553, 31_371, 42_531, 66_921, 82_613, 95_340, 96_939];

fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number"))
}

/// A long run goes on after a finding, so that it shows all of them.
fn assert_no_finding(findings: &[(u64, String)]) {
    let lines = findings.iter().take(50).map(|(seed, finding)| format!("QUARTET_HISTORY={seed}: {finding}"));
    assert!(findings.is_empty(), "{} histories fail:\n{}", findings.len(), Vec::from_iter(lines).join("\n"));
}

/// Checks a property for as many seeds as `QUARTET_SIM_SEEDS` says, from `QUARTET_SIM_FIRST` on.
fn holds_for_all_seeds(history: impl Fn(u64) -> Result<(), String>) {
    let first = env_number("QUARTET_SIM_FIRST").unwrap_or(0);
    let seeds = first..first + env_number("QUARTET_SIM_SEEDS").unwrap_or(300);
    let failures = Vec::from_iter(seeds.filter_map(|seed| history(seed).err()));
    assert!(failures.is_empty(), "{} seeds fail: {:#?}", failures.len(), &failures[..failures.len().min(10)]);
}

#[test]
fn broker_agrees_with_the_reference_model() {
    if let Some(seed) = env_number("QUARTET_HISTORY") {
        History::play(seed, Mutants::default(), true).expect("no finding");
        return;
    }
    let mut pairs = Pairs::default();
    let mut findings = Vec::new();
    let first = env_number("QUARTET_FIRST_HISTORY").unwrap_or(0);
    for seed in REGRESSION_SEEDS
        .into_iter()
        .chain(first..first + env_number("QUARTET_HISTORIES").unwrap_or(DEFAULT_HISTORIES))
    {
        // The checks of forecasts panic, and must name their seed too.
        let played = std::panic::catch_unwind(|| History::play(seed, Mutants::default(), false));
        match played.unwrap_or_else(|_| Err("the history has panicked".to_owned())) {
            Ok(model) => model.coverage.values().for_each(|coverage| pairs.count(*coverage)),
            Err(finding) => findings.push((seed, finding)),
        }
    }
    eprintln!("{pairs}");
    assert_no_finding(&findings);
    assert_eq!(pairs.missing(), [], "no message has exercised both of these features");
}

#[cfg(feature = "mutants")]
#[test]
fn reference_model_detects_each_planted_bug() {
    use quartet_broker::Mutant;

    for (fault, ..) in
        Mutant::ALL.iter().filter(|(.., invariant)| Mutant::OF_REFERENCE_MODEL.contains(invariant))
    {
        // Bugs in the choice of messages to evict need fixed scenarios, because random ones seldom fill the storage with evictable
        // messages.
        if let Some((_, lost)) = fleet::LOSSES_OF_SMALL_OWNERS.iter().find(|(of, _)| of == fault) {
            assert!(lost(Mutants::default().with(*fault)) > 0, "{fault:?} is not found");
            continue;
        }
        let mutants = Mutants::default().with(*fault);
        let play = |seed| {
            let finding = if progress::PLANTED.contains(fault) {
                progress::history(seed, mutants).err()
            } else if moves::PLANTED.contains(fault) {
                moves::history(seed, mutants).err()
            } else {
                History::play(seed, mutants, false).err()
            };
            Some((seed, finding?))
        };
        let (seed, finding) = REGRESSION_SEEDS
            .into_iter()
            .chain(0..10 * DEFAULT_HISTORIES)
            .find_map(play)
            .unwrap_or_else(|| panic!("{fault:?} is not found"));
        eprintln!("{fault:?}, in history {seed}: {}", finding.split(':').next().unwrap_or_default());
    }
}
