//! The subcommands of `quartet backup`, which create, check and restore backups.

mod create;
mod describe;
mod progress;
mod restore;
mod room;
mod series;
mod show;

use std::process::ExitCode;

use clap::Subcommand;

pub(super) use describe::to_json;
pub(super) use show::examine;

/// File name that stands for standard input or output.
const STANDARD: &str = "-";

/// Back up a cluster, and restore it as a new one.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Create(create::Arguments),
    Show(show::Arguments),
    Restore(restore::Arguments),
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Create(arguments) => create::run(arguments).await,
        Command::Show(arguments) => show::run(&arguments),
        Command::Restore(arguments) => restore::run(arguments).await,
    }
}
