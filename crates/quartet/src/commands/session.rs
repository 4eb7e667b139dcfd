//! The subcommands of `quartet session`, which list, inspect and delete MQTT sessions.

mod delete;
mod handshakes;
mod queue;
pub(crate) mod show;

use std::process::ExitCode;

use clap::Subcommand;

use super::client::list;

/// List, show and delete sessions.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List all sessions, connected or not; short for `client list --all`
    #[command(mut_arg("all", |all| all.hide(true)))]
    List(list::Arguments),
    Show(show::Arguments),
    Queue(queue::Arguments),
    Handshakes(handshakes::Arguments),
    Delete(delete::Arguments),
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::List(arguments) => list::run(arguments.for_all()).await,
        Command::Show(arguments) => show::run(arguments).await,
        Command::Queue(arguments) => queue::run(arguments).await,
        Command::Handshakes(arguments) => handshakes::run(arguments).await,
        Command::Delete(arguments) => delete::run(arguments).await,
    }
}
