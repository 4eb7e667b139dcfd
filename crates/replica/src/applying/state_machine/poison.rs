//! Recovery from a panic in `apply`: the state is rebuilt from the last checkpoint and the log, without the command that panicked.
//!
//! ```text
//!   command p of entry i panics ─► (i, p) written to disk ─► checkpoint loaded ─► entries up to i-1 replayed without
//!   effects ─► entry i applied as usual, except that command p is skipped and its connection closed
//! ```
//!
//! Every node does the same, since the command panics on each of them. A restart reads the list of such commands from the log's
//! directory. The effects of the replayed entries were performed before, so they are dropped. The published routes already have the state
//! after entry i-1.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use openraft::storage::{RaftLogReader, RaftLogStorage};
use quartet_raft_log::{Entry, Poisoned, RaftLog};

use super::StateMachine;
use crate::Error;
use crate::applying::applier::Applier;
use crate::disk::blocking;
use crate::long_work;

/// Entries read from the log in one step of a replay.
const STEP: u64 = 64;

impl StateMachine {
    /// Writes `first` to disk as poisoned, and rebuilds the state before its entry.
    pub(super) async fn recover(&mut self, first: Poisoned) -> Result<(), Error> {
        let mut panicked = first;
        loop {
            tracing::error!("{panicked} made apply panic: it is skipped, its connection closed; report this");
            self.log.add_poisoned(panicked).await?;
            let poisoned: BTreeSet<Poisoned> = self.log.poisoned()?.into_iter().collect();
            match self.replay(Arc::new(poisoned), first.index).await? {
                Ok(rebuilt) => {
                    self.replace(rebuilt);
                    return Ok(());
                }
                Err(again) => panicked = again,
            }
        }
    }

    async fn replay(
        &mut self,
        poisoned: Arc<BTreeSet<Poisoned>>,
        upto: u64,
    ) -> Result<Result<Applier, Poisoned>, Error> {
        let checkpoints = Arc::clone(&self.checkpoints);
        let mut applier = blocking(move || checkpoints.load_newest()).await??;
        {
            let mut current = self.applier.lock();
            current.poisoned = poisoned;
            applier = applier.with_rules_of(&current);
        }
        replay(applier, &mut self.log, upto).await
    }
}

/// Applies all log entries before `upto`. Returns the new state, or the next command that panics.
pub(crate) async fn replay(
    mut applier: Applier,
    log: &mut RaftLog,
    upto: u64,
) -> Result<Result<Applier, Poisoned>, Error> {
    let mut reader = log.get_log_reader().await;
    let mut next = applier.last_applied.map_or(0, |last| last.index + 1);
    while next < upto {
        let end = upto.min(next.saturating_add(STEP));
        let entries = reader.try_get_log_entries(next..end).await.map_err(unreadable)?;
        if entries.first().map(|entry| entry.log_id.index) != Some(next) {
            let checkpoint = applier.last_applied.map_or(0, |last| last.index);
            let first = entries.first().map_or(end, |entry| entry.log_id.index);
            return Err(Error::Hole { checkpoint, first });
        }
        let apply = |entry: &Entry| {
            applier.apply(entry, None).err().map(|failure| failure.panicked(entry.log_id.index))
        };
        if let Some(panicked) = long_work::run(true, || entries.iter().find_map(apply)) {
            return Ok(Err(panicked?));
        }
        next = end;
    }
    Ok(Ok(applier))
}

pub(crate) fn unreadable(error: io::Error) -> Error {
    Error::Raft { why: format!("the log cannot be read: {error}") }
}
