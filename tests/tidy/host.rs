//! The crates of a node take their sockets and threads from `quartet-host`, so that the simulation of whole nodes can run them.

use anyhow::Result;

use super::{none, sources};

/// Each of these opens a real socket, starts a real thread, or waits for one.
const PAST_THE_HOST: &[&str] = &[
    "tokio::net::{",
    "tokio::net::Tcp",
    "tokio::net::Udp",
    "std::net::Tcp",
    "ToSocketAddrs",
    "bind_real",
    ".connect_lazy()",
    ".connect().await",
    "tokio::fs",
    "task::spawn_blocking",
    "task::block_in_place",
    ".spawn_blocking(",
    ".block_on(",
    ".blocking_recv(",
    ".blocking_send(",
    ".blocking_lock(",
    "new_multi_thread",
    "new_current_thread",
    "thread::Builder",
    "thread::spawn(",
    "thread::scope",
    "thread::sleep(",
    "std::sync::mpsc",
    "Condvar",
    "available_parallelism",
];

/// What the simulation leaves out: the HTTP server, and the trial of a link's target.
const NOT_SIMULATED: [&str; 2] = ["operators/src/http", "operators/src/admin/link_test.rs"];

#[test]
fn no_crate_of_a_node_opens_sockets_or_starts_threads_past_the_host() -> Result<()> {
    let mut faults = Vec::new();
    for (path, text) in sources(".rs")? {
        let is_simulated =
            path.starts_with("crates/server/") && path.contains("/src/") && !path.contains("/tests");
        if is_simulated && !NOT_SIMULATED.iter().any(|part| path.contains(part)) {
            let code = text.split("\nmod tests {").next().unwrap_or_default();
            let found = PAST_THE_HOST.iter().filter(|call| code.contains(*call));
            faults.extend(found.map(|call| format!("{path}: use quartet_host in place of `{call}`")));
        }
    }
    none(faults)
}
