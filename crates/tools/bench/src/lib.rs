//! `quartet bench`: loads any MQTT broker and measures it, or compares two results.
//!
//! A benchmark run, called a *load*, is divided into *parts* of one thread each. They do little work for each message, so that even on a
//! small machine the broker is the bottleneck: all packets that have arrived on a socket are handled at once and answered in one write.
//! `frames` reads and writes PUBLISH and its acknowledgements; `quartet-client` handles all other packets.
//!
//! Terms: a *scenario* says which publishers publish to which subscribers (`topology`). A *closed loop* keeps a *window* of
//! messages in flight: each acknowledgement allows the next message, so a slow broker gets fewer. An *open loop* sends at a
//! constant *rate* (`pace`), and latency counts from the time when a message was *due*. A *fault* concerns one client and is
//! counted (`fault`); after an [`Error`] there is no result. A *stream* is one topic at one subscriber. The numbers in its
//! messages show which ones were *lost*, *doubled* or *out of order* (`sequence`).
//!
//! A publisher or subscriber that loses its connection does not reconnect. Delivery across reconnects is tested by `quartet chaos`.

mod clients;
mod compare;
mod error;
mod fault;
mod floor;
mod formatting;
mod frames;
mod histogram;
mod holder;
mod load_connection;
mod load_state;
mod logins;
mod options;
mod outcome;
mod pace;
mod part;
mod parts;
mod progress;
mod publisher;
mod report;
mod run;
mod sequence;
mod subscriber;
mod suite;
mod system;
mod topology;

use std::io::Write as _;
use std::os::fd::AsFd as _;
use std::path::Path;

pub use compare::{Comparison, read};
pub use error::Error;
pub use fault::FaultCount;
pub use options::{Arguments, Options, Protocol, Scenario};
pub use report::{Connections, FORMAT, Messages, Percentiles, Processor, Report, Settings};
pub use suite::Case;

use options::Command;

/// The number of rounds that `quartet bench floor` measures. They take about three seconds.
const FLOOR_ROUNDS: u32 = 3000;

/// Runs `quartet bench` and prints the result. Returns false if a benchmark run was not clean, for example because it lost messages. A
/// comparison always returns true.
///
/// # Errors
///
/// There is no result, or it cannot be written.
pub fn run(arguments: &Arguments) -> Result<bool, Error> {
    match &arguments.command {
        Some(Command::Compare { a, b }) => {
            let named = |path: &Path| Ok::<_, Error>((path.display().to_string(), read(path)?));
            print(&Comparison::new(named(a)?, named(b)?))?;
            Ok(true)
        }
        Some(Command::Floor { dir, json }) => {
            let floor = floor::measure(dir, FLOOR_ROUNDS)?;
            print(&if *json { line(&floor) } else { floor.to_string() })?;
            Ok(true)
        }
        None if let Some(number) = arguments.options.part => {
            let options = arguments.options.with_case().of_part(number);
            let socket = std::io::stdin().as_fd().try_clone_to_owned();
            // A child process prints no error: the parent process reports its failure.
            Ok(socket.and_then(|socket| part::run(&options, socket.into())).is_ok())
        }
        None => {
            let options = &arguments.options;
            let report = load(options)?;
            match options.json.as_deref() {
                Some(path) if path == Path::new("-") => print(&line(&report))?,
                Some(path) => {
                    print(&report)?;
                    let written = std::fs::write(path, line(&report));
                    written.map_err(|source| Error::Write { path: path.to_owned(), source })?;
                }
                None => print(&report)?,
            }
            Ok(report.is_clean())
        }
    }
}

/// Runs a benchmark against a broker, and returns the report. Progress goes to standard error, unless `quiet` is set.
///
/// # Errors
///
/// No client could connect, a process cannot be measured, or the system refuses a resource.
pub fn load(options: &Options) -> Result<Report, Error> {
    let options = options.with_case();
    if let Some(problem) = options.problem() {
        return Err(Error::Usage(problem));
    }
    system::used(&options.pids)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|source| Error::System { what: "a runtime", source })?.block_on(parts::run(&options))
}

fn line(result: &impl serde::Serialize) -> String {
    // Serializing cannot fail, because a result holds only numbers and strings.
    serde_json::to_string(result).unwrap_or_default() + "\n"
}

fn print(what: &impl std::fmt::Display) -> Result<(), Error> {
    write!(anstream::stdout().lock(), "{what}").map_err(Error::Print)
}
