//! Errors of `quartet bench`.

use std::io;
use std::path::PathBuf;

/// Why a load or a comparison has no result. Problems of single clients are not errors: they are counted and reported.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read.
    #[error("{}: the result cannot be read: {source}", path.display())]
    Read {
        /// The file's path.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A file is not a result.
    #[error("{} holds no result of quartet bench --json: {source}", path.display())]
    NotAResult {
        /// The file's path.
        path: PathBuf,
        /// The cause.
        source: serde_json::Error,
    },
    /// A file has the format of another release.
    #[error("{} has format {found}, this program reads format {known}: measure again with one release", path.display())]
    Format {
        /// The file's path.
        path: PathBuf,
        /// The format of the file.
        found: u64,
        /// The format of this program.
        known: u64,
    },
    /// The result cannot be written.
    #[error("{}: the result cannot be written: {source}", path.display())]
    Write {
        /// The path of the file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Standard output or standard error cannot be written.
    #[error(transparent)]
    Print(io::Error),
    /// A process of --pid cannot be measured.
    #[error("process {process}: its processor time cannot be read from {path}: {why}")]
    Process {
        /// Process id, or `thread-self`.
        process: String,
        /// The file in `/proc`.
        path: String,
        /// The cause.
        why: String,
    },
    /// A target or a TLS flag cannot be used.
    #[error("{0}")]
    Target(String),
    /// The options do not fit together.
    #[error("{0}")]
    Usage(String),
    /// A thread or process of the load has no result.
    #[error("{0}")]
    Part(String),
    /// The floor cannot be measured.
    #[error("the floor cannot be measured in {}: {source}; name another directory with --dir", dir.display())]
    Floor {
        /// The directory for its files.
        dir: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// No client could connect.
    #[error("no {who} could connect and begin: {first}")]
    NoConnection {
        /// Publisher, subscriber or client.
        who: &'static str,
        /// The error of the first one.
        first: String,
    },
    /// The system refuses a resource that the load needs.
    #[error("the system refuses {what}: {source}")]
    System {
        /// The resource: a timer, signals, threads.
        what: &'static str,
        /// The cause.
        source: io::Error,
    },
}
