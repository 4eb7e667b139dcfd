//! The commands that search with a model checker. They need the feature `mutants`.

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use quartet_packet::QoS;
use quartet_sim::PlantedBug;
use quartet_sim::model::{
    Bounds, Counterexample, HandshakeModel, bounds_for, bounds_for_harm, check, counterexample,
};
use quartet_sim::repetitions::{Cuts, RepetitionRule, RepetitionTally, kinds, walk};

use crate::parse_bug;

#[derive(Debug, Subcommand)]
pub(crate) enum Search {
    /// Look for new messages that are taken for repetitions, with clients of every kind and equal messages.
    Repetitions {
        /// Sessions of each kind of client.
        #[arg(long, default_value_t = 100)]
        seeds: u64,
        /// The first seed.
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// Also try the simpler rules, which lose messages (feature `mutants`).
        #[arg(long)]
        rules: bool,
    },
    /// Walk through all interleavings of the tiny cluster, within bounds.
    Model {
        #[command(flatten)]
        bounds: BoundsArguments,
        /// The bug to plant. Prints the shortest way to a violation.
        #[arg(long, value_parser = parse_bug)]
        planted: Option<PlantedBug>,
        /// With a planted bug: look only for violations that an application notices.
        #[arg(long)]
        harm: bool,
        /// Plant every bug in turn, each within its bounds.
        #[arg(long)]
        planted_bugs: bool,
        /// Threads of the search. With a planted bug it is one, which finds the shortest way.
        #[arg(long, default_value_t = 1)]
        threads: usize,
        /// Most steps of the search; 0 for no limit.
        #[arg(long, default_value_t = 0)]
        most: usize,
    },
}

impl Search {
    pub(crate) fn run(self) -> ExitCode {
        match self {
            Self::Repetitions { seeds, seed, rules } => repetitions(seed, seeds, rules),
            Self::Model { planted_bugs: true, most, .. } => every_bug(most),
            Self::Model { bounds, planted: Some(planted), harm, most, .. } => {
                model_with(bounds.into(), planted, harm, most)
            }
            Self::Model { bounds, planted: None, threads, most, .. } => model(bounds.into(), threads, most),
        }
    }
}

/// How much may happen in one walk of the model.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct BoundsArguments {
    /// Messages, at most 15.
    #[arg(long, default_value_t = 2)]
    messages: u8,
    /// Most messages that the publisher has open.
    #[arg(long, default_value_t = 1)]
    window: u8,
    /// QoS of the messages: 1 or 2.
    #[arg(long, default_value_t = 2)]
    qos: u8,
    /// Connections that the publisher ends.
    #[arg(long, default_value_t = 1)]
    publisher_cuts: u8,
    /// Connections that the subscriber ends.
    #[arg(long, default_value_t = 0)]
    subscriber_cuts: u8,
    /// Restarts of nodes.
    #[arg(long, default_value_t = 0)]
    restarts: u8,
    /// Declarations that a living node is down.
    #[arg(long, default_value_t = 0)]
    downs: u8,
    /// Snapshots that nodes install.
    #[arg(long, default_value_t = 0)]
    snapshots: u8,
    /// Let the publisher send packets behind CONNECT.
    #[arg(long)]
    eager: bool,
    /// How often the publisher disconnects and reconnects at once.
    #[arg(long, default_value_t = 0)]
    returns: u8,
    /// How often a planted bug may act.
    #[arg(long, default_value_t = 1)]
    repeats: u8,
}

impl From<BoundsArguments> for Bounds {
    fn from(arguments: BoundsArguments) -> Self {
        Self {
            messages: arguments.messages,
            window: arguments.window,
            qos: if arguments.qos == 1 { QoS::AtLeastOnce } else { QoS::ExactlyOnce },
            publisher_cuts: arguments.publisher_cuts,
            subscriber_cuts: arguments.subscriber_cuts,
            restarts: arguments.restarts,
            downs: arguments.downs,
            snapshots: arguments.snapshots,
            eager: arguments.eager,
            returns: arguments.returns,
            repeats: arguments.repeats,
        }
    }
}

