//! [`RaftLog`]: the log as openraft uses it, and the other values in its directory.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use openraft::OptionalSend;
use openraft::storage::{LogState, RaftLogStorage};
use parking_lot::{Mutex, RwLock};
use quartet_host::thread::Thread;
use tokio::sync::{oneshot, watch};

use crate::codec::{decode_log_id, decode_number, decode_vote, encode_number};
use crate::config::Config;
use crate::database::Database;
use crate::directory::{self, explain};
use crate::error::Error;
use crate::identity::Identity;
use crate::keys::{Key, META};
use crate::payloads::PayloadWriter;
use crate::poisoned::{MAX_POISONED, Poisoned};
use crate::queue::{Completion, LogWrite, Queue, QueuePermit, queue};
use crate::reader::LogReader;
use crate::shared::Shared;
use crate::statistics::{Counters, Statistics};
use crate::tail::{ExpectedIndex, Tail, cost};
use crate::type_config::{Entry, IOFlushed, LogId, TypeConfig, Vote};
use crate::writer::Writer;

/// The number of slots: small numbered values that the `replica` crate stores beside the log.
pub const SLOTS: u8 = 16;
/// Maximum length of a slot's value in bytes. Slots are for marks and settings, not for data.
pub const SLOT_BYTES: usize = 64 << 10;

/// The minimum bytes of purged entries that justify a compaction, which also rewrites entries that stay.
const WORTH_FREEING: u64 = 16 << 20;

/// Opens a formatted directory: checks it, replays RocksDB's write-ahead log, and starts the writer thread. Blocks, so do not call it in
/// async code. The directory is closed when the last [`RaftLog`] and the last [`LogReader`] are dropped.
///
/// # Errors
/// Before any change on disk: [`Error::NotFormatted`], [`Error::Foreign`], [`Error::Locked`], [`Error::FormatVersion`],
/// [`Error::OtherCluster`], [`Error::NoIdentity`], [`Error::LostTail`], [`Error::LostWrites`], [`Error::Damaged`]. Later:
/// [`Error::DamagedEntry`], [`Error::DiskFull`], [`Error::Io`].
pub fn open(config: &Config) -> Result<OpenedLog, Error> {
    assemble(config, |writer| {
        let started = Thread::spawn("raft-log", move || writer.run());
        let io = |e| explain(&config.dir, "starting the writer thread", &e);
        started.map(Some).map_err(io)
    })
}

/// Does everything in [`open`] except for starting the writer, which some tests do themselves.
pub(crate) fn assemble(
    config: &Config,
    start: impl FnOnce(Writer) -> Result<Option<Thread>, Error>,
) -> Result<OpenedLog, Error> {
    let checked = directory::check(&config.dir, config.cluster_id)?;
    let database = checked.database(config.memtable_bytes)?;
    let number = |key| database.read(key, |value| decode_number("number", value));
    let missing = |what| database.damaged(format!("its {what} is missing"));
    let boot = number(Key::Boot)?.ok_or_else(|| missing("boot counter"))?;
    let write = number(Key::Write)?.ok_or_else(|| missing("write number"))?;
    let vote = database.read(Key::Vote, decode_vote)?;
    let committed = database.read(Key::Committed, decode_log_id)?;
    let payloads = PayloadWriter::open(&database)?;
    let tail = find_tail(&database, config.tail_bytes)?;

    let shared = Arc::new(Shared {
        database,
        tail: RwLock::new(tail),
        vote: RwLock::new(vote),
        vote_sync: Mutex::default(),
        committed: Mutex::new(committed),
        failed: watch::Sender::new(None),
        uses_payload_files: AtomicBool::new(false),
        counters: Counters::default(),
        _lock: checked.lock,
    });
    let (queue, requests) = queue(config.queue_bytes);
    let writer =
        Writer::new(Arc::clone(&shared), requests, checked.mark, checked.chain, payloads, write, config);
    let log = RaftLog {
        handle: Arc::new(Handle {
            queue: Some(queue),
            thread: start(writer)?,
            identity: checked.identity.clone(),
            boot: tokio::sync::Mutex::new(boot),
            poisoning: tokio::sync::Mutex::new(()),
        }),
        shared,
    };
    Ok(OpenedLog { identity: checked.identity, log })
}

