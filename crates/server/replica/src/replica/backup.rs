//! Makes a backup of a running node's state.
//!
//! `apply` is delayed only by the steps of a checkpoint. The rows are read from disk. A slow reader of the backup keeps a snapshot of the
//! database open, but only for a limited time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quartet_host::thread::sleep;
use tokio::runtime::Handle;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

use super::barrier::pass_barrier;
use crate::Error;
use crate::disk::backup::title::BackupTitle;
use crate::disk::blocking;
use crate::disk::checkpoint::{self, Database};
use crate::formed::Formed;
use crate::tick::wall_clock;

/// How many chunks are buffered for the backup's reader, of [`CHUNK`](crate::disk::checkpoint) bytes each.
const WAITING: usize = 4;

/// Time to apply everything acknowledged before the backup: enough for an election and a node that is behind.
const BARRIER: Duration = Duration::from_secs(30);

/// A reader that takes no chunk for this time is considered gone.
const PATIENCE: Duration = Duration::from_secs(120);

/// The base time limit for a whole backup, enough for a small one over any connection. It is extended by one second for each [`SLOWEST`]
/// bytes sent.
const BEGINNING: Duration = Duration::from_secs(600);

/// The minimum rate in bytes per second at which a backup must be read once `BEGINNING` has passed. Until the backup ends, the disk keeps
/// all data deleted since its start, so a reader that took a chunk every two minutes would fill the disk for days.
const SLOWEST: u64 = 1 << 20;

/// Interval between two checks whether the reader has taken a chunk.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// A chunk of a backup. Concatenating all chunks in order gives the backup file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupChunk {
    /// The chunk's bytes.
    pub bytes: Bytes,
    /// The approximate size of the backup in bytes; 0 in all chunks but the first.
    pub about: u64,
}

/// A backup in progress. Dropping it cancels the backup.
#[derive(Debug)]
pub struct Backup {
    parts: mpsc::Receiver<BackupChunk>,
    ended: Option<oneshot::Receiver<Result<(), Error>>>,
}

impl Backup {
    /// The next chunk; `None` after the last one.
    pub async fn next(&mut self) -> Option<Result<BackupChunk, Error>> {
        if let Some(part) = self.parts.recv().await {
            return Some(Ok(part));
        }
        match self.ended.take()?.await {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(Err(error)),
            Err(_) => Some(Err(Error::Stopped)),
        }
    }
}

/// Starts a backup on the replica's runtime.
pub(super) fn begin(
    formed: Option<Arc<Formed>>,
    backing_up: &Arc<tokio::sync::Mutex<()>>,
    runtime: &Handle,
) -> Result<Backup, Error> {
    let refuse = |what: &str, remedy| Err(Error::Backup { what: what.to_owned(), remedy });
    let Some(formed) = formed else {
        return refuse("this node belongs to no cluster yet", "ask one that serves");
    };
    let Ok(alone) = Arc::clone(backing_up).try_lock_owned() else {
        return refuse(
            "this node makes a backup already",
            "wait until that one is complete, or ask another node",
        );
    };
    let (give, parts) = mpsc::channel(WAITING);
    let (end, ended) = oneshot::channel();
    runtime.spawn(async move {
        let made = make(&formed, give).await;
        if let Err(error) = &made {
            tracing::warn!("a backup was not completed: {error}");
        }
        // Release the lock before the end is reported: the caller may start the next backup at once.
        drop(alone);
        end.send(made).ok();
    });
    Ok(Backup { parts, ended: Some(ended) })
}

