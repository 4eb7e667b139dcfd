//! The backlog: the part of a queue that is on disk.
//!
//! ```text
//!          replicated state                                   each node's store, outside apply
//!   new message ─► head has room? ─ no ─► summary ── effects ──► items by place, the message once
//!                      │ yes                 │                            │
//!                      ▼                     ▼                            │ the leader reads ahead
//!   window ◄──────── head ◄────────────── Refill ◄────────────────────────┘
//! ```
//!
//! `apply` decides what is in memory, so that is the same on every node. It never visits an item on disk: expiry, limits and the end of a
//! queue work on the summary. Nothing counts references to the messages of backlogs. Each node finds by itself which are still needed.

pub(crate) mod budget;
pub(crate) mod budget_basis;
pub(crate) mod giving_way;
mod joint_drop;
pub(crate) mod ration;
pub(crate) mod refill;
pub(crate) mod rules;
pub(crate) mod samples;
pub(crate) mod spill;
pub(crate) mod summary;

/// Bytes that one item counts beside its message.
pub const ITEM_BYTES: u64 = 8;

/// The size of a queue as the budget counts it.
pub(crate) fn weight(messages: u64, bytes: u64) -> u64 {
    bytes + messages * ITEM_BYTES
}
