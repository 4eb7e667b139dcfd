//! The subcommands of `quartet client`, which list, show and disconnect MQTT clients.

mod connections;
mod kick;
pub(super) mod list;

use std::process::ExitCode;

use clap::Subcommand;

use super::session::show;

/// List clients, and close their connections.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    List(list::Arguments),
    Connections(connections::Arguments),
    Show(show::Arguments),
    Kick(kick::Arguments),
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::List(arguments) => list::run(arguments).await,
        Command::Connections(arguments) => connections::run(arguments).await,
        Command::Show(arguments) => show::run(arguments).await,
        Command::Kick(arguments) => kick::run(arguments).await,
    }
}
