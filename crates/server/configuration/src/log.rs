//! `[log]`: the log lines of the process.

use super::choice::Choice;
use super::key::Applies::{AtOnce, Restart};
use super::reader::ConfigReader;

/// Settings of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The least important lines that are written.
    pub level: Level,
    /// How lines are written.
    pub format: Format,
}

/// The importance of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Only errors.
    Error,
    /// Also warnings.
    Warn,
    /// Also ordinary events.
    Info,
    /// Also details for finding a fault.
    Debug,
    /// Everything.
    Trace,
}

/// The form of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Lines for people.
    Text,
    /// One JSON object a line.
    Json,
}

impl Config {
    /// Reads the section.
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
