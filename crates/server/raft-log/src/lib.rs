//! The Raft log, the vote and the commit position of one node in a RocksDB database, with group commit; and the types for openraft.
//!
//! ```text
//!            format(dir, identity)             open(config)
//!                     │                             │
//!                     ▼                             ▼
//!   ┌──────────── data directory ───────────┐    Opened { identity, log: RaftLog }
//!   │ lock   durable.mark   rocksdb/        │◄──────────────┐
//!   │        (last synced   (entries, vote, │   one synced  │
//!   │         write)         committed,     │   write for   │
//!   │ payloads/              identity, boot)│   all waiting │
//!   └───────────────────────────────────────┘   requests    │
//!                                                     writer thread ──► callbacks
//!                                                           ▲
//!   append, vote, truncate, purge ──► tail (memory) ──► bounded queue
//!                                       ▲
//!   LogReader ──────────────────────────┘ and RocksDB for older entries
//! ```
//!
//! Guarantees:
//! - When a callback or an awaited call returns `Ok`, its data is synced to disk.
//! - `append` returns at once, and its entries can be read at once.
//! - Votes and entries are written in the order of the calls.
//! - A node does not run on a disk that it cannot trust: a failed write or sync, a wrong checksum or a missing synced write is a
//!   permanent [`Error`].
//!
//! The state machine, its checkpoints, and the communication between nodes are in the crate `replica`.

pub mod codec;

mod batch;
mod chain;
mod config;
mod consistent_open;
mod database;
mod directory;
mod erasure;
mod error;
mod identity;
mod keys;
mod log;
mod mark;
mod max_open_files;
mod payloads;
mod poisoned;
mod queue;
mod quiet;
mod read_only;
mod reader;
mod shared;
mod slow_syncs;
mod statistics;
mod tail;
mod test_switch;
mod torn_manifest;
mod type_config;
mod write_load;
mod writer;

pub use batch::Batch;
pub use config::Config;
pub use consistent_open::open_consistently;
pub use database::bounded_tables;
pub use directory::{format, format_with_slots};
pub use error::Error;
pub use identity::Identity;
pub use log::{OpenedLog, RaftLog, SLOT_BYTES, SLOTS, open};
pub use max_open_files::max_open_files;
pub use poisoned::{MAX_POISONED, Poisoned};
pub use quartet_replica_core::sites::{MemberRecord, Placement, Predecessor};
pub use read_only::{Entries, ReadOnlyLog, ScannedEntry, open_read_only};
pub use reader::LogReader;
pub use statistics::Statistics;
pub use test_switch::{TestSwitch, test_switches};
pub use torn_manifest::open_past_torn_manifest;
pub use type_config::{
    CommittedLeaderId, Entry, EntryPayload, IOFlushed, LeaderId, LogId, Membership, StoredMembership,
    TypeConfig, Vote,
};
