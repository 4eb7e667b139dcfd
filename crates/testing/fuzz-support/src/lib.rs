//! What must hold for any bytes: each module has a judge, a function from bytes that panics when a property does not hold.
//!
//! ```text
//!   fuzz/fuzz_targets/*.rs   libFuzzer chooses the bytes ───────────────┐
//!   tests/fuzz-support       earlier findings, seeds and random bytes ──┴─► judge(&[u8])
//! ```
//! Both callers use one function, so the file that the fuzzer wrote is the regression test. It needs no fuzzer and no special compiler.
//!
//! A judge reads its bytes as decisions, by hand and byte by byte. So the same bytes keep their meaning while that code is
//! unchanged, and a changed byte changes one decision. Packets are built by hand too, since the product's encoder refuses to write
//! wrong fields. Sockets are left out: `tests/load/storm.rs` of the workspace sends such bytes to three real nodes.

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

/// A judge and its fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct FuzzTarget {
    /// The name of the fuzz target, and of its directories in `fuzz/regressions/` and `fuzz/corpus/`.
    pub name: &'static str,
    /// The judge. It panics when a property does not hold.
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
