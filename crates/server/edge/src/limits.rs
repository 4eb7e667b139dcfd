//! Limits of one node: connections, CONNECTs, memory, file descriptors.

pub mod capacity;
pub mod check_interval;
pub mod connects;
pub mod half_open;
pub mod keyed_table;
pub mod memory;
pub mod open_files;
pub mod payloads;
pub(crate) mod rate;
pub mod unsent;
pub mod uploads;

use std::time::Duration;

/// The configured limits of one node.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The limits for all clients together.
    pub capacity: capacity::WrittenCapacity,
    /// The maximum number of sockets that have not sent CONNECT yet. Above it, the oldest such socket of the address with the most is
    /// closed. It is capped at half of the connection limit, so that idle sockets cannot lock clients out.
    pub maximum_half_open: usize,
    /// The memory in bytes above which no new client is accepted; `None`: three quarters of what the process may use.
    pub memory_mark: Option<u64>,
    /// Bytes to keep free on the disk with the data; 0 for none.
    pub disk_reserve: u64,
    /// The rate limits for CONNECTs, and the connection limit per IP address.
    pub connects: connects::ConnectLimits,
    /// How long a client may leave pending output unread before it is disconnected.
    pub write_timeout: Duration,
    /// A silent TCP connection is probed after this time; zero: never.
    pub tcp_keepalive: Duration,
    /// How long a graceful shutdown may take before the process exits anyway.
    pub shutdown_timeout: Duration,
}
