//! Writes a checkpoint of a state that `apply` keeps changing, in steps.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quartet_broker::{Changes, Message, MessageHandle};
use quartet_host::thread::sleep;
use quartet_replica_core::apply::MessageLocation;
use quartet_replica_core::backlog::UnwrittenBacklog;

use super::backlog::PIECE_KEYS;
use super::database::{CheckpointBatch, Database, RowFamily};
use super::{Checkpoints, Meta, directory, failed, meta};
use crate::config::MemoryShares;
use crate::disk::checkpoint::CheckpointHead;
use crate::state::Applier;
use crate::state::lock::StateLock;
use crate::{Error, LostMessages};

/// How many sessions a checkpoint copies in one step, during which `apply` waits for 10 to 100 microseconds.
const SESSIONS: usize = 256;

/// How many messages a checkpoint fetches from the state in one step.
const MESSAGES: usize = 512;

const EVICTED: usize = 512;

/// The batch size in bytes for copying pieces (rows of backlog items) to another database.
const PIECES_AT_ONCE: u64 = 16 << 20;

/// Interval between two checks of a state that is being rebuilt after a panic.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The state to write, and a function that tells whether the node is stopping.
pub(crate) struct CheckpointSource<'a> {
    pub(crate) applier: &'a StateLock,
    pub(crate) stopped: &'a dyn Fn() -> bool,
}

/// Changes that were fetched and are not in the batch yet.
struct PendingRows {
    head: CheckpointHead,
    changes: Changes,
    deleted: Vec<MessageHandle>,
    messages: Vec<(MessageHandle, Arc<Message>)>,
    backlog: Arc<UnwrittenBacklog>,
}

impl Checkpoints {
    /// Writes a checkpoint of the state. It is durable when this returns. Blocks, but `apply` waits for one step at a time only.
    ///
    /// # Errors
    /// [`Error::Checkpoint`]: the list of changes is lost, so the state must be loaded again. [`Error::Stopped`].
    pub(crate) fn write(&self, source: &CheckpointSource<'_>) -> Result<(Meta, Arc<Database>), Error> {
        loop {
            let alone = self.writing.lock();
            let database = self.made()?;
            if let Some(head) = self.attempt(source, &database)? {
                drop(alone);
                self.evict(source);
                return Ok((meta(&head), database));
            }
            // A command has panicked. The state is being rebuilt from the database.
            drop(alone);
            if (source.stopped)() {
                return Err(Error::Stopped);
            }
            sleep(CHECK_INTERVAL);
        }
    }

    /// Tries once to write a checkpoint, and returns its header. Returns `None`, having written nothing, if a command panics in the
    /// meantime.
    fn attempt(
        &self,
        source: &CheckpointSource<'_>,
        database: &Database,
    ) -> Result<Option<CheckpointHead>, Error> {
        let begun = Instant::now();
        let mut message_bytes = 0;
        let Some(mut taken) = self.paused(source, |applier| {
            message_bytes = applier.messages.unwritten_bytes();
            let changes = applier.broker.begin_changes();
            let deleted = applier.messages.begin(applier.broker.next_message());
            let head = CheckpointHead::of(applier, self.cluster_id);
            PendingRows {
                head,
                changes,
                deleted,
                messages: Vec::new(),
                backlog: applier.messages.backlog.begin(),
            }
        }) else {
            return Ok(None);
        };
        let mut batch = database.batch_for(message_bytes);
        loop {
            let more = self.paused(source, |applier| {
                let sessions = applier.broker.more_changes(SESSIONS, &mut taken.changes);
                let messages = applier.messages.fetch(MESSAGES, &mut taken.messages);
                sessions || messages
            });
            let Some(more) = more else { return Ok(None) };
            taken.put(&mut batch);
            if !more {
                break;
            }
        }
        database.write_backlog(&taken.backlog, database, &mut batch)?;
        batch.head(&taken.head);
        let (rows, bytes) = (batch.rows(), batch.bytes());
        database.write(batch)?;
        self.current.lock().head = Some(taken.head.clone());
        // If a command has panicked in the meantime, the state is rebuilt from this checkpoint.
        let mut applier = source.applier.lock();
        applier.messages.written();
        applier.messages.backlog.written();
        drop(applier);
        // Free the backlog buffer here, outside the lock, so that `apply` is not delayed.
        drop(taken.backlog);
        let counters = &self.counters;
        counters.checkpoints_written.one();
        counters.checkpoint_rows.add(rows);
        counters.checkpoint_bytes.add(bytes);
        counters.checkpoint_microseconds.add(micros(begun.elapsed()));
        tracing::debug!(
            "checkpoint up to entry {}: {rows} rows, {bytes} bytes, {:?}",
            taken.head.last_log_id.map_or(0, |last| last.index),
            begun.elapsed(),
        );
        database.free_memtables();
        if self.verify {
            verify(database, self.cluster_id)?;
        }
        Ok(Some(taken.head))
    }

