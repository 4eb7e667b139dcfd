//! The subcommands of `quartet retained`, which list, show and delete retained messages.

mod delete;
mod list;
mod show;

use std::process::ExitCode;

use clap::Subcommand;

/// List, show and delete retained messages.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    List(list::Arguments),
    Show(show::Arguments),
    Delete(delete::Arguments),
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::List(arguments) => list::run(arguments).await,
        Command::Show(arguments) => show::run(arguments).await,
        Command::Delete(arguments) => delete::run(arguments).await,
    }
}
