//! Garbage collection for backlogs: deletes the pieces (rows of queue items) and message files that the newest checkpoint does not need.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use quartet_broker::BacklogMeasure;
use quartet_replica_core::backlog::Sweep;

use super::rewrite::{self, LiveFile};
use crate::Error;
use crate::disk::backlog::{MessageFile, MessageFiles};
use crate::disk::checkpoint::Database;

/// How many unneeded pieces (rows of backlog items) are deleted in one write: about 2 MiB of keys.
const PIECES: u64 = 100_000;

/// The time limit for rewriting files in one sweep. Remaining files wait for the next sweep, which has fresher data on what is still
/// needed.
const REWRITING: Duration = Duration::from_secs(3);

/// The result of a garbage-collection sweep: which messages are still needed, and in which files.
pub(super) struct Swept {
    pub(super) sweep: Sweep,
    /// The files that the sweep examined, in order, each with its last message number.
    pub(super) files: Vec<(u64, Weak<MessageFile>)>,
    /// Whether the sweep has rewritten all files that are worth rewriting.
    pub(super) is_complete: bool,
}

/// Deletes the backlog data that the newest checkpoint does not need. Calls `measured` with the size of the live data. Blocks the thread.
pub(super) fn run(
    database: &Database,
    stopped: &dyn Fn() -> bool,
    measured: impl FnOnce(BacklogMeasure),
) -> Result<Swept, Error> {
    let (snapshot, held) = database.hold()?;
    let mut batch = database.batch();
    let sweep = snapshot.mark(&held, stopped, |key, bytes| {
        batch.delete_piece(key, bytes);
        if batch.rows() < PIECES {
            Ok(())
        } else {
            database.write(std::mem::replace(&mut batch, database.batch()))
        }
    })?;
    let next = snapshot.next_message()?;
    drop(snapshot);
    if sweep.missing_items() > 0 {
        // Without these items it is not known which messages are needed.
        let why = format!("{} items of backlogs have no piece, so no file is deleted", sweep.missing_items());
        let remedy = "report this; if only this node says so, replace it by an empty one";
        return Err(Error::Checkpoint { path: database.path().to_owned(), why, remedy });
    }
    if next > 0 {
        measured(sweep.measure());
    }

    let files = &database.files;
    let seen = held.iter().map(|file| (file.name.last, Arc::downgrade(file))).collect();
    let all = held.into_iter().zip(sweep.files()).map(|(file, live)| LiveFile { file, live: *live });
    let (dead, alive): (Vec<_>, Vec<_>) = all.partition(|file| file.live.count == 0);
    // Delete wholly unneeded files first, because that works even on a full disk.
    for LiveFile { file, .. } in dead {
        files.replace(&[file], Vec::new());
    }
    judge_damage(files, &sweep, next);
    if batch.rows() > 0 {
        database.write(batch)?;
    }

    let begun = Instant::now();
    for group in rewrite::plan(alive, files) {
        if begun.elapsed() >= REWRITING || stopped() {
            return Ok(Swept { sweep, files: seen, is_complete: false });
        }
        rewrite::run(files, group, &sweep)?;
    }
    Ok(Swept { sweep, files: seen, is_complete: true })
}

/// Records missing files as damage, and forgets damage to messages that nobody needs. `next` is the checkpoint's next unused message
/// number.
fn judge_damage(files: &MessageFiles, sweep: &Sweep, next: u64) {
    let mut noted_below = 0;
    for number in sweep.without_file() {
        // A file may have been repaired since the sweep began.
        if number >= noted_below && files.within(&(number..=number)).is_empty() {
            let damage = files.missing(number, next.saturating_sub(1));
            noted_below = damage.numbers.end() + 1;
            files.damage.note(&damage);
        }
    }
    files.set_checked();

    let mut damaged = files.damage.all();
    damaged.sort_unstable_by_key(|damage| *damage.numbers.start());
    let mut live = sweep.live_numbers().peekable();
    for damage in damaged.iter().filter(|damage| *damage.numbers.end() < next) {
        while live.next_if(|number| number < damage.numbers.start()).is_some() {}
        if live.peek().is_none_or(|number| number > damage.numbers.end()) {
            files.damage.forget(&damage.numbers);
        }
    }
}
