//! `quartet cluster …`: the state of a cluster, and changes of its members.

mod add;
mod alarm_history;
pub(crate) mod change;
mod cluster_version;
mod recover;
mod remove;
mod replace;
#[cfg(test)]
mod sample;
pub(super) mod status;
mod transfer_leader;
mod upgrade;
mod wait;

use std::process::ExitCode;

use clap::Subcommand;

use super::erasure;

/// Show the state of a cluster, and change its members.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Status(status::Arguments),
    Wait(wait::Arguments),
    Add(add::Arguments),
    Remove(remove::Arguments),
    Replace(replace::Arguments),
    Recover(recover::Arguments),
    TransferLeader(transfer_leader::Arguments),
    Upgrade(upgrade::Arguments),
    Erase(erasure::Arguments),
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Status(arguments) => status::run(arguments).await,
        Command::Wait(arguments) => wait::run(arguments).await,
        Command::Add(arguments) => add::run(arguments).await,
        Command::Remove(arguments) => remove::run(arguments).await,
        Command::Recover(arguments) => recover::run(arguments).await,
        Command::Replace(arguments) => replace::run(arguments).await,
        Command::TransferLeader(arguments) => transfer_leader::run(arguments).await,
        Command::Upgrade(arguments) => upgrade::run(arguments).await,
        Command::Erase(arguments) => erasure::run(arguments).await,
    }
}