/// Reads the commands that are recorded as poisoned (they panic when applied), in log order.
pub(crate) fn poisoned_in(database: &Database) -> Result<Vec<Poisoned>, Error> {
    let first = Poisoned { index: 0, position: 0 };
    let mut poisoned = Vec::new();
    database.scan(META, &Key::Poisoned(first).bytes(), |key| {
        let found = Key::poisoned(key);
        poisoned.extend(found);
        found.is_some()
    })?;
    Ok(poisoned)
}

/// Finds the start and the end of the log on disk.
fn find_tail(database: &Database, capacity: usize) -> Result<Tail, Error> {
    let purged = database.read(Key::Purged, decode_log_id)?;
    let from = purged.map_or(0, |purged| purged.index.saturating_add(1));
    let first = database.first_index(from)?;
    let last = database.last_entry(from)?.map(|entry| entry.log_id);
    match first {
        Some(first) if purged.is_some() && first != from => {
            Err(database
                .damaged(format!("the log begins at entry {first}, but was purged up to {}", from - 1)))
        }
        _ => Ok(Tail::new(first, purged, last, capacity)),
    }
}

/// The result of opening a data directory: the node's identity and its log.
pub struct OpenedLog {
    /// The node that the directory belongs to.
    pub identity: Identity,
    /// The node's Raft log.
    pub log: RaftLog,
}

/// The Raft log, the vote and the commit position of this node, and the other values in its directory.
///
/// A handle that is cheap to clone. Only Raft writes to the log (with `&mut self`). Other clones access the boot counter, the list of
/// commands that panicked, and metrics.
#[derive(Clone)]
pub struct RaftLog {
    // Dropped before `shared`: the writer must end before the database is closed.
    handle: Arc<Handle>,
    shared: Arc<Shared>,
}

struct Handle {
    /// The queue of requests to the writer thread. `None` only during the drop.
    queue: Option<Queue>,
    thread: Option<Thread>,
    identity: Identity,
    boot: tokio::sync::Mutex<u64>,
    /// Serializes calls of `add_poisoned`, which reads the list of panicking commands before adding to it.
    poisoning: tokio::sync::Mutex<()>,
}

impl Drop for Handle {
    fn drop(&mut self) {
        // Dropping the queue makes the writer thread exit once it has written all queued requests.
        self.queue = None;
        if let Some(thread) = self.thread.take() {
            thread.join();
        }
    }
}