    /// Runs one step while `apply` waits; `None` if a command has panicked.
    fn paused<T>(&self, source: &CheckpointSource<'_>, step: impl FnOnce(&mut Applier) -> T) -> Option<T> {
        let mut applier = source.applier.lock();
        if applier.torn {
            return None;
        }
        let begun = Instant::now();
        let result = step(&mut applier);
        drop(applier);
        let pause = micros(begun.elapsed());
        self.counters.checkpoint_pause_microseconds.add(pause);
        self.counters.checkpoint_longest_pause_microseconds.raise(pause);
        Some(result)
    }

    /// Removes messages from memory until they are below the limit.
    fn evict(&self, source: &CheckpointSource<'_>) {
        loop {
            let evicted = self.paused(source, |applier| {
                let limit = applier.message_memory;
                applier.messages.evict(limit, EVICTED)
            });
            match evicted {
                Some(evicted) if !evicted.is_empty() => {
                    self.counters.messages_evicted.add(evicted.len() as u64)
                }
                Some(_) | None => return,
            }
        }
    }
}

impl PendingRows {
    fn put(&mut self, batch: &mut CheckpointBatch<'_>) {
        self.changes.drain(|change| batch.change(&change));
        for handle in self.deleted.drain(..) {
            batch.delete_message(handle);
        }
        for (handle, message) in self.messages.drain(..) {
            batch.message(handle, &message);
        }
    }
}

/// Reads the checkpoint back, and checks its digest, its messages and its backlogs.
fn verify(database: &Database, cluster_id: u128) -> Result<(), Error> {
    let (snapshot, files) = database.hold()?;
    let loaded = snapshot
        .load(cluster_id)?
        .ok_or_else(|| database.damaged("a checkpoint just written is not there"))?;
    if loaded.broker.digest() != loaded.broker.recompute_digest() {
        return Err(database.damaged("a checkpoint just written has a digest that is not its own"));
    }
    snapshot.check_messages(&loaded)?;
    // Do not fail verification over lost or damaged files: they are not this checkpoint's fault, and are repaired separately.
    let is_sound = database.files.is_checked() && database.files.damage.all().is_empty();
    match snapshot.check_backlog(&files)? {
        Err(damage)
            if is_sound && files.iter().flat_map(|file| file.blocks(0)).all(|block| block.is_ok()) =>
        {
            Err(damage.into())
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Writes a complete state into a new checkpoint directory. Data that the state does not hold in memory is copied from the database `old`.
/// Returns the queued messages that could not be read. Blocks the thread.
///
/// # Errors
/// [`Error::Checkpoint`] if the old database cannot be read or the new one cannot be written.
pub(crate) fn write_whole(
    dir: &Path,
    head: &CheckpointHead,
    applier: &mut Applier,
    old: Option<&Database>,
) -> Result<LostMessages, Error> {
    std::fs::create_dir_all(dir).map_err(|error| failed(dir, "making the directory", &error))?;
    directory::switch(dir, 1)?;
    let database = Database::open(&directory::database(dir, 1), MemoryShares::default())?;
    let mut batch = database.batch();
    applier.broker.all_rows().drain(|change| batch.change(&change));
    for handle in applier.broker.messages() {
        let stored = match (applier.messages.get(handle), old) {
            (MessageLocation::Memory(message), _) => Some(message),
            (MessageLocation::Disk(handle), Some(old)) => old.message(handle)?.map(Arc::new),
            (MessageLocation::Disk(_) | MessageLocation::Missing, _) => None,
        };
        let stored =
            stored.ok_or_else(|| database.damaged(format!("the message {} is not there", handle.0)))?;
        batch.message(handle, &stored);
    }
    if let Some(old) = old {
        let (snapshot, files) = old.hold()?;
        database.files.link(&files)?;
        snapshot.rows_between(RowFamily::State, PIECE_KEYS, |key, value| {
            batch.raw(RowFamily::State, key, value);
            if batch.bytes() < PIECES_AT_ONCE {
                return Ok(());
            }
            // Writing several batches is safe here, because the directory is not used until it is marked as complete.
            database.write(std::mem::replace(&mut batch, database.batch()))
        })?;
    }
    database.write_backlog(&applier.messages.backlog.begin(), old.unwrap_or(&database), &mut batch)?;
    batch.head(head);
    database.write(batch)?;
    let lost = database.find_lost()?;
    database.give_up(&lost).map(|()| lost)
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
