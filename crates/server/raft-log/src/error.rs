//! The errors of this crate, each as one line for an operator.
//!
//! Once the log has failed, every later call returns the first error again. The caller must not retry. After a failed write or sync the
//! page cache is in an unknown state, so the process must stop. The next start continues from the data on disk.

use std::io;
use std::path::PathBuf;

/// What went wrong, where, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The directory contains no raft log.
    #[error("{} holds no raft log: format it first, or name the directory that this node was formatted in", .dir.display())]
    NotFormatted {
        /// The directory given.
        dir: PathBuf,
    },
    /// `format` can be called only once.
    #[error("{} is already formatted: a node keeps its identity, use an empty directory for a new node", .dir.display())]
    AlreadyFormatted {
        /// The directory given.
        dir: PathBuf,
    },
    /// The directory contains other files.
    #[error("{} holds {found:?}, which is not part of a raft log: use an empty directory", .dir.display())]
    Foreign {
        /// The directory given.
        dir: PathBuf,
        /// The first foreign name, in sorted order.
        found: String,
    },
    /// Another release wrote the directory with another format.
    #[error("{} has format version {found}, this release reads {supported}: run the release that wrote it", .dir.display())]
    FormatVersion {
        /// The directory given.
        dir: PathBuf,
        /// Version on disk.
        found: u32,
        /// Version of this release.
        supported: u32,
    },
    /// The directory belongs to another cluster than the one expected.
    #[error("{} belongs to cluster {found:032x}, not to {expected:032x}: check the directory and the configured cluster id", .dir.display())]
    OtherCluster {
        /// The directory given.
        dir: PathBuf,
        /// Cluster id on disk.
        found: u128,
        /// Cluster id asked for.
        expected: u128,
    },
    /// There is data without a node identity.
    #[error("{} has data but no node identity: it is damaged", .dir.display())]
    NoIdentity {
        /// The directory given.
        dir: PathBuf,
    },
    /// Another process, or another handle in this one, uses the directory.
    #[error("{} is in use by another process: stop that one first", .dir.display())]
    Locked {
        /// The directory given.
        dir: PathBuf,
    },
    /// The files of the database changed during every attempt to read them.
    #[error("the files of {} change while they are read: try again, or read the disk of another node", .dir.display())]
    Restless {
        /// The directory given.
        dir: PathBuf,
    },
    /// Data on disk is damaged.
    #[error("{} is damaged ({why})", .dir.display())]
    Damaged {
        /// The directory given.
        dir: PathBuf,
        /// What was found.
        why: String,
    },
    /// A log entry is damaged or missing.
    #[error("log entry {index} in {} is damaged ({why})", .dir.display())]
    DamagedEntry {
        /// The directory given.
        dir: PathBuf,
        /// Index of the entry.
        index: u64,
        /// What was found.
        why: String,
    },
    /// The log ends before a write that was synced and acknowledged.
    #[error(
        "{} lost synced writes (write {durable} was on disk, the log ends at write {found}): the node may break its votes", .dir.display()
    )]
    LostTail {
        /// The directory given.
        dir: PathBuf,
        /// Number of the last write that is known to have been synced.
        durable: u64,
        /// Number of the last write found.
        found: u64,
    },
    /// Writes before the last one are missing.
    #[error(
        "{} lost synced writes before its last ones, as when its MANIFEST is cut short: the node may break its votes", .dir.display()
    )]
    LostWrites {
        /// The directory given.
        dir: PathBuf,
    },
    /// The disk is full.
    #[error("disk full at {} while {doing}: free some space, then start this node again", .dir.display())]
    DiskFull {
        /// The directory given.
        dir: PathBuf,
        /// The operation that failed.
        doing: &'static str,
    },
    /// Any other error of the operating system or of RocksDB.
    #[error("i/o error at {} while {doing}: {why}", .dir.display())]
    Io {
        /// The directory given.
        dir: PathBuf,
        /// The operation that failed.
        doing: &'static str,
        /// The error of the system.
        why: String,
    },
    /// The writer thread ended unexpectedly: a bug.
    #[error("the log writer of {} has died: stop this process and report the panic printed before", .dir.display())]
    WriterGone {
        /// The directory given.
        dir: PathBuf,
    },
    /// An append would leave a gap or overwrite entries: a bug of the caller. Nothing was written.
    #[error("append of entry {got} to the log in {}, which expects {expected}: a bug, stop this process", .dir.display())]
    Gap {
        /// The directory given.
        dir: PathBuf,
        /// The index that would continue the log.
        expected: u64,
        /// The index given.
        got: u64,
    },
    /// More poisoned commands than [`crate::MAX_POISONED`] since the last purge.
    #[error("more than {limit} commands panicked since the last checkpoint in {}: this build is broken, stop it", .dir.display())]
    TooManyPoisoned {
        /// The directory given.
        dir: PathBuf,
        /// The bound.
        limit: usize,
    },
    /// A slot number or a value is above its limit.
    #[error(
        "slot {slot} with {bytes} bytes: slots are numbered below {slots} and hold at most {limit} bytes"
    )]
    Slot {
        /// The slot asked for.
        slot: u8,
        /// Length of the value.
        bytes: usize,
        /// Number of slots.
        slots: u8,
        /// Longest value.
        limit: usize,
    },
    /// A value was written by another release or is damaged. The decoder does not know where it was stored.
    #[error("{what} cannot be decoded: {why}")]
    Malformed {
        /// The expected type of value.
        what: &'static str,
        /// The first fault.
        why: &'static str,
    },
}

impl Error {
    /// Whether the node must never run on this directory again. The caller says how a node is rebuilt.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::NoIdentity { .. }
                | Self::Damaged { .. }
                | Self::DamagedEntry { .. }
                | Self::LostTail { .. }
                | Self::LostWrites { .. }
        )
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        let kind = match &error {
            Error::DiskFull { .. } => io::ErrorKind::StorageFull,
            Error::Damaged { .. }
            | Error::DamagedEntry { .. }
            | Error::LostTail { .. }
            | Error::LostWrites { .. }
            | Error::Malformed { .. } => io::ErrorKind::InvalidData,
            Error::Gap { .. } | Error::Slot { .. } => io::ErrorKind::InvalidInput,
            Error::NotFormatted { .. }
            | Error::AlreadyFormatted { .. }
            | Error::Foreign { .. }
            | Error::FormatVersion { .. }
            | Error::OtherCluster { .. }
            | Error::NoIdentity { .. }
            | Error::Locked { .. }
            | Error::Restless { .. }
            | Error::Io { .. }
            | Error::WriterGone { .. }
            | Error::TooManyPoisoned { .. } => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}