/// Runs the search for new messages that are mistaken for retransmissions. Prints a table row for each combination of detection rule, way
/// of choosing packet identifiers, and conforming or faulty client.
fn repetitions(first: u64, seeds: u64, rules: bool) -> ExitCode {
    println!(
        "| rule | identifiers | clients | connections lost | messages | lost | published again | recognised | under a held identifier | of those lost |"
    );
    println!("|---|---|---|---|---|---|---|---|---|---|");
    let wanted = |rule: &RepetitionRule| rule.is_possible() && (rules || *rule == RepetitionRule::Real);
    let mut is_right = true;
    for rule in RepetitionRule::ALL.into_iter().filter(wanted) {
        let mut tallies = BTreeMap::<_, RepetitionTally>::new();
        for kind in kinds() {
            for seed in first..first + seeds {
                match walk(kind, seed, rule, Cuts::AnyTime) {
                    Ok(tally) => {
                        if rule == RepetitionRule::Real && tally.lost > 0 && kind.is_safe() {
                            eprintln!("a message is lost: {kind:?}, seed {seed}");
                            is_right = false;
                        }
                        tallies.entry((kind.choice, !kind.resends.is_right())).or_default().add(tally);
                    }
                    Err(fault) => {
                        println!("{fault}");
                        return ExitCode::FAILURE;
                    }
                }
            }
        }
        for ((choice, is_wrong), tally) in tallies {
            let RepetitionTally { cuts, messages, repeated, recognised, lost, met_held, hidden } = tally;
            let clients = if is_wrong { "wrong" } else { "right" };
            println!(
                "| {rule:?} | {choice:?} | {clients} | {cuts} | {messages} | {lost} | {repeated} | {recognised} | {met_held} | {hidden} |"
            );
        }
    }
    if is_right { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn model(bounds: Bounds, threads: usize, most: usize) -> ExitCode {
    match check(bounds, threads, most) {
        Ok(counts) => {
            println!(
                "{bounds:?}: {} states, {} steps, {} deep, {:.1} s, complete: {}; nothing found",
                counts.states,
                counts.generated,
                counts.depth,
                counts.elapsed.as_secs_f64(),
                counts.complete
            );
            ExitCode::SUCCESS
        }
        Err(found) => {
            println!("{} broken in {} steps:", found.property, found.steps.len());
            found.steps.iter().for_each(|step| println!("  {step}"));
            ExitCode::FAILURE
        }
    }
}

fn model_with(bounds: Bounds, planted: PlantedBug, harm: bool, most: usize) -> ExitCode {
    let model = HandshakeModel::new(bounds, Some(planted));
    match counterexample(if harm { model.harms_only() } else { model }, most) {
        (Some(found), _) => {
            println!("{planted}: {} broken in {} steps:", found.property, found.steps.len());
            found.steps.iter().for_each(|step| println!("  {step}"));
            ExitCode::SUCCESS
        }
        (None, counts) => {
            println!("{planted}: not found in {counts:?}");
            ExitCode::FAILURE
        }
    }
}

fn every_bug(most: usize) -> ExitCode {
    let mut missed = false;
    for planted in PlantedBug::all() {
        let Some(bounds) = bounds_for(planted) else {
            println!("{:>2} {planted}: not modelled", planted.place().1);
            continue;
        };
        let harmful = bounds_for_harm(planted).unwrap_or(bounds);
        let say = |found: &Option<Counterexample>| match found {
            Some(found) => format!("{}, {} steps", found.property, found.steps.len()),
            None => format!("not in {most} steps"),
        };
        let (first, _) = counterexample(HandshakeModel::new(bounds, Some(planted)), most);
        let (harm, _) = counterexample(HandshakeModel::new(harmful, Some(planted)).harms_only(), most);
        println!("{:>2} {planted} | {} | {}", planted.place().1, say(&first), say(&harm));
        missed |= first.is_none();
    }
    if missed { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}
