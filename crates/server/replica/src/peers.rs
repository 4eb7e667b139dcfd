//! The calls between nodes of a cluster, over gRPC. A PUBLISH on its way to the log uses `Propose` to the leader and `Append` from it.
//!
//! ```text
//!            connections to one peer
//!   control ────── heartbeats, votes, pre-votes, transfers, hello      never delayed by a large batch
//!   log ────────── AppendEntries, pipelined
//!   snapshot ───── whole checkpoints
//!   proposals ──── this node's numbered commands to the leader; QoS 0 messages
//! ```
//!
//! Each line above is a separate TCP connection. In every call both sides identify themselves, and the caller names its callee
//! ([`peer_identity`]). A node of another cluster, or with a disk that was restored from an old copy, is rejected before any Raft message
//! is read. So is a copy of a running node, and a call that is meant for another member ([`admission`]). Only [`wire`] and the modules for
//! calls use the generated types ([`proto`]).

pub(crate) mod admission;
pub(crate) mod channels;
pub(crate) mod client;
mod codec;
pub(crate) mod connect;
pub(crate) mod hello;
pub(crate) mod inflows;
pub(crate) mod joined_appends;
pub(crate) mod peer_identity;
mod pre_votes;
pub(crate) mod pulse;
pub(crate) mod qos0;
pub(crate) mod rebuild;
pub(crate) mod release;
pub(crate) mod route_sync;
pub(crate) mod snapshot_sender;
pub(crate) mod strangers;
mod transfers;
pub(crate) mod vitals;
pub(crate) mod wire;

/// Generated from `proto/peer.proto` by `make proto`.
pub(crate) mod proto {
    #![allow(
        clippy::all,
        clippy::pedantic,
        clippy::allow_attributes_without_reason,
        missing_docs,
        unused_qualifications,
        unreachable_pub,
        reason = "generated code"
    )]
    include!("../../../../proto/peer.rs");
}
