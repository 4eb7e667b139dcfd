//! The subcommands of `quartet client`, which list, show and change MQTT clients and their sessions.

mod connections;
mod delete;
mod handshakes;
mod kick;
mod limit;
mod list;
mod queue;
pub(crate) mod show;
mod subscribe;
mod withdraw;

use std::process::ExitCode;

use clap::Subcommand;

/// List and show clients, and change their sessions.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    List(list::Arguments),
    Connections(connections::Arguments),
    Show(show::Arguments),
    Queue(queue::Arguments),
    Handshakes(handshakes::Arguments),
    Withdraw(withdraw::Arguments),
    Subscribe(subscribe::Add),
    Unsubscribe(subscribe::Remove),
    Limit(limit::Arguments),
    Kick(kick::Arguments),
    Delete(delete::Arguments),
}

impl Command {
    /// `quartet session` is another name for these commands, under which the list has offline clients too.
    pub(crate) fn of_sessions(self) -> Self {
        if let Self::List(arguments) = self { Self::List(arguments.for_all()) } else { self }
    }
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::List(arguments) => list::run(arguments).await,
        Command::Connections(arguments) => connections::run(arguments).await,
        Command::Show(arguments) => show::run(arguments).await,
        Command::Queue(arguments) => queue::run(arguments).await,
        Command::Handshakes(arguments) => handshakes::run(arguments).await,
        Command::Withdraw(arguments) => withdraw::run(arguments).await,
        Command::Subscribe(arguments) => subscribe::add(arguments).await,
        Command::Unsubscribe(arguments) => subscribe::remove(arguments).await,
        Command::Limit(arguments) => limit::run(arguments).await,
        Command::Kick(arguments) => kick::run(arguments).await,
        Command::Delete(arguments) => delete::run(arguments).await,
    }
}
