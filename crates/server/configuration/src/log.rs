//! `[log]`: the log lines of the process.

use super::choice::Choice;
use super::key::Applies::{AtOnce, Restart};
use super::reader::ConfigReader;

/// Settings of the process's diagnostic log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The lowest severity that is logged.
    pub level: Level,
    /// Whether log lines are text or JSON.
    pub format: Format,
}

/// The severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Logs only errors.
    Error,
    /// Logs warnings and errors.
    Warn,
    /// Logs ordinary events, warnings and errors.
    Info,
    /// Logs details for finding a fault, in addition to all that `Info` logs.
    Debug,
    /// Logs everything.
    Trace,
}

/// The format of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Human-readable lines.
    Text,
    /// One JSON object per line.
    Json,
}

impl Config {
    /// Reads the `[log]` section.
    #[rustfmt::skip]
    pub(super) fn read(reader: &mut ConfigReader) -> Self {
        let mut section = reader.section("log");
        Self {
            level: section.key("level", AtOnce, "The lowest severity that is logged.").or(Level::Info),
            format: section.key("format", Restart, "Lines for people, or one JSON object a line for programs.").or(Format::Text),
        }
    }
}

impl Choice for Level {
    const EXPECTED: &'static str = "write one of error, warn, info, debug, trace";
    const NAMES: &'static [(&'static str, Self)] = &[
        ("error", Self::Error),
        ("warn", Self::Warn),
        ("info", Self::Info),
        ("debug", Self::Debug),
        ("trace", Self::Trace),
    ];
}

impl Choice for Format {
    const EXPECTED: &'static str = "write text or json";
    const NAMES: &'static [(&'static str, Self)] = &[("text", Self::Text), ("json", Self::Json)];
}