impl RaftLog {
    /// The node that the log belongs to.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.handle.identity
    }

    /// The last entry that Raft has reported as committed.
    #[must_use]
    pub fn committed(&self) -> Option<LogId> {
        *self.shared.committed.lock()
    }

    /// The data directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        self.shared.database.dir()
    }

    /// Returns a watch whose value becomes `Some`, permanently, when the log fails. The process must then report the error and stop.
    #[must_use]
    pub fn failed(&self) -> watch::Receiver<Option<Error>> {
        self.shared.failed.subscribe()
    }

    /// Stores large payloads in files outside RocksDB from now until the log is closed. Once such a file exists, release 0.3.0 cannot open
    /// this log.
    pub fn use_payload_files(&self) {
        self.shared.uses_payload_files.store(true, Ordering::Relaxed);
    }

    /// The current statistics.
    #[must_use]
    pub fn statistics(&self) -> Statistics {
        let tail = self.shared.tail.read().bytes();
        self.shared.counters.read(u64::try_from(tail).unwrap_or(u64::MAX))
    }

    /// Frees the disk space of the purged entries below index `first`, if it is at least `WORTH_FREEING` bytes. RocksDB does this by itself
    /// under load, but not when little is written. Blocks the thread.
    pub fn free_purged(&self, first: u64) {
        self.shared.database.compact_below(first, WORTH_FREEING);
    }

    /// Walks the log backwards from entry `last` until it has covered `most` bytes. Returns about one sample per MiB, newest first: an
    /// entry's index, and the bytes of the entries after it up to `last`. Blocks the thread.
    #[must_use]
    pub fn measure_back_from(&self, last: u64, most: u64) -> Vec<(u64, u64)> {
        let (mut marks, mut behind) = (Vec::new(), 0);
        for (index, bytes) in self.shared.database.sizes_back_from(last) {
            if behind >= most || marks.last().is_none_or(|(_, marked)| behind - marked >= 1 << 20) {
                marks.push((index, behind));
            }
            if behind >= most {
                break;
            }
            behind += bytes;
        }
        marks
    }

    /// Whether Raft has never written here: no vote, no entry, nothing purged. Only such a node may take part in forming a cluster.
    #[must_use]
    pub fn is_pristine(&self) -> bool {
        self.shared.tail.read().last().is_none() && self.shared.vote.read().is_none()
    }

    /// The time span during which Raft waited for its last vote to be synced. `None` if no vote was saved since the log was opened.
    #[must_use]
    pub fn last_vote_sync(&self) -> Option<Range<Instant>> {
        self.shared.vote_sync.lock().clone()
    }

    /// The number of the last boot (a run of this node); 0 if there was none.
    pub async fn boot(&self) -> u64 {
        *self.handle.boot.lock().await
    }

    /// Allocates the number for the next boot (a run of this node), higher than all before in this directory. The number is on disk when
    /// this returns.
    ///
    /// # Errors
    /// Fails if the log has failed. The new boot number must then not be used.
    pub async fn next_boot(&self) -> Result<u64, Error> {
        let mut boot = self.handle.boot.lock().await;
        let next = *boot + 1;
        self.put(Key::Boot, encode_number(next)).await?;
        *boot = next;
        Ok(next)
    }

    /// The commands that are skipped because they panic, in log order.
    ///
    /// # Errors
    /// [`Error::Damaged`] or [`Error::Io`] if the database cannot be read.
    pub fn poisoned(&self) -> Result<Vec<Poisoned>, Error> {
        poisoned_in(&self.shared.database)
    }

    /// Records a command as poisoned: it panics when applied, and is to be skipped. The record is on disk when this returns. Adding it
    /// twice is harmless.
    ///
    /// # Errors
    /// [`Error::TooManyPoisoned`] if the list is full, or the error with which the log has failed.
    pub async fn add_poisoned(&self, poisoned: Poisoned) -> Result<(), Error> {
        let _alone = self.handle.poisoning.lock().await;
        let known = self.poisoned()?;
        if known.contains(&poisoned) {
            return Ok(());
        }
        if known.len() >= MAX_POISONED {
            return Err(Error::TooManyPoisoned { dir: self.dir().to_owned(), limit: MAX_POISONED });
        }
        self.put(Key::Poisoned(poisoned), Vec::new()).await
    }

    /// The value of a slot, or `None` if it was never written.
    ///
    /// # Errors
    /// [`Error::Slot`] if the slot number is out of range; [`Error::Damaged`] or [`Error::Io`] if the database cannot be read.
    pub fn slot(&self, slot: u8) -> Result<Option<Vec<u8>>, Error> {
        check_slot(slot, 0)?;
        self.shared.database.get(Key::Slot(slot))
    }

    /// Stores `value` in a slot. It is on disk when this returns. The caller must include its own format version in `value`.
    ///
    /// # Errors
    /// [`Error::Slot`] if the slot number or the value is too large, or the error with which the log has failed.
    pub async fn save_slot(&self, slot: u8, value: &[u8]) -> Result<(), Error> {
        check_slot(slot, value.len())?;
        self.put(Key::Slot(slot), value.to_owned()).await
    }

    async fn put(&self, key: Key, value: Vec<u8>) -> Result<(), Error> {
        let bytes = value.len();
        self.write_and_wait(LogWrite::Put { key, value }, bytes).await
    }

    /// Has the writer do `work`, which must not change the entries.
    pub(crate) async fn write_and_wait(&self, work: LogWrite, bytes: usize) -> Result<(), Error> {
        let permit = self.reserve(bytes).await?;
        let (done, waiter) = oneshot::channel();
        permit.put(work, Completion::Waiter(done));
        self.wait(waiter).await
    }

    pub(crate) fn database(&self) -> &Database {
        &self.shared.database
    }

    async fn reserve(&self, bytes: usize) -> Result<QueuePermit<'_>, Error> {
        self.shared.check()?;
        match &self.handle.queue {
            Some(queue) => queue.reserve(bytes, &self.shared).await,
            None => Err(self.shared.writer_gone()),
        }
    }

    async fn wait(&self, waiter: oneshot::Receiver<Result<(), Error>>) -> Result<(), Error> {
        waiter.await.unwrap_or_else(|_| Err(self.shared.writer_gone()))
    }
}

