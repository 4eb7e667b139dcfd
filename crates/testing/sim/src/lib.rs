//! Simulated clusters, their invariants, and the model check.
//!
//! Both run the product's code without processes, sockets or disks:
//!
//! - [`SimulationRun`] simulates three to five nodes and their clients in virtual time, with the product's member, connection,
//!   broker and codecs. One seed decides everything: who publishes and subscribes,
//!   when nodes crash, pause or fall behind, when connections are lost, and which proposals are lost, late, repeated or reordered. A
//!   failure prints its seed.
//! - `model` walks through all interleavings of a tiny cluster around the product's broker, within bounds. It needs the feature `mutants`.
//!
//! Both judge what clients saw, and both find each [`PlantedBug`] that they can plant. `MODEL.md` says how to run them, what they cover and
//! what they do not.
//!
//! A seed also chooses the log: an ideal one, where an appended entry is committed, or openraft (`raft`) with elections, disks that
//! lose what was not synced, snapshots and members that change. The ideal log stays because it reaches more of the upper layers in the same
//! time.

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
mod raft;
#[cfg(feature = "mutants")]
pub mod repetitions;
mod returning;
mod rights;
mod run;
mod seed;
mod sick_node;
#[cfg(feature = "mutants")]
pub mod sites;
mod snapshot;
mod socket;
mod subscriber;
mod trace;
mod underlay;
mod wire;
mod withdrawals;

pub use finding::Finding;
pub use planted_bug::{PlantedBug, StandInBug};
pub use raft::{EntryId, LATER_TERM_ASSERTION, RaftTally, ScriptedFollower};
pub use run::{DEFAULT_STEPS, RunOutcome, SimulationRun};

/// Whether this crate has debug assertions. A test program cannot tell by itself: unoptimised, it always has them.
pub const HAS_DEBUG_ASSERTIONS: bool = cfg!(debug_assertions);

/// Here the calls of the allocator are optimised, and in the test program they would not be.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
