//! Replays the log from a checkpoint, to show the state at an earlier entry and the effects of each entry.
//!
//! ```text
//!   ReplayStart ─► Replay::pass(up to an entry)  applies entries without recording effects
//!                  Replay::step()                applies the next entry, and returns its commands and effects
//!                  Replay::broker()              the state after the last entry
//! ```
//!
//! The replay runs the same `apply` as the nodes, which depends only on the log. So the state is the same as on every node, and has the
//! digests that the nodes voted on.

use std::collections::BTreeSet;
use std::sync::Arc;

use quartet_broker::{Broker, LogIndex, Message, MessageHandle};
use quartet_raft_log::{Entries, Entry, Poisoned, ScannedEntry};
use quartet_replica_core::apply::MessageLocation;

use super::DiskInspector;
use super::logged_entry::{LoggedEntry, members};
use crate::disk::checkpoint::{Database, StoredMessages};
use crate::state::Applier;
use crate::state::connection_event::{ConnectionAction, ConnectionEvent};
use crate::{Error, MemberStatus};

/// The state from which a replay starts.
pub struct ReplayStart {
    pub(crate) applier: Applier,
    /// The database with the messages that are not in memory.
    pub(crate) stored: Option<Arc<Database>>,
}

impl ReplayStart {
    /// The index of the last entry that this state includes; `None` for the empty state.
    #[must_use]
    pub fn index(&self) -> Option<LogIndex> {
        self.applier.last_applied.map(|last| LogIndex(last.index))
    }
}

/// A state to which log entries are applied.
pub struct Replay<'a> {
    pub(crate) applier: Applier,
    stored: Option<Arc<Database>>,
    poisoned: Arc<BTreeSet<Poisoned>>,
    entries: Entries<'a>,
    look: &'a DiskInspector,
}

/// An entry and its effects.
#[derive(Debug)]
pub struct ReplayedEntry {
    /// The log entry that was applied.
    pub entry: LoggedEntry,
    /// The effects on connections, in order.
    pub events: Vec<ConnectionEvent>,
}

impl DiskInspector {
    /// The newest state on this disk that does not contain later entries than `until`: the checkpoint, or the empty state if the log is
    /// complete. Blocks.
    ///
    /// # Errors
    /// [`Error::TooEarly`] if the checkpoint is newer than `until` and the earlier log is purged; [`Error::DamagedCheckpoint`] for a damaged
    /// checkpoint.
    pub fn replay_start(&self, until: LogIndex) -> Result<ReplayStart, Error> {
        let cluster_id = self.identity().cluster_id;
        let whole = self.log.reach().is_none_or(|(first, _)| first == 0) && self.log.purged().is_none();
        let newest = self.checkpoint_index();
        if let Ok(Some((database, _))) = &self.checkpoint
            && newest.is_some_and(|newest| newest <= until)
        {
            let applier = database.snapshot().load(cluster_id)?;
            let applier = applier.unwrap_or_else(|| Applier::new(cluster_id));
            return Ok(ReplayStart { applier, stored: Some(Arc::clone(database)) });
        }
        if whole {
            return Ok(ReplayStart { applier: Applier::new(cluster_id), stored: None });
        }
        match (&self.checkpoint, newest) {
            (Err(error), _) => Err(error.clone()),
            (Ok(_), Some(earliest)) => Err(Error::TooEarly { wanted: until, earliest }),
            (Ok(_), None) => {
                Err(Error::Hole { checkpoint: 0, first: self.log.purged().map_or(0, |last| last + 1) })
            }
        }
    }

    /// Starts a replay from a state.
    ///
    /// # Errors
    /// [`Error::Hole`] if entries are missing between that state and the start of the log.
    pub fn replay(&self, beginning: ReplayStart) -> Result<Replay<'_>, Error> {
        let ReplayStart { mut applier, stored } = beginning;
        let next = applier.last_applied.map_or(0, |last| last.index + 1);
        if let Some((first, _)) = self.log.reach().filter(|(first, _)| next < *first) {
            return Err(Error::Hole { checkpoint: next.saturating_sub(1), first });
        }
        applier.poisoned = Arc::clone(&self.poisoned);
        let entries = self.log.entries(next..u64::MAX);
        Ok(Replay { applier, stored, poisoned: Arc::clone(&self.poisoned), entries, look: self })
    }
}

impl Replay<'_> {
    /// The current state.
    #[must_use]
    pub fn broker(&self) -> &Broker {
        &self.applier.broker
    }

    /// The term and index of the last entry applied; `None` before the first.
    #[must_use]
    pub fn last(&self) -> Option<(u64, LogIndex)> {
        self.applier.last_applied.map(|last| (last.leader_id.term, LogIndex(last.index)))
    }

    /// The current members.
    #[must_use]
    pub fn members(&self) -> Vec<MemberStatus> {
        members(self.applier.membership.membership())
    }

    /// Applies all entries up to `upto`.
    ///
    /// # Errors
    /// The same errors as [`step`](Self::step).
    pub fn pass(&mut self, upto: LogIndex) -> Result<(), Error> {
        while self.applier.last_applied.map_or(0, |last| last.index + 1) <= upto.0 {
            if self.apply(false)?.is_none() {
                break;
            }
        }
        Ok(())
    }

    /// Applies the next entry and returns its effects; `None` at the end of the log.
    ///
    /// # Errors
    /// [`Error::Log`] for a damaged entry, [`Error::Entry`] for one that cannot be applied. The replay cannot continue after either.
    pub fn step(&mut self) -> Result<Option<ReplayedEntry>, Error> {
        let Some(entry) = self.apply(true)? else { return Ok(None) };
        let mut events = self.applier.witness.take().unwrap_or_default();
        for event in &mut events {
            if let ConnectionAction::Sent { packet, message: message @ None } = &mut event.what
                && let Some(handle) = packet.handle()
            {
                *message = self.message(handle)?;
            }
        }
        Ok(Some(ReplayedEntry { entry: LoggedEntry::of(&entry, &self.poisoned), events }))
    }

    fn message(&self, handle: MessageHandle) -> Result<Option<Arc<Message>>, Error> {
        let handle = match self.applier.messages.get(handle) {
            MessageLocation::Memory(message) => return Ok(Some(message)),
            MessageLocation::Disk(original) => original,
            MessageLocation::Missing => handle,
        };
        let Some(stored) = &self.stored else { return Ok(None) };
        let mut found = StoredMessages::of(stored).get(handle)?;
        if found.is_err() {
            // A running node may have rewritten the file, or deleted it.
            stored.files.list_again()?;
            found = StoredMessages::of(stored).get(handle)?;
        }
        Ok(found?.map(Arc::new))
    }

    fn apply(&mut self, told: bool) -> Result<Option<Entry>, Error> {
        let entry = match self.entries.next() {
            None => return Ok(None),
            Some(ScannedEntry::Entry(entry)) => entry,
            Some(ScannedEntry::Damaged { indexes, why }) => {
                return Err(self.look.damaged(*indexes.start(), why));
            }
        };
        self.applier.witness = told.then(Vec::new);
        let index = entry.log_id.index;
        match self.applier.apply(&entry, None)? {
            Ok(_) => Ok(Some(entry)),
            Err(at) => {
                let why = format!("{at} panics, and is not in this disk's list of commands to skip");
                Err(Error::Entry { index: LogIndex(index), why })
            }
        }
    }
}

impl DiskInspector {
    fn damaged(&self, index: u64, why: String) -> Error {
        Error::Log(quartet_raft_log::Error::DamagedEntry { dir: self.log.dir().to_owned(), index, why })
    }
}
