//! The errors of this crate, each as one line for an operator.
//!
//! Once the log has failed, every later call returns the first error again. The caller must not retry. After a failed write or sync the
//! page cache is in an unknown state, so the process must stop. The next start continues from the data on disk.

use std::io;
use std::path::PathBuf;

/// An error of the Raft log. Its message says what went wrong, in which directory, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The directory contains no raft log.
    #[error("{} holds no raft log: format it first, or name the directory that this node was formatted in", .dir.display())]
    NotFormatted {
        /// The log's data directory.
        dir: PathBuf,
    },
    /// `format` can be called only once.
    #[error("{} is already formatted: a node keeps its identity, use an empty directory for a new node", .dir.display())]
    AlreadyFormatted {
        /// The log's data directory.
        dir: PathBuf,
    },
    /// The directory contains other files.
    #[error("{} holds {found:?}, which is not part of a raft log: use an empty directory", .dir.display())]
    Foreign {
        /// The log's data directory.
        dir: PathBuf,
        /// The first file name, in sorted order, that does not belong to a Raft log.
        found: String,
    },
    /// Another release wrote the directory with another format.
    #[error("{} has format version {found}, this release reads {supported}: run the release that wrote it", .dir.display())]
    FormatVersion {
        /// The log's data directory.
        dir: PathBuf,
        /// Version on disk.
        found: u32,
        /// Version of this release.
        supported: u32,
    },
    /// The directory belongs to another cluster than the one expected.
    #[error("{} belongs to cluster {found:032x}, not to {expected:032x}: check the directory and the configured cluster id", .dir.display())]
    OtherCluster {
        /// The log's data directory.
        dir: PathBuf,
        /// Cluster id on disk.
        found: u128,
        /// The cluster id that the configuration expects.
        expected: u128,
    },
    /// There is data without a node identity.
    #[error("{} has data but no node identity: it is damaged", .dir.display())]
    NoIdentity {
        /// The log's data directory.
        dir: PathBuf,
    },
    /// Another process, or another handle in this one, uses the directory.
    #[error("{} is in use by another process: stop that one first", .dir.display())]
    Locked {
        /// The log's data directory.
        dir: PathBuf,
    },
    /// The files of the database changed during every attempt to read them.
    #[error("the files of {} change while they are read: try again, or read the disk of another node", .dir.display())]
    Restless {
        /// The log's data directory.
        dir: PathBuf,
    },
    /// Data on disk is damaged.
    #[error("{} is damaged ({why})", .dir.display())]
    Damaged {
        /// The log's data directory.
        dir: PathBuf,
        /// A description of the damage.
        why: String,
    },
    /// A log entry is damaged or missing.
    #[error("log entry {index} in {} is damaged ({why})", .dir.display())]
    DamagedEntry {
        /// The log's data directory.
        dir: PathBuf,
        /// Index of the entry.
        index: u64,
        /// A description of the damage.
        why: String,
    },
    /// The log ends before a write that was synced and acknowledged.
    #[error(
        "{} lost synced writes (write {durable} was on disk, the log ends at write {found}): the node may break its votes", .dir.display()
    )]
    LostTail {
        /// The log's data directory.
        dir: PathBuf,
        /// Number of the last write that is known to have been synced.
        durable: u64,
        /// Number of the last write found.
        found: u64,
    },
    /// The log has a hole: later writes are on disk, but some earlier synced writes are missing.
    #[error(
        "{} lost synced writes before its last ones, as when its MANIFEST is cut short: the node may break its votes", .dir.display()
    )]
    LostWrites {
        /// The log's data directory.
        dir: PathBuf,
    },
    /// The disk is full.
    #[error("disk full at {} while {doing}: free some space, then start this node again", .dir.display())]
    DiskFull {
        /// The log's data directory.
        dir: PathBuf,
        /// The operation that failed.
        doing: &'static str,
    },
    /// Any other error of the operating system or of RocksDB.
    #[error("i/o error at {} while {doing}: {why}", .dir.display())]
    Io {
        /// The log's data directory.
        dir: PathBuf,
        /// The operation that failed.
        doing: &'static str,
        /// The error of the system.
        why: String,
    },
    /// The writer thread ended unexpectedly: a bug.
    #[error("the log writer of {} has died: stop this process and report the panic printed before", .dir.display())]
    WriterGone {
        /// The log's data directory.
        dir: PathBuf,
    },
    /// An append would leave a gap or overwrite entries: a bug of the caller. Nothing was written.
    #[error("append of entry {got} to the log in {}, which expects {expected}: a bug, stop this process", .dir.display())]
    Gap {
        /// The log's data directory.
        dir: PathBuf,
        /// The index that would continue the log.
        expected: u64,
        /// The index of the entry that the caller tried to append.
        got: u64,
    },
    /// More than [`crate::MAX_POISONED`] commands were poisoned (recorded as panicking when applied) since the last purge.
    #[error("more than {limit} commands panicked since the last checkpoint in {}: this build is broken, stop it", .dir.display())]
    TooManyPoisoned {
        /// The log's data directory.
        dir: PathBuf,
        /// The maximum number of poisoned commands.
        limit: usize,
    },
    /// The number of a slot (a small value stored beside the log) is out of range, or its value is too long.
    #[error(
        "slot {slot} with {bytes} bytes: slots are numbered below {slots} and hold at most {limit} bytes"
    )]
    Slot {
        /// The requested slot number.
        slot: u8,
        /// The length of the value in bytes.
        bytes: usize,
        /// Number of slots.
        slots: u8,
        /// The maximum length of a slot's value in bytes.
        limit: usize,
    },
    /// A value was written by another release or is damaged. The decoder does not know where it was stored.
    #[error("{what} cannot be decoded: {why}")]
    Malformed {
        /// The expected type of value.
        what: &'static str,
        /// The first problem that the decoder found.
        why: &'static str,
    },
}

impl Error {
    /// Whether the directory is damaged, so that the node must never run on it again. The caller tells the operator how to rebuild the
    /// node.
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
