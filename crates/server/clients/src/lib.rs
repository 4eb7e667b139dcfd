//! Serves the MQTT clients that are connected to this node.
//!
//! ```text
//!   accept ─► connection_task (one for each socket) ─► replica: propose ─► log ─► apply
//!                   ▲                                                        │
//!                   └── mailbox (one for each connection) ◄── replica_sink ◄─┘
//!   qos0: QoS 0 goes beside the log, from node to node, into the same mailboxes
//! ```
//! A PUBLISH takes this path: a transport of `quartet-edge` reads the bytes, `connection_task` decodes and proposes them, and the replica
//! commits and applies the command. `replica_sink` puts the resulting packets into each subscriber's `mailbox`, from which its
//! `connection_task` writes them.
//!
//! A link (a bridge to another system) acts as a client without a socket; see `links`.

mod accept;
pub mod client_events;
pub(crate) mod cluster_overrides;
mod connect_lines;
pub mod connection_task;
pub mod context;
pub mod denied_clients;
pub mod disconnects;
pub mod disk_reserve;
mod finish;
pub mod http_publishers;
pub mod internal_connection;
pub mod links;
pub mod listeners;
mod loans;
pub mod mailbox;
pub mod mailboxes;
pub mod places;
mod published_topics;
pub mod qos0;
mod qos0_backlog;
mod refusal_events;
pub mod rejections;
pub(crate) mod reloadable;
pub mod replica_sink;
mod reports;
pub mod revoked;
mod signal;
mod spare_core;
pub mod tenant_rates;
pub(crate) mod topic_tree;
pub mod trace;
pub mod waits;
