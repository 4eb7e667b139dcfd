//! How commands and events reach this node's [`Member`](quartet_replica_core::Member) state machine.
//!
//! ```text
//!   connections ─ permit ─► inlet ─► the loop ─┐
//!   state machine, peers, operators ───────────┴─► handle ─► Member ─► outputs: at once, or by the loop
//! ```

mod budget;
pub(crate) mod gates;
pub(crate) mod handle;
pub(crate) mod inlet;
mod notices;
pub(crate) mod permit;
