//! `quartet log …`: the entries of a node's log, and the state as it was after one of them.
//!
//! Both commands read the data directory from outside, whether the node runs or not, and change nothing. After an incident there is often a
//! disk and no node. A replay also needs memory for a second state, which a node that serves clients may not have.

mod cluster;
mod dump;
mod json;
mod line;
mod point;
mod registry;
mod replay;
mod source;
mod state;

use std::process::ExitCode;

use clap::Subcommand;

/// Find out what happened, from the log on a node's disk.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Dump(dump::Arguments),
    Replay(replay::Arguments),
}

pub(crate) fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Dump(arguments) => dump::run(&arguments),
        Command::Replay(arguments) => replay::run(&arguments),
    }
}
