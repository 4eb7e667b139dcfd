//! Applies a range of the log without effects.

use std::io;

use openraft::storage::{RaftLogReader, RaftLogStorage};
use quartet_raft_log::{Entry, Poisoned, RaftLog};

use super::Applier;
use crate::{Error, long_work};

/// Entries read from the log in one step.
const STEP: u64 = 64;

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
        let apply = |entry: &Entry| applier.apply(entry, None).map(Result::err).transpose();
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
