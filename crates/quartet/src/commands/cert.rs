//! The subcommands of `quartet cert`: a small private CA for operators who have no other.

mod authority;
mod issue;
mod renew;
mod revoke;
mod rotate;
mod show;

use std::path::PathBuf;
use std::process::ExitCode;

pub(super) use issue::host;

use clap::{Args, Subcommand};

/// Create, renew, revoke and show certificates, with a small CA of your own.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Authority(authority::Arguments),
    Node(issue::NodeArguments),
    Operator(issue::OperatorArguments),
    Client(issue::ClientArguments),
    Renew(renew::Arguments),
    Revoke(revoke::Arguments),
    Rotate(rotate::Arguments),
    Show(show::Arguments),
}

/// The directory of the CA.
#[derive(Args, Debug)]
struct AuthorityDir {
    /// Directory of the CA and of the files it makes
    #[arg(long, value_name = "DIR", default_value = "certs")]
    dir: PathBuf,
}

/// The flags shared by all commands that issue certificates.
#[derive(Args, Debug)]
struct Issuance {
    #[command(flatten)]
    dir: AuthorityDir,

    /// Number of days that the certificate is valid
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=36_500))]
    days: u32,
}

pub(crate) fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Authority(arguments) => authority::run(&arguments),
        Command::Node(arguments) => issue::node(arguments),
        Command::Operator(arguments) => issue::operator(arguments),
        Command::Client(arguments) => issue::client(arguments),
        Command::Renew(arguments) => renew::run(&arguments),
        Command::Revoke(arguments) => revoke::run(&arguments),
        Command::Rotate(arguments) => rotate::run(&arguments),
        Command::Show(arguments) => show::run(&arguments),
    }
}
