//! Raft's state machine: from a committed entry to the new state, and to effects on this node's connections.

mod client_warnings;
mod entry_reader;
pub(crate) mod performer;
mod poison;
pub(crate) mod state_machine;
pub(crate) mod undelivered_log;
