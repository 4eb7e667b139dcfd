//! Runs each fuzz target as an ordinary test: on the saved failing inputs in `fuzz/regressions/`, on its seeds, and on random mutations of
//! the seeds.
//!
//! With `QUARTET_LONG` set, a hundred times as many random inputs are tried. A failure names the input, and prints its bytes for a new
//! regression file.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use quartet_fuzz_support::{FuzzTarget, TARGETS};
use rand::rngs::SmallRng;
use rand::{Rng, RngExt, SeedableRng};

/// The number of random inputs for each fuzz target. Running them takes a second or two.
const BY_CHANCE: usize = 2_000;

fn target(name: &str) -> FuzzTarget {
    *TARGETS.iter().find(|target| target.name == name).expect("a target of this name")
}

fn judge(target: FuzzTarget, bytes: &[u8], what: &str) {
    if catch_unwind(AssertUnwindSafe(|| (target.judge)(bytes))).is_err() {
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        panic!("{} does not stand {what}; its bytes: {hex}", target.name);
    }
}

fn replay(name: &str) {
    let target = target(name);
    let directory = Path::new("../../../fuzz/regressions").join(name);
    // A missing directory means that the target has no saved regression inputs.
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let bytes = fs::read(entry.path()).expect("a file that can be read");
        judge(target, &bytes, &entry.path().display().to_string());
    }
    let seeds = (target.seeds)();
    assert!(!seeds.is_empty());
    for (place, seed) in seeds.iter().enumerate() {
        judge(target, seed, &format!("its seed {place}"));
    }
    let mut random = SmallRng::seed_from_u64(7);
    let long = std::env::var_os("QUARTET_LONG").is_some();
    for turn in 0..if long { 100 * BY_CHANCE } else { BY_CHANCE } {
        let bytes = by_chance(&mut random, &seeds);
        judge(target, &bytes, &format!("what chance made in turn {turn}"));
    }
}

/// Generates a random input: a seed with some bytes changed, removed or added, or entirely random bytes.
fn by_chance(random: &mut SmallRng, seeds: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = seeds[random.random_range(0..seeds.len())].clone();
    if random.random_ratio(1, 4) {
        bytes = vec![0; random.random_range(0..600)];
        random.fill_bytes(&mut bytes);
    }
    for _ in 0..random.random_range(0..12) {
        let at = random.random_range(0..=bytes.len());
        match random.random_range(0..4) {
            0 => bytes.insert(at, random.random()),
            1 if at < bytes.len() => {
                bytes.remove(at);
            }
            2 if at < bytes.len() => bytes[at] ^= 1 << random.random_range(0..8),
            _ if at < bytes.len() => bytes[at] = random.random(),
            _ => {}
        }
    }
    bytes
}

#[test]
fn packets() {
    replay("packets");
}

#[test]
fn one_connection() {
    replay("one_connection");
}

#[test]
fn two_clients() {
    replay("two_clients");
}

#[test]
fn sparkplug() {
    replay("sparkplug");
}

#[test]
fn websocket() {
    replay("websocket");
}

#[test]
fn every_regression_directory_is_named_after_a_fuzz_target() {
    let directory = Path::new("../../../fuzz/regressions");
    for entry in fs::read_dir(directory).expect("the directory of findings").flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.path().is_dir() {
            target(&name);
        }
    }
}
