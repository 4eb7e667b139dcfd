//! The claim itself, with real processes: nodes are killed at each step of both handshakes and under load, and every message comes once.
//!
//! `cargo test` runs these, so they need no root and no program but ours.

mod absence;
mod failover;
mod fencing;
mod matrix;
