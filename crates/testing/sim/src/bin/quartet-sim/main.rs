//! `quartet-sim`: the simulation and the model check on the command line, for longer runs than those of the tests.
#![expect(clippy::print_stdout, reason = "this is a command line: what it finds goes to standard output")]

#[cfg(feature = "mutants")]
mod searches;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use quartet_sim::{DEFAULT_STEPS, PlantedBug, RaftTally, SimulationRun, UpgradeTally, WaitTally};

/// Simulate clusters and check the model.
#[derive(Debug, Parser)]
#[command(name = "quartet-sim", version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run seeds of the simulation. Stops at the first violation.
    Run {
        /// The first seed.
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// The number of seeds.
        #[arg(long, default_value_t = 1)]
        seeds: u64,
        /// Steps of the first phase.
        #[arg(long, default_value_t = DEFAULT_STEPS)]
        steps: u64,
        /// The bug to plant.
        #[arg(long, value_parser = parse_bug)]
        planted: Option<PlantedBug>,
        /// Print the trace of every run.
        #[arg(long)]
        trace: bool,
    },
    /// Plant each bug, and show the first seed that finds it and the first that shows harm to an application.
    PlantedBugs {
        /// Most seeds for each bug.
        #[arg(long, default_value_t = 1000)]
        seeds: u64,
        /// Steps of the first phase.
        #[arg(long, default_value_t = DEFAULT_STEPS)]
        steps: u64,
        /// Only this bug.
        #[arg(long, value_parser = parse_bug)]
        planted: Option<PlantedBug>,
        /// Try all seeds, and count those that find the bug.
        #[arg(long)]
        count: bool,
    },
    #[cfg(feature = "mutants")]
    #[command(flatten)]
    Search(searches::Search),
}

fn parse_bug(text: &str) -> Result<PlantedBug, String> {
    let found = PlantedBug::all().find(|planted| planted.to_string().eq_ignore_ascii_case(text));
    found.ok_or_else(|| {
        format!(
            "no such bug: {text}; one of {:?}",
            Vec::from_iter(PlantedBug::all().map(|bug| bug.to_string()))
        )
    })
}

fn main() -> ExitCode {
    match Arguments::parse().command {
        Command::Run { seed, seeds, steps, planted, trace } => run(seed, seeds, steps, planted, trace),
        Command::PlantedBugs { seeds, steps, planted, count } => planted_bugs(seeds, steps, planted, count),
        #[cfg(feature = "mutants")]
        Command::Search(search) => search.run(),
    }
}

fn run(first: u64, seeds: u64, steps: u64, planted: Option<PlantedBug>, trace: bool) -> ExitCode {
    let (mut messages, mut deliveries, mut entries, mut raft) = (0, 0, 0, RaftTally::default());
    let mut upgrades = UpgradeTally::default();
    let mut waits = WaitTally::default();
    for seed in first..first + seeds {
        let run = SimulationRun { seed, steps, planted, trace };
        let outcome = run.run();
        for line in &outcome.lines {
            println!("{line}");
        }
        if let Some(finding) = outcome.finding {
            println!("{}", outcome.options);
            println!("seed {seed} after {} entries: {finding}", outcome.entries);
            println!("to repeat it: {}", run.replay());
            return ExitCode::FAILURE;
        }
        if outcome.is_cut_short {
            println!("seed {seed} has ended early, at openraft's wrong assertion");
        }
        messages += outcome.messages;
        deliveries += outcome.deliveries;
        entries += outcome.entries;
        raft.add(&outcome.raft);
        upgrades.add(&outcome.upgrades);
        waits.add(&outcome.waits);
    }
    println!(
        "{seeds} seeds from {first}, {steps} steps each: {entries} entries, {messages} messages, {deliveries} deliveries, nothing found"
    );
    println!("{raft:?}");
    println!("{upgrades:?}");
    println!("{waits:?}");
    ExitCode::SUCCESS
}

/// Prints a line for each bug: the first violation with its seed, the first that an application notices, and with `count` the number of
/// seeds that find the bug.
fn planted_bugs(seeds: u64, steps: u64, only: Option<PlantedBug>, count: bool) -> ExitCode {
    let mut missed = false;
    let counted = if count { format!(" found by, of {seeds} |") } else { String::new() };
    println!("| invariant | planted in | bug | first (seed) | harm (seed) |{counted}");
    println!("|---|---|---|---|---|{}", if count { "---|" } else { "" });
    let wanted = |planted: &PlantedBug| only.is_none_or(|only| only == *planted);
    for planted in PlantedBug::all().filter(wanted) {
        let (mut first, mut harm, mut found) = (None, None, 0_u64);
        for seed in 1..=seeds {
            let run = SimulationRun { seed, steps, planted: Some(planted), trace: false };
            let Some(finding) = run.run().finding else { continue };
            found += 1;
            first.get_or_insert((seed, finding.property));
            if finding.harms() {
                harm.get_or_insert((seed, finding.property));
            }
            // Stop early for a bug below the log: the Raft checks find it before it could harm a client.
            if !count && (harm.is_some() || planted.under_the_log()) {
                break;
            }
        }
        let say = |found: Option<(u64, &str)>| match found {
            Some((seed, property)) => format!("{property} ({seed})"),
            None if planted.under_the_log() => String::new(),
            None => format!("not seen in {seeds}"),
        };
        let found = if count { format!(" {found} |") } else { String::new() };
        let (home, invariant) = planted.place();
        println!("| {invariant} | {home} | {planted} | {} | {} |{found}", say(first), say(harm));
        missed |= first.is_none();
    }
    if missed { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}
