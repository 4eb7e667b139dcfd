//! The command line: a file for each command. The doc comments of the arguments are the help texts.
//!
//! Exit codes are the same everywhere. 0: it is done, or the answer is yes. 1: it is not done, or the answer is no, with one line on
//! standard error. 2: the command line is wrong, or (`cluster status`) the cluster acknowledges nothing. 3: `apply --dry-run` has found a
//! difference.

mod acl;
mod any_member;
pub(crate) mod apply;
mod audit;
mod backlog;
mod backup;
mod ban;
mod bench;
pub(crate) mod calendar;
mod cert;
mod chaos;
pub(crate) mod client;
pub(crate) mod cluster;
mod completions;
mod config;
mod config_file;
mod connect_flags;
mod dead_letters;
mod delayed;
pub(crate) mod dialect;
mod doctor;
mod drain;
mod erasure;
mod export;
mod guesses;
mod healthcheck;
mod help;
mod import;
mod init;
mod items;
mod link;
mod log;
mod man;
mod new_directory;
pub(crate) mod output;
mod ownership;
mod pages;
mod passwd;
pub(crate) mod plan;
mod progress;
mod publish;
mod queue;
mod reload;
mod request;
mod retained;
mod server;
pub(crate) mod settings;
pub(crate) mod shell;
mod site;
mod stream;
pub(crate) mod style;
mod subscribe;
mod subscription;
pub(crate) mod table;
pub(crate) mod target;
mod tenant;
mod terminal;
mod token;
mod trace;
mod user;
mod whole_plan;
mod why;

use std::process::ExitCode;

use anyhow::Context;
use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, Subcommand};

/// A clustered MQTT broker: QoS 2 handshakes survive the loss of a node
///
/// To try it:
///   quartet dev                                start three nodes, on port 1883
///   quartet sub -i alice -c -q 2 -t 'demo/#'   subscribe, in a second terminal
///   quartet pub -q 2 -t demo/hello -m hello    publish, in a third
///
/// Exit codes: 0 success, or yes; 1 failure, or no; 2 wrong usage. See `quartet COMMAND --help` for details.
#[derive(Debug, Parser)]
#[command(name = "quartet", version = crate::build_kind::VERSION, verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Server(server::Arguments),
    Dev(crate::dev::Arguments),
    Init(init::Arguments),
    #[command(about = "Show the nodes and their health; short for `cluster status`")]
    Status(cluster::status::Arguments),
    Chaos(quartet_chaos::Arguments),
    #[command(subcommand)]
    Cluster(cluster::Command),
    #[command(subcommand)]
    Site(site::Command),
    Drain(drain::Arguments),
    Reload(reload::Arguments),
    Healthcheck(healthcheck::Arguments),
    #[command(subcommand)]
    Client(client::Command),
    #[command(subcommand)]
    Retained(retained::Command),
    Why(why::Arguments),
    Trace(trace::Arguments),
    #[command(subcommand)]
    Log(log::Command),
    #[command(subcommand, hide = true)]
    Session(client::Command),
    #[command(subcommand)]
    Subscription(subscription::Command),
    #[command(subcommand)]
    User(user::Command),
    #[command(subcommand)]
    Tenant(tenant::Command),
    #[command(subcommand)]
    Ban(ban::Command),
    #[command(subcommand)]
    Acl(acl::Command),
    #[command(subcommand)]
    Token(token::Command),
    Audit(audit::Arguments),
    #[command(subcommand)]
    Link(link::Command),
    #[command(subcommand)]
    Stream(stream::Command),
    #[command(subcommand)]
    Queue(queue::Command),
    #[command(subcommand)]
    Delayed(delayed::Command),
    #[command(subcommand)]
    DeadLetters(dead_letters::Command),
    #[command(subcommand)]
    Backlog(backlog::Command),
    Settings(settings::Arguments),
    Apply(apply::Arguments),
    Export(export::Arguments),
    #[command(subcommand)]
    Backup(backup::Command),
    Import(Box<import::Arguments>),
    #[command(subcommand)]
    Config(config::Command),
    Doctor(doctor::Arguments),
    Passwd(passwd::Arguments),
    #[command(subcommand)]
    Cert(cert::Command),
    Pub(publish::Arguments),
    Sub(subscribe::Arguments),
    Rr(request::Arguments),
    Bench(bench::Arguments),
    Completions(completions::Arguments),
    Man(man::Arguments),
}

