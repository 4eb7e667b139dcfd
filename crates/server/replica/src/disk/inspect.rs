//! Reads a node's data directory from outside, for the analysis of incidents. The node may be running, and nothing is changed.
//!
//! ```text
//!   DiskInspector ─┬─ entries ──────► LoggedEntry: the contents of the log, command by command           (logged_entry)
//!                  │                  └──► ClientTracker: the client of a command, and whether it counted  (client_tracker)
//!                  └─ replay_start ─► Replay: the state, entry by entry, and the effects of each entry     (replay, connection_event)
//! ```
//!
//! The checkpoint is read first, then the log. If the node makes another checkpoint in between and purges its log up to there, the log
//! does not continue from the checkpoint, and both are read again.

mod client_tracker;
mod logged_entry;
mod replay;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use quartet_broker::{ConnectionId, LogIndex, Row};
use quartet_packet::Utf8String;
use quartet_raft_log::{Identity, Poisoned};

use crate::Error;
use crate::disk::checkpoint::CheckpointHead;
use crate::disk::checkpoint::{self, Database};
use crate::disk::data_directory;
use crate::disk::divergence::DivergenceMark;
pub use client_tracker::{ClientTracker, CommandOutcome};
pub use logged_entry::{LoggedCommand, LoggedCommands, LoggedContent, LoggedEntry};
pub use replay::{Replay, ReplayStart, ReplayedEntry};

/// How often to try for a matching checkpoint and log, since a running node checkpoints and purges every few megabytes. If the two never
/// match they are damaged, which is reported when a state is requested.
const TRIES: usize = 10;

/// A read-only snapshot of a node's data directory: its log and its newest checkpoint.
pub struct DiskInspector {
    pub(super) log: quartet_raft_log::ReadOnlyLog,
    poisoned: Arc<BTreeSet<Poisoned>>,
    /// The newest checkpoint, if there is one.
    checkpoint: Result<Option<(Arc<Database>, CheckpointHead)>, Error>,
    diverged: Option<LogIndex>,
}

impl DiskInspector {
    /// Opens the data directory. Blocks.
    ///
    /// # Errors
    /// [`Error::Log`] if the log cannot be opened. A damaged checkpoint is an error only once a state is requested.
    pub fn open(data_dir: &Path) -> Result<Self, Error> {
        let mut look = Self::open_once(data_dir)?;
        for _ in 1..TRIES {
            if look.log.purged().map(LogIndex) <= look.checkpoint_index() {
                break;
            }
            look = Self::open_once(data_dir)?;
        }
        Ok(look)
    }

    fn open_once(data_dir: &Path) -> Result<Self, Error> {
        let checkpoint = checkpoint::open_read_only(&data_directory::checkpoints_below(data_dir));
        let checkpoint = checkpoint.map(|found| found.map(|(database, head)| (Arc::new(database), head)));
        let log = quartet_raft_log::open_read_only(&data_directory::log_below(data_dir))?;
        let poisoned = Arc::new(log.poisoned()?.into_iter().collect());
        let diverged = DivergenceMark::read_offline(&log)?.map(|diverged| diverged.index);
        Ok(Self { log, poisoned, checkpoint, diverged })
    }

    /// The node that the data belongs to.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        self.log.identity()
    }

    /// The first and the last entry of the log; `None` if it has none.
    #[must_use]
    pub fn reach(&self) -> Option<(LogIndex, LogIndex)> {
        self.log.reach().map(|(first, last)| (LogIndex(first), LogIndex(last)))
    }

    /// The last entry that is committed as far as this disk shows. Later entries may be committed too, or another leader may replace
    /// them.
    #[must_use]
    pub fn committed(&self) -> LogIndex {
        LogIndex(self.log.committed().unwrap_or(0).max(self.checkpoint_index().map_or(0, |index| index.0)))
    }

    /// The last entry in the newest checkpoint.
    #[must_use]
    pub fn checkpoint_index(&self) -> Option<LogIndex> {
        let (_, head) = self.checkpoint.as_ref().ok()?.as_ref()?;
        head.last_log_id.map(|last| LogIndex(last.index))
    }

    /// Faults of this disk besides damaged entries, one line each.
    #[must_use]
    pub fn faults(&self) -> Vec<String> {
        let torn = self.log.fault().map(ToString::to_string);
        let checkpoint = self.checkpoint.as_ref().err().map(ToString::to_string);
        let diverged = self.diverged.map(|index| {
            format!(
                "the state of this node differs from the majority's after entry {}: everything that is computed from its \
                 checkpoint may be wrong",
                index.0
            )
        });
        torn.into_iter().chain(checkpoint).chain(diverged).collect()
    }

    /// Iterates over the log's entries from index `from` on.
    pub fn entries(&self, from: LogIndex) -> impl Iterator<Item = LoggedEntry> {
        self.log.entries(from.0..u64::MAX).map(move |found| LoggedEntry::new(found, &self.poisoned))
    }

    /// A tracker for the log from its first entry on. It knows the clients that were connected when the checkpoint was made.
    #[must_use]
    pub fn client_tracker(&self) -> ClientTracker {
        let mut tracker = ClientTracker::default();
        if let Ok(Some((database, _))) = &self.checkpoint {
            // A failure is harmless: an unknown client merely lacks its name in the output.
            let read =
                connected(database, |connection, client_id, user| tracker.knows(connection, client_id, user));
            if let Err(error) = read {
                tracing::debug!("not all clients are known: {error}");
            }
        }
        tracker
    }
}

/// Calls `each` for every session with a connection, without loading the whole state.
fn connected(
    database: &Database,
    mut each: impl FnMut(ConnectionId, &Utf8String, &quartet_broker::Principal),
) -> Result<(), Error> {
    database.snapshot().sessions(|row| {
        if let Row::Session(session) = row
            && let Some(connection) = session.connection
        {
            each(connection, &session.client_id, &session.principal);
        }
    })
}
