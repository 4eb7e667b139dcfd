//! The properties that the fuzz targets check. Each target's module has a *judge*: a function that takes arbitrary bytes, and panics if a
//! property is violated.
//!
//! ```text
//!   fuzz/fuzz_targets/*.rs   libFuzzer chooses the bytes ───────────────┐
//!   tests/fuzz-support       earlier findings, seeds and random bytes ──┴─► judge(&[u8])
//! ```
//! The fuzzer and the tests call the same function, so a failing input saved by the fuzzer serves as a regression test. Running that test
//! needs no fuzzer and no special compiler.
//!
//! A judge turns its input into choices byte by byte, with hand-written code. So an input keeps its meaning while that code is unchanged,
//! and changing one byte changes one choice. Packets are built by hand too, because the broker's encoder refuses to write invalid fields.
//! Sockets are not covered here: `tests/load/storm.rs` of the workspace sends such packets to three real nodes.

mod choices;
pub mod memory;
pub mod one_connection;
pub mod packets;
pub mod sparkplug;
pub mod two_clients;
pub mod websocket;

/// A packet of a hostile client, chosen by these bytes and sometimes mutated. `level` is the protocol level of CONNECT (3 to 5).
/// `connected` says whether CONNECT was sent before.
#[must_use]
pub fn hostile_packet(choices: &[u8], level: u8, connected: bool) -> Vec<u8> {
    let version = quartet_packet::Version::from_level(level).unwrap_or(quartet_packet::Version::V5);
    two_clients::packets_of(&mut choices::Choices::new(choices), version, connected)
}

/// A fuzz target: its name, the function that checks an input, and its seed inputs.
#[derive(Clone, Copy, Debug)]
pub struct FuzzTarget {
    /// The name of the fuzz target, and of its directories in `fuzz/regressions/` and `fuzz/corpus/`.
    pub name: &'static str,
    /// Runs the target on one input, and panics if a property is violated.
    pub judge: fn(&[u8]),
    /// Inputs for the fuzzer to begin with. They are made by code, so that they stay valid when the format of choices changes.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// All fuzz targets.
pub const TARGETS: &[FuzzTarget] = &[
    FuzzTarget { name: "packets", judge: packets::judge, seeds: packets::seeds },
    FuzzTarget { name: "one_connection", judge: one_connection::judge, seeds: one_connection::seeds },
    FuzzTarget { name: "two_clients", judge: two_clients::judge, seeds: two_clients::seeds },
    FuzzTarget { name: "websocket", judge: websocket::judge, seeds: websocket::seeds },
    FuzzTarget { name: "sparkplug", judge: sparkplug::judge, seeds: sparkplug::seeds },
];
