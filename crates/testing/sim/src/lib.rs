//! Simulated clusters, their invariants, and the model check.
//!
//! The simulation and the model check both run the real broker code, without processes, sockets or disks:
//!
//! - [`SimulationRun`] simulates three to five nodes and their clients in virtual time, with the product's member, connection,
//!   broker and codecs. One seed decides everything: who publishes and subscribes,
//!   when nodes crash, pause or fall behind, when connections are lost, and which proposals are lost, late, repeated or reordered. A
//!   failure prints its seed.
//! - `model` walks through all interleavings of a tiny cluster around the product's broker, within bounds. It needs the feature `mutants`.
//!
//! The simulation and the model check both verify what clients saw, and each must find every [`PlantedBug`] (a deliberate bug) that it
//! supports. `MODEL.md` says how to run them, and what they do and do not cover.
//!
//! The seed also chooses the log. The *ideal log* commits each entry as soon as it is appended. The alternative is openraft (`raft`), with
//! elections, disks that lose unsynced writes, snapshots and membership changes. The ideal log is kept because it exercises more of the
//! upper layers in the same time.

mod backlog;
mod broadcasts;
mod checkers;
mod checkpoint;
mod client;
mod cluster;
mod collectors;
mod connections;
#[cfg(feature = "mutants")]
mod direct;
mod driving;
mod entry;
mod faults;
mod finding;
#[cfg(feature = "mutants")]
pub mod fork;
mod heal;
mod history;
mod limits;
mod link;
mod log;
mod members;
#[cfg(feature = "mutants")]
pub mod model;
mod node;
mod operator;
mod options;
mod planted_bug;
mod programs;
mod proposing;
mod publisher;
mod quiet;
mod raft;
#[cfg(feature = "mutants")]
pub mod repetitions;
mod returning;
mod rights;
mod run;
mod seed;
#[cfg(feature = "mutants")]
pub mod sites;
mod snapshot;
mod socket;
mod subscriber;
mod trace;
mod underlay;
mod upgrade;
mod wire;
mod withdrawals;
mod withholding;

pub use finding::Finding;
pub use planted_bug::{PlantedBug, StandInBug};
pub use quiet::WaitTally;
pub use raft::{EntryId, LATER_TERM_ASSERTION, RaftTally, ScriptedFollower};
pub use run::{DEFAULT_STEPS, RunOutcome, SimulationRun};
pub use upgrade::UpgradeTally;

/// Whether this crate was compiled with debug assertions. A test binary cannot use its own `cfg!` for this, because it is built unoptimised
/// and always has them.
pub const HAS_DEBUG_ASSERTIONS: bool = cfg!(debug_assertions);

/// The global allocator is declared in this crate so that calls to it are optimised. In the test binary they would not be.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
