//! Divides the open files of the process between the node itself and its clients.
//!
//! ```text
//!   limit of the system = the node's own (databases 512, peers and commands 384, HTTP 64, others) + clients
//! ```
//! A node that cannot open its next log file has to stop, so its own descriptors are reserved. Clients share the rest: at that number of
//! connections the listeners stop accepting until one ends. With a small limit all parts shrink in proportion.
//!
//! Systems start processes with a small soft limit (often 1024) and a much larger hard one, for old programs that use `select`. Quartet
//! does not use it, and raises the soft limit at the start.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The number of file descriptors reserved for the node itself: 256 for each of its two databases, plus the sockets of peers, CLI commands
/// and health probes.
const OWN: u64 = 1024;

/// Raises the soft limit to the hard one, and returns the limit in force. Without permission it stays as it was.
pub fn raise_limit() -> u64 {
    let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) else { return 0 };
    let highest = crate::system::highest_file_limit(hard);
    match setrlimit(Resource::RLIMIT_NOFILE, highest, hard) {
        Ok(()) => highest,
        Err(_) => soft,
    }
}

/// The current soft limit of open files.
pub fn limit() -> u64 {
    getrlimit(Resource::RLIMIT_NOFILE).map_or(u64::MAX, |(soft, _)| soft)
}

/// The limit of open files that is needed for `connections` client connections.
pub fn needed(connections: u64) -> u64 {
    connections.saturating_add(OWN)
}

/// The number of client connections that fit under this limit, at most `wanted`.
pub fn connections(limit: u64, wanted: u64) -> u64 {
    wanted.min(limit.saturating_sub(own(limit)))
}

/// The number of descriptors reserved for the node itself under `limit`: at most half of the limit.
fn own(limit: u64) -> u64 {
    OWN.min(limit / 2)
}

/// How many sockets a component of the node may open: `usual`, scaled down if the limit of open files is small.
pub fn sockets(usual: usize) -> usize {
    let part = u64::try_from(usual).unwrap_or(u64::MAX).saturating_mul(own(limit())) / OWN;
    usize::try_from(part.max(FEWEST)).unwrap_or(usize::MAX).min(usual)
}

/// The minimum number of sockets for a component. With fewer, health probes and CLI commands would wait for each other.
const FEWEST: u64 = 4;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_limit_leaves_file_descriptors_for_the_node_itself() {
        assert_eq!(connections(1 << 20, 10_000), 10_000);
        assert_eq!(connections(needed(10_000), 10_000), 10_000);
        assert_eq!(connections(needed(10_000) - 1, 10_000), 9_999);
        assert_eq!(connections(4096, 10_000), 3072);
        assert_eq!(connections(200, 10_000), 100, "a small limit is shared");
        assert!(sockets(64) <= 64 && sockets(64) >= 4);
    }
}
