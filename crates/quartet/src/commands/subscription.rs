//! `quartet subscription …`: subcommands that inspect the clients' subscriptions.

mod list;

use std::process::ExitCode;

use clap::Subcommand;

/// List subscriptions.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    List(list::Arguments),
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::List(arguments) => list::run(arguments).await,
    }
}
