//! Errors that prevent or end a run. Violations are not errors but results.

use std::path::PathBuf;

/// Why there is no verdict.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The options contradict each other.
    #[error("{0}")]
    Usage(String),
    /// The clients could not all connect and subscribe before the load.
    #[error("{waiting} of {clients} clients could not connect and subscribe within {seconds} s; {last}")]
    NotServing {
        /// Number of clients that could not.
        waiting: usize,
        /// Number of all clients.
        clients: usize,
        /// How long the clients tried, in seconds.
        seconds: u64,
        /// The last error of one of them.
        last: String,
    },
    /// The broker does not support the run.
    #[error("{0}; chaos needs persistent sessions, and QoS 2 unless --qos 1 is given")]
    Refused(String),
    /// A file or directory cannot be used.
    #[error("{}: {cause}; choose another place with --dir DIR", path.display())]
    File {
        /// The path of the file or directory.
        path: PathBuf,
        /// The system's error.
        cause: std::io::Error,
    },
    /// The process of a node failed.
    #[error("node {node}: {said}")]
    Node {
        /// The node's number, from 1.
        node: usize,
        /// What is wrong and what to do.
        said: String,
    },
    /// A command for a target failed.
    #[error("{command:?}: {said}")]
    Command {
        /// The command with all values.
        command: String,
        /// What went wrong.
        said: String,
    },
    /// The output cannot be written.
    #[error(transparent)]
    Output(#[from] std::io::Error),
}