async fn make(formed: &Arc<Formed>, give: mpsc::Sender<BackupChunk>) -> Result<(), Error> {
    let begun = Instant::now();
    if tokio::time::timeout(BARRIER, pass_barrier(formed)).await.is_err() {
        let what = format!("this node has not caught up with its cluster within {} s", BARRIER.as_secs());
        return Err(Error::Backup { what, remedy: "see whether a majority answers: quartet cluster status" });
    }
    formed.checkpoint().await?;
    let Some(database) = formed.checkpoints.database() else { return Err(Error::Stopped) };
    let sending = Arc::clone(formed);
    let bytes = blocking(move || send(&sending, &database, &give)).await??;
    tracing::info!("a backup of {bytes} bytes was sent in {:.1} s", begun.elapsed().as_secs_f32());
    Ok(())
}

/// Sends all chunks and returns their total bytes. Blocks.
fn send(formed: &Formed, database: &Database, give: &mpsc::Sender<BackupChunk>) -> Result<u64, Error> {
    let begun = Instant::now();
    let (mut bytes, mut slow) = (0, None);
    let sent = checkpoint::send(database, |part| {
        let part = match part {
            checkpoint::SnapshotPart::Head(_, about) => {
                let title =
                    BackupTitle { release: env!("CARGO_PKG_VERSION").to_owned(), made: wall_clock().0 };
                BackupChunk { bytes: title.line().into(), about }
            }
            checkpoint::SnapshotPart::Chunk(chunk) => BackupChunk { bytes: chunk, about: 0 },
        };
        bytes += part.bytes.len() as u64;
        let taken = wait_and_give(formed, give, part, |waited| too_slow(waited, begun.elapsed(), bytes));
        taken.map_err(|why| slow = why).is_ok()
    });
    match (sent, slow) {
        (Ok(()), _) => Ok(bytes),
        (Err(_), _) if formed.shutdown.stopping.is_cancelled() => Err(Error::Stopped),
        (Err(_), Some(what)) => Err(Error::Backup { what, remedy: "write it to a faster disk or network" }),
        (Err(error), None) => Err(error),
    }
}

/// Waits until the reader has room for the chunk. The error is the reason from `too_slow`; `None` if the reader is gone or this node
/// stops.
fn wait_and_give(
    formed: &Formed,
    give: &mpsc::Sender<BackupChunk>,
    mut part: BackupChunk,
    too_slow: impl Fn(Duration) -> Option<String>,
) -> Result<(), Option<String>> {
    let begun = Instant::now();
    loop {
        part = match give.try_send(part) {
            Ok(()) => return Ok(()),
            Err(TrySendError::Closed(_)) => return Err(None),
            Err(TrySendError::Full(back)) => back,
        };
        if formed.shutdown.stopping.is_cancelled() {
            return Err(None);
        }
        if let Some(why) = too_slow(begun.elapsed()) {
            return Err(Some(why));
        }
        sleep(CHECK_INTERVAL);
    }
}

/// Returns an error text if the backup's reader is too slow. `waited` is how long the current chunk has waited, and `lasted` is the total
/// time for the `bytes` sent so far.
fn too_slow(waited: Duration, lasted: Duration, bytes: u64) -> Option<String> {
    if waited >= PATIENCE {
        return Some(format!("no part of the backup was read for {} s", PATIENCE.as_secs()));
    }
    let most = BEGINNING + Duration::from_secs(bytes / SLOWEST);
    let (mebibytes, minutes) = (bytes >> 20, lasted.as_secs() / 60);
    (lasted >= most).then(|| format!("in {minutes} min only {mebibytes} MiB of the backup were taken"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_is_aborted_if_its_reader_stalls_or_is_too_slow() {
        let [second, hour] = [1, 3600].map(Duration::from_secs);
        assert_eq!(too_slow(second, BEGINNING - second, 0), None, "a small one has its time");
        assert_eq!(too_slow(second, 2 * hour, 7200 << 20), None, "a large one has more");
        assert!(too_slow(PATIENCE, PATIENCE, 1 << 30).expect("too slow").contains("for 120 s"));
        let said = too_slow(PATIENCE - second, hour, 30 << 20).expect("a part every two minutes");
        assert_eq!(said, "in 60 min only 30 MiB of the backup were taken");
    }
}
