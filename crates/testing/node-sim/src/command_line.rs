//! The command line: replays one seed, or tries many.

use std::process::{Command, ExitCode};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use clap::Parser;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

use crate::{process, scenario};

/// Runs whole nodes in one process, on virtual time and under a seed
#[derive(Parser)]
enum Arguments {
    /// Run one seed, and print its faults and the logs of its nodes
    Replay {
        seed: u64,
        /// What to print, such as off, debug or info,quartet_node_sim=debug
        #[arg(long, default_value = "info,openraft=off")]
        log: String,
    },
    /// Run seeds on all cores, and print each finding
    Seeds {
        count: u64,
        /// The first seed
        #[arg(long, default_value_t = 1)]
        first: u64,
    },
}

/// Ends with 1 after a finding.
pub fn main() -> ExitCode {
    match Arguments::parse() {
        Arguments::Replay { seed, log } => process::simulate(seed, &log, scenario::run),
        Arguments::Seeds { count, first } => try_seeds(first, count),
    }
}

fn try_seeds(first: u64, count: u64) -> ExitCode {
    let [next, findings, seconds] = [first, 0, 0].map(AtomicU64::new);
    let work = || {
        for seed in
            std::iter::repeat_with(|| next.fetch_add(1, Relaxed)).take_while(|seed| seed - first < count)
        {
            // This path stays valid if the program is built anew meanwhile.
            let run = Command::new("/proc/self/exe")
                .args(["replay", &seed.to_string(), "--log", "off"])
                .output()
                .expect("this program");
            seconds.fetch_add(process::simulated_seconds(&String::from_utf8_lossy(&run.stdout)), Relaxed);
            if !run.status.success() {
                findings.fetch_add(1, Relaxed);
                println!(
                    "seed {seed}: {}",
                    String::from_utf8_lossy(&run.stderr).lines().next().unwrap_or(&run.status.to_string())
                );
            }
        }
    };
    std::thread::scope(|scope| (0..quartet_host::machine::cores()).for_each(|_| drop(scope.spawn(work))));
    let used = getrusage(UsageWho::RUSAGE_CHILDREN)
        .map_or(0, |used| (used.user_time() + used.system_time()).num_milliseconds());
    let (findings, seconds) = (findings.into_inner(), seconds.into_inner());
    println!(
        "{count} seeds, {findings} with a finding; {seconds} s simulated, {} for each second of processor",
        seconds * 1000 / used.max(1) as u64
    );
    if findings > 0 {
        println!("to see one: cargo run --bin quartet-node-sim -- replay SEED");
    }
    ExitCode::from(u8::from(findings > 0))
}
