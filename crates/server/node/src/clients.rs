//! The clients of this node.
//!
//! ```text
//!   accept ─► connection_task (one for each socket) ─► replica: propose ─► log ─► apply
//!                   ▲                                                        │
//!                   └── mailbox (one for each connection) ◄── replica_sink ◄─┘
//!   qos0: QoS 0 goes beside the log, from node to node, into the same mailboxes
//! ```

pub(crate) mod accept;
pub(crate) mod client_events;
pub(crate) mod cluster_overrides;
pub(crate) mod connection_task;
pub(crate) mod context;
pub(crate) mod disconnects;
mod finish;
pub(crate) mod internal_connection;
pub(crate) mod kept_out;
pub(crate) mod mailbox;
pub(crate) mod mailboxes;
pub(crate) mod places;
pub(crate) mod qos0;
mod qos0_backlog;
mod refusal_events;
pub(crate) mod reloadable;
pub(crate) mod replica_sink;
pub(crate) mod revoked;
mod signal;
pub(crate) mod topic_tree;
pub mod trace;
