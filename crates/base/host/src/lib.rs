//! A node's sockets and threads: those of the operating system, or those of a simulator.
//!
//! The choice is made at run time, and costs one branch. So the simulation of whole nodes (`crates/testing/node-sim`) links the very
//! libraries that the program links. The program installs no simulator.
//!
//! The crates of a node must not go around this one, which `tests/tidy/host.rs` checks. They may use any clock and any source of
//! randomness, because the simulator replaces those in the C library, for our dependencies too.

pub mod clock;
pub mod durations;
pub mod grpc;
pub mod machine;
pub mod net;
mod runtime;
pub mod simulator;
pub mod thread;

pub use runtime::Runtime;
