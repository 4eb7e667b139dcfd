//! Many seeds of the simulation without a planted bug: no violation may be found.
//!
//! `QUARTET_SIM_SEEDS` sets the number of seeds (default 300, in the long tests 100,000) and `QUARTET_SIM_FIRST` the first (default 1).
//! A failure prints the seed and the command that repeats it with its trace.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use quartet_sim::{RaftTally, RunOutcome, SimulationRun, UpgradeTally, WaitTally};

/// The default number of seeds, which take a few seconds of CPU time. `make test-all` asks for 10,000.
const SEEDS: u64 = 300;

/// The number of seeds with `QUARTET_LONG`, which take about 20 minutes of CPU time.
const MANY_SEEDS: u64 = 100_000;

/// The number of seeds, starting at 1, over which the injected faults are counted.
const COUNTED: u64 = 400;

/// Returns the outcome of a seed. The outcomes of the first `COUNTED` seeds are cached, because five tests use them.
fn outcome_of(seed: u64) -> RunOutcome {
    static FIRST: [OnceLock<RunOutcome>; COUNTED as usize + 1] = [const { OnceLock::new() }; _];
    let run = || SimulationRun::new(seed).run();
    FIRST.get(seed as usize).map_or_else(run, |kept| kept.get_or_init(run).clone())
}

fn number(name: &str, default: u64) -> u64 {
    match std::env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|error| panic!("{name}={text}: {error}")),
        Err(_) => default,
    }
}

#[test]
fn simulation_finds_no_violation_in_many_seeds() {
    let first = number("QUARTET_SIM_FIRST", 1);
    let seeds = if std::env::var_os("QUARTET_LONG").is_some() { MANY_SEEDS } else { SEEDS };
    let last = first + number("QUARTET_SIM_SEEDS", seeds);
    let next = AtomicU64::new(first);
    let messages = AtomicU64::new(0);
    let cut_short = AtomicU64::new(0);
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= last {
                return;
            }
            let outcome = outcome_of(seed);
            if let Some(finding) = outcome.finding {
                let replay = SimulationRun::new(seed).replay();
                panic!("seed {seed}: {finding}\n{}\nto repeat it: {replay}", outcome.options);
            }
            if outcome.is_cut_short {
                eprintln!("seed {seed} has ended early, at openraft's wrong assertion");
                cut_short.fetch_add(1, Ordering::Relaxed);
            }
            messages.fetch_add(outcome.deliveries as u64, Ordering::Relaxed);
        }
    };
    thread::scope(|scope| {
        let workers: Vec<_> = (0..2).map(|_| scope.spawn(work)).collect();
        for worker in workers {
            worker.join().expect("every seed holds");
        }
    });
    // Guard against passing vacuously: on average, each run must deliver more than one message.
    assert!(messages.load(Ordering::Relaxed) > last - first);
    // A run that ends early misses its last checks, so such runs must stay rare.
    assert!(
        cut_short.load(Ordering::Relaxed) <= (last - first).div_ceil(1000),
        "{cut_short:?} runs have ended early"
    );
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    for seed in 1..40 {
        let run = SimulationRun { steps: 1500, ..SimulationRun::new(seed) };
        let (once, again) = (run.run(), SimulationRun { trace: true, ..run }.run());
        assert_eq!(once.trace_hash, again.trace_hash, "seed {seed}");
        assert!(!again.lines.is_empty());
    }
    let hashes = [outcome_of(1).trace_hash, outcome_of(2).trace_hash];
    assert_ne!(hashes[0], hashes[1]);
}

/// Each counted kind of fault must occur often enough. Otherwise a passing simulation would prove nothing about it.
#[test]
fn simulation_triggers_every_counted_kind_of_fault() {
    let (mut superseded, mut fenced, mut poisoned, mut overflowed, mut expired, mut ended, mut boots) =
        (0, 0, 0, 0, 0, 0, 0);
    let mut raft = RaftTally::default();
    // Go through the seeds in reverse, so that this test does not block on the cached runs that another test is computing in ascending
    // order.
    for seed in (1..=COUNTED).rev() {
        let outcome = outcome_of(seed);
        raft.add(&outcome.raft);
        superseded += outcome.counters.superseded;
        fenced += outcome.counters.fenced;
        poisoned += outcome.counters.poisoned;
        overflowed += outcome.counters.overflowed;
        expired += outcome.counters.expired;
        ended += outcome.counters.sessions_expired;
        boots += outcome.boots;
    }
    let faults = [superseded, fenced, poisoned, overflowed, expired, ended];
    assert!(faults.iter().all(|fault| *fault > 10), "{faults:?}");
    assert!(boots > 400 * 5, "{boots}");
    let RaftTally { runs, elections, truncated, power_losses, unsynced_gone, .. } = raft;
    let RaftTally { checkpoints, purges, installs, installs_torn, changes, removed, disks_lost, .. } = raft;
    let often = [elections, power_losses, unsynced_gone, checkpoints, purges, changes, removed];
    assert!(runs > 100 && often.iter().all(|count| *count > runs), "{raft:?}");
    // A few runs replace most of these entries, so their sum varies widely.
    assert!(truncated > runs / 2, "{raft:?}");
    assert!(installs > runs / 4 && installs_torn > 5 && disks_lost > 20, "{raft:?}");
    eprintln!("{raft:?}");
    eprintln!(
        "superseded, fenced, poisoned, overflowed, expired, sessions expired: {faults:?}; boots {boots}"
    );
}

/// An upgrade of a cluster at rest would prove little.
#[test]
fn simulation_upgrades_amid_open_handshakes_and_faults() {
    let mut tally = UpgradeTally::default();
    for seed in (1..=COUNTED).rev() {
        tally.add(&outcome_of(seed).upgrades);
    }
    eprintln!("{tally:?}");
    let UpgradeTally {
        raised,
        amid_handshakes,
        over_raft,
        unfinished_attempts,
        old_checkpoints,
        skipped_by_snapshot,
    } = tally;
    assert!(raised > COUNTED / 5 && amid_handshakes > raised / 2, "{tally:?}");
    let faults = [over_raft, unfinished_attempts, old_checkpoints, skipped_by_snapshot];
    assert!(faults.iter().all(|count| *count > 5), "{tally:?}");
}

/// The checks of the waiting line would hold in a cluster in which nobody waits.
#[test]
fn simulation_makes_publishers_wait() {
    let mut tally = WaitTally::default();
    for seed in (1..=COUNTED).rev() {
        tally.add(&outcome_of(seed).waits);
    }
    eprintln!("{tally:?}");
    let WaitTally { held, calls, tries, stalls, at_bound, upgrades, standstills } = tally;
    assert!([held, calls, tries, at_bound].iter().all(|count| *count > COUNTED), "{tally:?}");
    assert!(stalls > COUNTED / 8 && standstills > COUNTED / 4 && upgrades > 3, "{tally:?}");
}
