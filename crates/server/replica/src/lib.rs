//! This node's Raft member: propose, replicate, apply, read.
//!
//! ```text
//!   permit ─► propose ─► inlet ─► the loop ◄──► Member          Sink ◄── effects on this node's connections
//!                                    │            ▲              ▲
//!                                    ▼            │ applied      │
//!          peers ◄──────────────►  Raft ──► state machine ───────┴──► the published view
//!                                    │            │
//!                                   log      checkpoints
//! ```
//!
//! The [`Member`](quartet_replica_core::Member) decides, and this crate does its I/O: openraft, the disk and the peers.
//!
//! The server uses only [`Replica`] and [`Sink`]. It takes a permit before it reads a socket, so proposing a command never fails. A
//! command has no result: the effects on this node's connections are delivered when this node applies the log entry.
//!
//! No crate above this one uses openraft or gRPC types of peers. Raft, `apply` and the calls of peers run on their own threads, so that a
//! burst of clients cannot cause an election.

mod applying;
mod config;
mod counters;
mod dial;
mod disk;
mod driving;
mod error;
mod formed;
mod long_work;
mod maintenance;
mod members;
mod peers;
mod proposing;
mod raft_rules;
mod recent_drops;
mod replica;
mod role_watch;
mod service;
pub mod shared_key;
mod shutdown;
mod sink;
mod start;
mod state;
mod status;
mod tick;
mod view;

pub use config::{Config, Limits, Seed, Timing};
pub use counters::CounterValues;
pub use dial::{CertifiedNodes, Dial, ReceivedBytes, Unproved};
pub use disk::backup::{
    BackupContents, BackupExaminer, LeftOutMember, RestoredCluster, restore, write_first_state,
};
pub use disk::checkpoint::salvage::LostMessages;
pub use disk::fenced::StoppedDisk;
pub use disk::inspect::{
    ClientTracker, CommandOutcome, DiskInspector, LoggedCommand, LoggedCommands, LoggedContent, LoggedEntry,
    Replay, ReplayStart, ReplayedEntry,
};
pub use disk::lost_tail::{TailItem, TailMessage};
pub use disk::recovery::{DiskSummary, RecoveredCluster, recover, summarise_disk, take_over};
pub use error::{Error, Fence};
pub use maintenance::erasure::ErasureStatus;
pub use members::others_led::ENTRIES_MISSING;
pub use members::upgrade::UpgradeOutcome;
pub use members::{MajorityRule, MembershipChange};
pub use peers::connect::{CONNECTION_WINDOW, STREAM_WINDOW};
pub use peers::qos0::{QoS0Publisher, SentQoS0};
pub use proposing::gates::Shortage;
pub use proposing::permit::ProposalPermit;
pub use quartet_raft_log::{Identity, Placement, Predecessor, TestSwitch, test_switches};
pub use quartet_replica_core::apply::{ConnectionEffect, DeliveryContent};
pub use quartet_replica_core::seeds::MAXIMUM_SEEDS;
pub use quartet_replica_core::sites;
pub use quartet_replica_core::{
    CloseAllReason, IDLE_TICK, MAX_CLOCK_SKEW, Serving, UNAWAITED_AT_NODE, Urgency,
};
pub use replica::Replica;
pub use replica::access::AccessLoad;
pub use replica::backup::{Backup, BackupChunk};
pub use service::{PeerService, PeerServiceServer};
pub use sink::{ChosenConsumer, QoS0Messages, Sink};
pub use state::connection_event::{ConnectionAction, ConnectionEvent};
pub use status::{Advice, BacklogFiles, MemberStatus, ReplicaSizes, ReplicaTimes, Role, Status};
pub use tick::{tick, wall_clock};

// The check is skipped under Clippy, which enables all features at once but builds no binary.
#[cfg(not(clippy))]
const _: () = assert!(
    !quartet_broker::HAS_MUTANTS,
    "no node is built with planted bugs: use the feature `mutants` only with `-p quartet-sim`"
);
