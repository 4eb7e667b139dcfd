//! The subcommands of `quartet backlog`, which show the disk usage of queued messages and set limits on queues.

pub(super) mod describe;
mod limits;
mod show;

use std::process::ExitCode;

use clap::Subcommand;

/// Show the disk usage of queued messages, and limit individual queues.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Show(show::Arguments),
    Limit(limits::Change),
    Limits(limits::List),
    Reset(limits::Remove),
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Show(arguments) => show::run(arguments).await,
        Command::Limit(arguments) => limits::change(arguments).await,
        Command::Limits(arguments) => limits::list(arguments).await,
        Command::Reset(arguments) => limits::remove(arguments).await,
    }?;
    Ok(ExitCode::SUCCESS)
}