impl Arguments {
    /// Parses the command line. For help and for wrong usage, it prints the answer and ends the process.
    pub(crate) fn of_process() -> Self {
        Self::try_parse().unwrap_or_else(|mut error| {
            match error.kind() {
                // Laying out the help of all commands takes time, so do it only when help is requested.
                ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
                    error = help::fitted(Self::command()).try_get_matches().err().unwrap_or(error);
                }
                ErrorKind::InvalidSubcommand => {
                    guesses::answer(&mut error, &Self::command(), std::env::args_os().skip(1))
                }
                _ => {}
            }
            error.exit()
        })
    }

    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        match self.command {
            Command::Server(arguments) => server::run(arguments),
            Command::Dev(arguments) => block_on(crate::dev::run(arguments)),
            Command::Init(arguments) => init::run(arguments),
            Command::Status(arguments) => block_on(cluster::status::run(arguments)),
            Command::Chaos(arguments) => block_on(chaos::run(arguments)),
            Command::Cluster(command) => block_on(cluster::run(command)),
            Command::Site(command) => block_on(site::run(command)),
            Command::Drain(arguments) => block_on(drain::run(arguments)),
            Command::Reload(arguments) => block_on(reload::run(arguments)),
            Command::Healthcheck(arguments) => block_on(healthcheck::run(arguments)),
            Command::Client(command) => block_on(client::run(command)),
            Command::Retained(command) => block_on(retained::run(command)),
            Command::Why(arguments) => block_on(why::run(arguments)),
            Command::Trace(arguments) => block_on(trace::run(arguments)),
            Command::Log(command) => log::run(command),
            Command::Session(command) => block_on(client::run(command.of_sessions())),
            Command::Subscription(command) => block_on(subscription::run(command)),
            Command::User(command) => block_on(user::run(command)),
            Command::Tenant(command) => block_on(tenant::run(command)),
            Command::Ban(command) => block_on(ban::run(command)),
            Command::Token(command) => block_on(token::run(command)),
            Command::Audit(arguments) => block_on(audit::run(arguments)),
            Command::Acl(command) => block_on(acl::run(command)),
            Command::Link(command) => block_on(link::run(command)),
            Command::Stream(command) => block_on(stream::run(command)),
            Command::Queue(command) => block_on(queue::run(command)),
            Command::Delayed(command) => block_on(delayed::run(command)),
            Command::DeadLetters(command) => block_on(dead_letters::run(command)),
            Command::Backlog(command) => block_on(backlog::run(command)),
            Command::Settings(arguments) => block_on(settings::run(arguments)),
            Command::Apply(arguments) => block_on(apply::run(arguments)),
            Command::Export(arguments) => block_on(export::run(arguments)),
            Command::Backup(command) => block_on(backup::run(command)),
            Command::Import(arguments) => block_on(import::run(*arguments)),
            Command::Config(command) => config::run(command),
            Command::Doctor(arguments) => block_on(doctor::run(arguments)),
            Command::Passwd(arguments) => passwd::run(arguments),
            Command::Cert(command) => cert::run(command),
            Command::Pub(arguments) => block_on(publish::run(arguments)),
            Command::Sub(arguments) => block_on(subscribe::run(arguments)),
            Command::Rr(arguments) => block_on(request::run(arguments)),
            Command::Bench(arguments) => bench::run(&arguments),
            Command::Completions(arguments) => completions::run(&arguments),
            Command::Man(arguments) => man::run(&arguments),
        }
    }
}

