//! Errors of `quartet bench`.

use std::io;
use std::path::PathBuf;

/// An error that prevents a benchmark run or a comparison from producing a result. Failures of single clients are not errors: they are
/// counted in the report.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read.
    #[error("{}: the result cannot be read: {source}", path.display())]
    Read {
        /// The file's path.
        path: PathBuf,
        /// Why it cannot be read.
        source: quartet_text_file::TextFileError,
    },
    /// A file is not a report written by `quartet bench --json`.
    #[error("{} holds no result of quartet bench --json: {source}", path.display())]
    NotAResult {
        /// The file's path.
        path: PathBuf,
        /// The error from parsing the JSON.
        source: serde_json::Error,
    },
    /// A file has the format of another release.
    #[error("{} has format {found}, this program reads format {known}: measure again with one release", path.display())]
    Format {
        /// The file's path.
        path: PathBuf,
        /// The format version that the file declares.
        found: u64,
        /// The format version that this program reads.
        known: u64,
    },
    /// The result cannot be written.
    #[error("{}: the result cannot be written: {source}", path.display())]
    Write {
        /// The path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// Standard output or standard error cannot be written.
    #[error(transparent)]
    Print(io::Error),
    /// The CPU time of a process, such as one given with `--pid`, cannot be read.
    #[error("process {process}: its processor time cannot be read from {path}: {why}")]
    Process {
        /// Process id, or `thread-self`.
        process: String,
        /// The file in `/proc`.
        path: String,
        /// Why the file could not be read or parsed.
        why: String,
    },
    /// A broker address or a TLS flag is invalid.
    #[error("{0}")]
    Target(String),
    /// The options do not fit together.
    #[error("{0}")]
    Usage(String),
    /// A thread or process that runs part of the benchmark has failed, or ended without a result.
    #[error("{0}")]
    Part(String),
    /// `quartet bench floor`, which measures the minimum cost of a synced log entry, has failed.
    #[error("the floor cannot be measured in {}: {source}; name another directory with --dir", dir.display())]
    Floor {
        /// The directory for the measurement's temporary files.
        dir: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// No client could connect.
    #[error("no {who} could connect and begin: {first}")]
    NoConnection {
        /// The kind of client that could not connect: "publisher", "subscriber" or "client".
        who: &'static str,
        /// The error of the first client that failed.
        first: String,
    },
    /// The operating system refuses a resource that the benchmark needs.
    #[error("the system refuses {what}: {source}")]
    System {
        /// The resource: a timer, signals, threads.
        what: &'static str,
        /// The error from the operating system.
        source: io::Error,
    },
}
