//! A simulated server's disk: one file with the Raft vote, the boot counter and the log, and one file with the broker state.
//!
//! The two files are synced independently, like the two databases of a real node. So a power failure can leave one older than the other.

use std::collections::BTreeMap;

use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, VoteOf};
use quartet_broker::Boot;

use crate::checkpoint::CheckpointChange;
use crate::raft::SimulatedTypes;
use crate::raft::journal::{Image, Journal};
use crate::snapshot::Snapshot;

/// The log id of the last entry in a checkpoint, and the membership at that entry.
pub(crate) type Position = SnapshotMetaOf<SimulatedTypes>;

/// The contents of the log file: the Raft vote, the boot counter and the log entries.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogImage {
    pub(super) vote: Option<VoteOf<SimulatedTypes>>,
    pub(crate) boot: Boot,
    pub(crate) entries: BTreeMap<u64, EntryOf<SimulatedTypes>>,
    pub(crate) purged: Option<LogIdOf<SimulatedTypes>>,
}

/// One write to the log file.
#[derive(Clone, Debug)]
pub(crate) enum LogRow {
    Vote(VoteOf<SimulatedTypes>),
    Boot(Boot),
    Append(EntryOf<SimulatedTypes>),
    /// Removes the entry at this index and all later entries.
    Truncate(u64),
    /// Removes all entries up to this one.
    Purge(LogIdOf<SimulatedTypes>),
}

impl LogImage {
    pub(crate) fn last(&self) -> Option<LogIdOf<SimulatedTypes>> {
        self.entries.values().next_back().map(|entry| entry.log_id).or(self.purged)
    }
}

impl Image for LogImage {
    type Row = LogRow;

    fn apply(&mut self, row: LogRow) {
        match row {
            LogRow::Vote(vote) => self.vote = Some(vote),
            LogRow::Boot(boot) => self.boot = boot,
            LogRow::Append(entry) => self.entries.extend([(entry.log_id.index, entry)]),
            LogRow::Truncate(from) => drop(self.entries.split_off(&from)),
            LogRow::Purge(upto) => {
                (self.entries, self.purged) = (self.entries.split_off(&(upto.index + 1)), Some(upto))
            }
        }
    }
}

/// The state at one index: a checkpoint, or a snapshot for another server.
#[derive(Clone, Debug)]
pub(crate) struct StateImage {
    pub(crate) position: Position,
    pub(crate) snapshot: Snapshot,
}

/// One atomic write to the state file.
#[derive(Clone, Debug)]
pub(crate) enum StateRow {
    /// A checkpoint: the changes since the last one.
    Change(Position, CheckpointChange),
    /// A snapshot from another server, which replaces the whole state.
    Install(StateImage),
}

impl Image for StateImage {
    type Row = StateRow;

    fn apply(&mut self, row: StateRow) {
        match row {
            StateRow::Change(position, change) => {
                self.position = position;
                self.snapshot.write(change);
            }
            StateRow::Install(other) => *self = other,
        }
    }
}

/// A server's simulated disk: the log file and the state file.
pub(crate) struct ServerDisk {
    pub(crate) log: Journal<LogImage>,
    pub(crate) state: Journal<StateImage>,
}

impl ServerDisk {
    /// Creates a disk with the initial state `state` and an empty log.
    pub(super) fn new(state: StateImage) -> Self {
        let log = LogImage { purged: state.position.last_log_id, ..LogImage::default() };
        Self { log: Journal::new(log), state: Journal::new(state) }
    }

    /// The number of writes to both files that are not synced yet.
    pub(super) fn pending(&self) -> usize {
        self.log.pending() + self.state.pending()
    }
}