pub(crate) fn check_slot(slot: u8, bytes: usize) -> Result<(), Error> {
    if slot < SLOTS && bytes <= SLOT_BYTES {
        return Ok(());
    }
    Err(Error::Slot { slot, bytes, slots: SLOTS, limit: SLOT_BYTES })
}

impl RaftLogStorage<TypeConfig> for RaftLog {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        self.shared.check()?;
        let tail = self.shared.tail.read();
        Ok(LogState { last_purged_log_id: tail.purged(), last_log_id: tail.last() })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader::new(Arc::clone(&self.shared))
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let began = Instant::now();
        let permit = self.reserve(0).await?;
        let (done, waiter) = oneshot::channel();
        permit.put(LogWrite::Vote(*vote), Completion::Waiter(done));
        self.wait(waiter).await?;
        *self.shared.vote_sync.lock() = Some(began..Instant::now());
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.shared.check()?;
        *self.shared.committed.lock() = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        self.shared.check()?;
        Ok(self.committed())
    }

    /// Returns when the entries can be read. `callback` is called when they are on disk.
    async fn append<I>(&mut self, entries: I, callback: IOFlushed) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let permit = self.reserve(entries.iter().map(cost).sum()).await?;
        let mut tail = self.shared.tail.write();
        let request = tail.append(&entries).map_err(|(ExpectedIndex(expected), got)| {
            let dir = self.dir().to_owned();
            Error::Gap { dir, expected, got }
        })?;
        let work = LogWrite::Append { entries, request };
        permit.send(&tail, work, Completion::Flushed(callback));
        Ok(())
    }

    /// Returns when the truncation is on disk. openraft installs a snapshot next, which is durable at once. After a crash, truncated
    /// entries must not follow that snapshot: the node could vote for a candidate with less data than it has acknowledged.
    async fn truncate_after(&mut self, after: Option<LogId>) -> Result<(), io::Error> {
        let permit = self.reserve(0).await?;
        let (done, waiter) = oneshot::channel();
        {
            let mut tail = self.shared.tail.write();
            let Some(removed) = tail.truncate_after(after) else { return Ok(()) };
            permit.send(&tail, LogWrite::Truncate(removed), Completion::Waiter(done));
        }
        Ok(self.wait(waiter).await?)
    }

    /// Each call writes one range deletion, so call it for large ranges.
    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        let permit = self.reserve(0).await?;
        let mut tail = self.shared.tail.write();
        if tail.purge(upto) {
            permit.send(&tail, LogWrite::Purge(upto), Completion::Ignored);
        }
        Ok(())
    }
}
