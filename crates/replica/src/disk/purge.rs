//! Triggers checkpoints, and purges the log behind them.
//!
//! A checkpoint is due after some bytes of log, not after some entries, since an entry has one command or thousands. It is also due after
//! many changed sessions, since one batch holds them all in memory. The log behind a checkpoint is purged, except for the last bytes: a
//! peer that was away for a short time catches up from them and needs no snapshot.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;

use crate::Error;
use crate::config::Config;
use crate::replica::shared::{Formed, Shared};
use crate::tick::{IDLE_TICK, tick};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A checkpoint is due after this many changed rows: the batch then has some tens of megabytes.
const CHANGED: usize = 200_000;

/// Bytes of log between two marks.
const GRAIN: u64 = 1 << 20;

/// Minimum size of the memtable for log entries.
const SMALLEST_MEMTABLE: u64 = 16 << 20;

/// The size of the memtable for log entries. It is twice the maximum size of the log, if the memory allows it: then most entries are
/// purged before RocksDB would write them to a table.
pub(crate) fn memtable_bytes(config: &Config) -> usize {
    let most = config.log_kept.saturating_add(config.checkpoint_bytes);
    let bytes = most.saturating_mul(2).min(config.limits.log_memory).max(SMALLEST_MEMTABLE);
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

/// Records which entry ended after how many bytes of applied log: one mark for each megabyte. The marks of purged entries are dropped.
#[derive(Default)]
pub(crate) struct LogMarks {
    marks: Mutex<Marks>,
}

#[derive(Default)]
struct Marks {
    /// Bytes applied since the start.
    bytes: u64,
    /// The index of an entry and the bytes up to its end, in ascending order.
    at: VecDeque<(u64, u64)>,
}

impl LogMarks {
    /// Records an applied entry and its size in the log.
    pub(crate) fn applied(&self, index: u64, bytes: u64) {
        let mut marks = self.marks.lock();
        marks.bytes += bytes;
        if marks.at.back().is_none_or(|(_, last)| marks.bytes - last >= GRAIN) {
            let mark = (index, marks.bytes);
            marks.at.push_back(mark);
        }
    }

    /// The entry up to which the log can be purged if `kept` bytes behind entry `checkpoint` are to stay. Entries that were applied
    /// before this start stay until that many bytes have followed.
    fn purge_to(&self, checkpoint: u64, kept: u64) -> Option<u64> {
        if kept == 0 {
            return Some(checkpoint);
        }
        let mut marks = self.marks.lock();
        let upto = marks.at.iter().rev().find(|(index, _)| *index <= checkpoint).map(|(_, bytes)| *bytes)?;
        let limit = upto.checked_sub(kept)?;
        let mut found = None;
        while let Some((index, _)) = marks.at.front().copied().filter(|(_, bytes)| *bytes <= limit) {
            found = Some(index);
            marks.at.pop_front();
        }
        found
    }
}

/// Triggers checkpoints and purges until the replica stops.
pub(crate) async fn run(shared: Arc<Shared>, formed: Arc<Formed>) {
    let mut seen = 0;
    loop {
        if due(&shared)
            && let Err(error) = checkpoint(&shared, &formed).await
        {
            tracing::debug!("no checkpoint was made: {error}");
        }
        let kept = shared.config.log_kept;
        let upto = formed.checkpoints.index().and_then(|index| shared.log_marks.purge_to(index, kept));
        if let Some(upto) = upto {
            let purged = formed.raft.metrics().borrow_watched().purged.map_or(0, |purged| purged.index);
            if purged < upto && formed.raft.trigger().purge_log(upto).await.is_err() {
                return;
            }
        }
        let applied = shared.applied().0;
        let interval =
            if std::mem::replace(&mut seen, applied) + 1 < applied { CHECK_INTERVAL } else { IDLE_TICK };
        tokio::select! {
            () = tick(interval) => {}
            () = shared.stopping.cancelled() => return,
        }
    }
}

fn due(shared: &Shared) -> bool {
    if shared.log_since_checkpoint.load(Ordering::Relaxed) >= shared.config.checkpoint_bytes {
        return true;
    }
    // Do not wait for the current entry: this thread also runs heartbeats.
    let Some(applier) = shared.applier.try_lock() else { return false };
    applier.broker.changed() + applier.messages.to_delete() >= CHANGED
}

/// Makes a checkpoint that contains everything applied so far, and waits until it is complete.
pub(crate) async fn checkpoint(shared: &Shared, formed: &Formed) -> Result<(), Error> {
    let raft = |why: String| Error::Raft { why };
    let applied = shared.applied().0;
    let mut metrics = formed.raft.metrics();
    loop {
        // Raft builds one snapshot at a time and ignores requests in the meantime, so the request is repeated.
        formed.raft.trigger().snapshot().await.map_err(|fatal| raft(fatal.to_string()))?;
        let again = tokio::time::sleep(CHECK_INTERVAL);
        tokio::pin!(again);
        loop {
            let snapshot = metrics.borrow_watched().snapshot.map(|last| last.index);
            if snapshot.is_some_and(|snapshot| snapshot >= applied) {
                return Ok(());
            }
            tokio::select! {
                changed = metrics.changed() => changed.map_err(|error| raft(error.to_string()))?,
                () = &mut again => break,
                () = shared.stopping.cancelled() => return Err(Error::Stopped),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memtable_is_twice_as_large_as_the_log() {
        let bytes = |kept, checkpoint| {
            let mut config = Config::new("n", "/n", Vec::new());
            (config.log_kept, config.checkpoint_bytes) = (kept, checkpoint);
            memtable_bytes(&config)
        };
        let usual = Config::new("n", "/n", Vec::new());
        assert_eq!(memtable_bytes(&usual), quartet_raft_log::Config::new("/n").memtable_bytes);
        assert_eq!(bytes(16 << 20, 64 << 20), 160 << 20);
        assert_eq!(bytes(0, 1), 16 << 20);
        assert_eq!(bytes(u64::MAX, u64::MAX), 256 << 20, "no more than there is memory for");
    }

    #[test]
    fn the_log_behind_the_checkpoint_keeps_the_wanted_bytes() {
        let marks = LogMarks::default();
        for index in 1..=100 {
            marks.applied(index, GRAIN);
        }
        assert_eq!(marks.purge_to(50, 0), Some(50), "nothing is to be kept");
        assert_eq!(marks.purge_to(50, 10 * GRAIN), Some(40));
        assert_eq!(marks.purge_to(50, 10 * GRAIN), None, "that far it was purged before");
        assert_eq!(marks.purge_to(60, 100 * GRAIN), None, "less was applied than is to be kept");
        assert_eq!(marks.purge_to(100, 10 * GRAIN), Some(90));
        for index in 101..=1000 {
            marks.applied(index, GRAIN / 100);
        }
        assert!(marks.marks.lock().at.len() < 30, "small entries share a mark");
    }
}
