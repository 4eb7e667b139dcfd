//! Lets the binary stand in for Mosquitto's tools when it is invoked under their names, such as `mosquitto_pub`. Also defines the exit
//! codes of `pub`, `sub` and `rr`.
//!
//! Some defaults and exit codes of ours differ from Mosquitto's, and scripts rely on both. The name of the program decides.

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Arg, ArgAction, Args, Command};
use quartet_client::{Error, OpenError};
use quartet_packet::{ReasonCode, Version};

use super::style::BAD;
use super::{block_on, help, passwd, publish, request, subscribe};

/// Whether a command uses Quartet's defaults and exit codes, or those of Mosquitto's tools.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    Quartet,
    Mosquitto,
}

/// The error for an expired `-W` time-out. Scripts look for its exact text.
#[derive(Debug, thiserror::Error)]
#[error("Timed out")]
pub(super) struct TimedOut;

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct WrongUsage(String);

/// Builds the error for a command-line mistake that clap cannot detect.
pub(super) fn wrong_usage(text: impl Into<String>) -> anyhow::Error {
    WrongUsage(text.into()).into()
}

/// Runs a command if the program was called by the name of its counterpart in Mosquitto.
pub(crate) fn run_as_mosquitto() -> Option<anyhow::Result<ExitCode>> {
    match Path::new(&std::env::args_os().next()?).file_name()?.to_str()? {
        "mosquitto_pub" => Some(run("mosquitto_pub", publish::run_as)),
        "mosquitto_sub" => Some(run("mosquitto_sub", subscribe::run_as)),
        "mosquitto_rr" => Some(run("mosquitto_rr", request::run_as)),
        "mosquitto_passwd" => {
            Some(parse_and_run("mosquitto_passwd", std::env::args_os().skip(1), passwd::run_as))
        }
        _ => None,
    }
}

/// Runs a client command as the Mosquitto tool `name`, with the default flags from the user's configuration file for that tool.
fn run<A: Args>(
    name: &'static str,
    command: impl AsyncFnOnce(A, Dialect) -> anyhow::Result<ExitCode>,
) -> anyhow::Result<ExitCode> {
    let given: Vec<OsString> = std::env::args_os().skip(1).collect();
    let has_url = given.iter().any(|word| word == "-L" || word == "--url");
    let defaults = default_flags(&read_defaults(name)?, has_url);
    parse_and_run(name, defaults.into_iter().chain(given), |arguments, dialect| {
        block_on(command(arguments, dialect))
    })
}

fn parse_and_run<A: Args>(
    name: &'static str,
    words: impl Iterator<Item = OsString>,
    command: impl FnOnce(A, Dialect) -> anyhow::Result<ExitCode>,
) -> anyhow::Result<ExitCode> {
    let parser = A::augment_args(Command::new(name))
        .no_binary_name(true)
        .version(concat!("of Quartet ", env!("CARGO_PKG_VERSION")))
        .disable_version_flag(true)
        .arg(Arg::new("own_version").long("version").action(ArgAction::Version).help("Print version"))
        .after_help("This help shows the defaults and exit codes of Quartet. Under this name, those of Mosquitto apply.");
    let matches = help::fitted(parser).try_get_matches_from(words);
    match matches.and_then(|matches| A::from_arg_matches(&matches)) {
        Ok(arguments) => command(arguments, Dialect::Mosquitto),
        // Like Mosquitto's clients, exit with code 1 even after printing the help.
        Err(error) => Ok(error.print().map(|()| ExitCode::FAILURE)?),
    }
}

/// The file in which Mosquitto's client of this name finds default flags; empty if there is none.
fn read_defaults(name: &str) -> anyhow::Result<String> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let directory = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
    match directory.map(|directory| directory.join(name)).filter(|file| file.is_file()) {
        Some(file) => {
            std::fs::read_to_string(&file).with_context(|| format!("{}: it cannot be read", file.display()))
        }
        None => Ok(String::new()),
    }
}

/// Parses a Mosquitto client's defaults file, where each line has a flag and an optional value. Host and port are dropped if the command
/// line has a URL.
fn default_flags(text: &str, has_url: bool) -> Vec<OsString> {
    let lines = text.lines().map(str::trim_start).filter(|line| !line.starts_with('#'));
    let pairs = lines.map(|line| line.split_once(' ').unwrap_or((line, "")));
    let kept = pairs.filter(|(flag, _)| !(has_url && matches!(*flag, "-h" | "--host" | "-p" | "--port")));
    kept.flat_map(|(flag, value)| [flag, value]).filter(|word| !word.is_empty()).map(OsString::from).collect()
}

/// How `pub`, `sub` and `rr` report their result.
pub(super) struct ExitStyle {
    pub(super) dialect: Dialect,
    pub(super) quiet: bool,
    pub(super) version: Version,
}

impl ExitStyle {
    /// Converts a command's result to its exit code, and prints the error unless `quiet`. For exit code 1 the error is returned instead,
    /// for `main` to print.
    pub(super) fn exit_code(&self, result: anyhow::Result<()>) -> anyhow::Result<ExitCode> {
        let Err(error) = result else { return Ok(ExitCode::SUCCESS) };
        let code = match self.dialect {
            Dialect::Quartet if error.is::<WrongUsage>() => 2,
            Dialect::Quartet => 1,
            Dialect::Mosquitto => mosquitto_code(&error, self.version),
        };
        // Ignore a write error: the exit code must be returned even if stderr is closed.
        let _written = match code {
            _ if self.quiet && !error.is::<WrongUsage>() => Ok(()),
            1 => return Err(error),
            _ if error.is::<TimedOut>() => writeln!(io::stderr(), "{error}"),
            _ => writeln!(anstream::stderr(), "{BAD}error:{BAD:#} {error}"),
        };
        Ok(ExitCode::from(code))
    }
}

/// The exit code that Mosquitto's clients use for this error: the CONNACK code, or libmosquitto's error number.
fn mosquitto_code(error: &anyhow::Error, version: Version) -> u8 {
    match error.downcast_ref() {
        Some(Error::Refused { code, .. }) => connack_code(*code, version),
        // Mosquitto's clients only warn of a refused message or subscription.
        Some(Error::Denied(_)) => 0,
        Some(Error::Protocol { .. }) => 2,
        Some(Error::Interrupted { .. } | Error::Ended { .. } | Error::Cut { .. } | Error::Lost { .. }) => 7,
        Some(Error::Handshake { cause: OpenError::Tls(_), .. }) => 8,
        None if error.is::<TimedOut>() => 27,
        _ => 1,
    }
}

/// The numeric code that a CONNACK of this MQTT version has for `reason`.
pub(super) fn connack_code(reason: ReasonCode, version: Version) -> u8 {
    reason.connect_return_code().filter(|_| !version.is_v5()).unwrap_or(reason.value())
}
