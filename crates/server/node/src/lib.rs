//! The server: everything between the sockets of a node and its member of the Raft group.
//!
//! ```text
//!   server          one node: starts and stops all parts in order
//!   operation       admin service, HTTP, probes, reload, log lines
//!   links           the links that this node runs
//!   clients         a task for each connection, mailboxes, QoS 0
//!   configuration   quartet.toml, the environment and flags, checked
//!   authentication  finds out who a client is
//!   edge            listeners, TLS, transports, limits, the cluster port
//!   metrics         the counters of all of them
//! ```
//! A folder uses only the folders below it; a test (`tests/tidy/main.rs`) refuses any other edge.
//!
//! The way of a PUBLISH: `edge/transport` reads the bytes, `clients/connection_task` decodes and proposes them, the replica commits and
//! applies them. `clients/replica_sink` puts the effects into the `mailbox` of each subscriber, and the subscriber's `connection_task`
//! writes them.

pub mod authentication;
pub mod clients;
pub mod configuration;
pub mod edge;
mod links;
mod metrics;
pub mod operation;
pub mod server;
pub mod text_file;
pub mod words;