/// Runs an async command on a single-threaded runtime. That is enough for commands that wait for answers, and for the balancer of `quartet
/// dev`.
fn block_on(command: impl Future<Output = anyhow::Result<ExitCode>>) -> anyhow::Result<ExitCode> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("the runtime")?;
    runtime.block_on(command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_definitions_pass_the_debug_assertions_of_clap() {
        Arguments::command().debug_assert();
    }

    /// Every flag that takes a duration accepts the same spellings. Only flags that count seconds accept a number without a unit.
    #[test]
    fn all_duration_flags_accept_the_same_spellings() {
        let (mut commands, mut flags) = (vec![Arguments::command()], 0);
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            for flag in command.get_arguments() {
                let Some([unit]) = flag.get_value_names() else { continue };
                if !matches!(unit.as_str(), "TIME" | "SECONDS") {
                    continue;
                }
                let alone = clap::Arg::new("time").value_parser(flag.get_value_parser().clone());
                let reads =
                    |time| clap::Command::new("").arg(&alone).try_get_matches_from(["", time]).is_ok();
                let name = format!("{} {}", command.get_name(), flag.get_id());
                for time in ["1m", "1min", "2 s", "2sec", "2000ms", "1 minute"] {
                    assert!(reads(time), "{name}: {time}");
                }
                assert_eq!(reads("60"), unit == "SECONDS", "{name}");
                assert_eq!(reads("0.5"), flag.get_id() == "repeat_delay", "{name}");
                flags += 1;
            }
        }
        assert!(flags >= 20, "only {flags} flags are times");
    }

    #[test]
    fn wrong_usage_exits_with_code_2() {
        for line in [
            &["quartet"][..],
            &["quartet", "serve"],
            &["quartet", "cluster", "status", "--dir", "a", "--address", "b:1"],
            &["quartet", "pub", "-t", "a"],
            &["quartet", "sub"],
            &["quartet", "backlog", "limit", "--user", "ann"],
            &["quartet", "backlog", "limit", "--age", "1d"],
            &["quartet", "backlog", "reset", "--user", "ann", "--link", "db"],
            &["quartet", "passwd"],
            &["quartet", "passwd", "f"],
            &["quartet", "passwd", "f", "ann", "--list"],
            &["quartet", "passwd", "f", "ann", "secret"],
            &["quartet", "passwd", "f", "ann", "secret", "--stdin"],
            &["quartet", "passwd", "-b", "f", "ann"],
            &["quartet", "passwd", "-c", "-D", "f", "ann"],
            &["quartet", "rr", "-t", "a", "-n"],
            &["quartet", "passwd", "f", "ann", "--stdin", "--delete"],
            &["quartet", "config", "check", "a", "--config", "b"],
            &["quartet", "log", "dump", "--config", "a", "--data-dir", "b"],
            &["quartet", "log", "replay", "--until", "noon"],
            &["quartet", "healthcheck", "--config", "a", "--address", "b:1"],
            &["quartet", "cluster", "wait", "--timeout", "60"],
            &["quartet", "cert", "node", "../node-1"],
            &["quartet", "cert", "node", "node-1", "10.0.0.1:2883"],
            &["quartet", "cert", "operator", "alice", "--days", "0"],
            &["quartet", "session", "delete"],
            &["quartet", "retained", "delete"],
            &["quartet", "backup", "create"],
            &["quartet", "backup", "restore", "f"],
            &["quartet", "import"],
            &["quartet", "import", "f", "--from", "mqtt://old"],
            &["quartet", "import", "f", "--replace"],
            &["quartet", "import", "--from", "mqtt://old", "--node", "a"],
            &["quartet", "settings", "set"],
            &["quartet", "settings", "set", "maximum_sessions"],
        ] {
            let error = Arguments::try_parse_from(line).expect_err("refused");
            assert_eq!(error.exit_code(), 2, "{line:?}");
        }
    }

    #[test]
    fn help_and_version_exit_with_code_0() {
        for line in [&["quartet", "--help"][..], &["quartet", "--version"], &["quartet", "pub", "--help"]] {
            assert_eq!(Arguments::try_parse_from(line).expect_err("help").exit_code(), 0, "{line:?}");
        }
    }

    #[test]
    fn pub_and_sub_accept_the_flags_of_the_mosquitto_clients() {
        for line in [
            "quartet pub -h localhost -p 1884 -t a/b -m hello -q 2 -i me -V 5",
            "quartet pub -t a -l",
            "quartet pub -t a -n",
            "quartet sub -h ::1 -t a -t b/# -q 1 -i me -c -V 311 -C 3 -v",
            "quartet sub -t a -V mqttv5 -x 3600",
        ] {
            let parsed = Arguments::try_parse_from(line.split(' '));
            assert!(parsed.is_ok(), "{line}: {}", parsed.err().map(|e| e.to_string()).unwrap_or_default());
        }
    }

    /// clap itself detects duplicate flags only in builds with debug assertions.
    #[test]
    fn no_command_has_a_flag_twice() {
        let mut commands = vec![Arguments::command()];
        while let Some(command) = commands.pop() {
            let mut seen = std::collections::BTreeSet::new();
            for argument in command.get_arguments() {
                for name in argument
                    .get_long()
                    .map(|long| format!("--{long}"))
                    .into_iter()
                    .chain([argument.get_id().to_string()])
                {
                    assert!(seen.insert(name.clone()), "{} has {name} twice", command.get_name());
                }
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }
}
