//! Checkpoints: the state as rows in a separate database. Each checkpoint is one batch with the changes since the last one. Raft uses
//! them as snapshots.
//!
//! ```text
//!   apply ─┬─ begin ──► head, header, deletions ─┐
//!          ├─ step ───► sessions, messages ──────┼─► one synced batch ─► the log may be purged up to its index
//!          ├─ step ───► …                        │
//!          └─ …                                  ┘            restart: rows read back, the rest of the log replayed
//! ```
//!
//! `apply` waits for one step at a time (`SESSIONS`, `MESSAGES`), never for a whole checkpoint: copying 500,000 sessions at once took 104
//! ms. All rows belong to the log index at which the checkpoint began. A session that changes before its step is copied first. One batch
//! moves the database from one index to the next.
//!
//! Queued items are separate rows, so each is written once and deleted once, however long its queue is. RocksDB's own write-ahead log is
//! on, so that a checkpoint of a few rows does not become a table file. The payloads of long queues are therefore written twice here, and
//! once in the Raft log.
//!
//! The items of backlogs (the on-disk parts of queues) are rows that sort after the state's rows. Their messages are in files beside the
//! database ([`backlog`]), which are synced before the batch. Startup reads neither; a background sweep deletes both once they are unneeded
//! (`maintenance`).
//!
//! A peer that is far behind receives all rows of one database snapshot ([`outgoing`], [`stream`]) and writes them into a second database
//! ([`reception`], [`incoming`]). Once that is complete, synced and loaded, one renamed file puts it in use ([`directory`]).
//!
//! Damaged data stops the node: the log behind the checkpoint is purged, so only its peers still have the state. Only one checkpoint is
//! kept: a second copy would double the disk space for data that the peers have anyway.

mod backlog;
mod compaction;
mod database;
mod directory;
mod head;
mod held_files;
mod incoming;
mod outgoing;
mod read_only;
mod received_files;
mod reception;
pub(crate) mod salvage;
mod stream;
mod write;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};

use openraft::storage::SnapshotMeta;
use openraft::type_config::alias::SnapshotMetaOf;
use parking_lot::Mutex;
use quartet_raft_log::TypeConfig;

use crate::Error;
use crate::config::MemoryShares;
use crate::counters::Counters;
use crate::state::Applier;
pub(crate) use backlog::{StoredMessages, check_file};
pub(crate) use database::{Database, RowFamily};
pub(crate) use head::CheckpointHead;
pub(crate) use incoming::{IncomingCheckpoint, ReceivedCheckpoint};
pub(crate) use outgoing::{OutgoingCheckpoint, SnapshotPart, StreamPosition, send};
pub(crate) use read_only::open_read_only;
use received_files::ReceivedFiles;
use reception::Reception;
pub(crate) use reception::{OfferAnswer, SnapshotOffer};
pub(crate) use stream::{SnapshotReader, SnapshotWriter, StreamFamily};
pub(crate) use write::{CheckpointSource, write_whole};

pub(crate) type Meta = SnapshotMetaOf<TypeConfig>;

/// The data of a Raft snapshot: a local checkpoint, or one received from a peer.
#[derive(Clone)]
pub(crate) enum CheckpointData {
    /// This node's database. Whichever checkpoint is newest at the time of sending is the one sent.
    Own(Arc<Database>),
    /// A checkpoint received from a peer.
    Received(ReceivedCheckpoint),
}

impl std::fmt::Debug for CheckpointData {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Own(database) => write!(f, "Own({})", database.path().display()),
            Self::Received(received) => received.fmt(f),
        }
    }
}

/// The directory of checkpoints and the database in use.
pub(crate) struct Checkpoints {
    dir: PathBuf,
    cluster_id: u128,
    counters: Arc<Counters>,
    /// For tests: read each checkpoint back.
    verify: bool,
    pub(crate) memory: MemoryShares,
    /// Locked while a checkpoint is written or read back, and while the database is replaced.
    writing: Mutex<()>,
    current: Mutex<CurrentDatabase>,
    /// The number for the next database, which is also the name of its subdirectory.
    next: AtomicU64,
    reception: Mutex<Reception>,
}

struct CurrentDatabase {
    /// The database in use. It is created with the first checkpoint, so that the directory of a new node stays empty.
    database: Option<Arc<Database>>,
    /// The header of the newest checkpoint in `database`.
    head: Option<CheckpointHead>,
}

impl Checkpoints {
    /// Opens the directory and loads the state of the newest checkpoint, or the empty state. Blocks.
    ///
    /// # Errors
    /// [`Error::Checkpoint`] if the directory cannot be read, and [`Error::DamagedCheckpoint`].
    pub(crate) fn open(
        dir: &Path,
        cluster_id: u128,
        counters: Arc<Counters>,
        verify: bool,
        memory: MemoryShares,
    ) -> Result<(Self, Applier), Error> {
        fs::create_dir_all(dir).map_err(|error| failed(dir, "making the directory", &error))?;
        let number = directory::current(dir)?;
        let (mut database, mut applier, mut head) = (None, Applier::new(cluster_id), None);
        if let Some(number) = number {
            directory::remove_others(dir, number)?;
            let opened = Database::open(&directory::database(dir, number), memory)?;
            (applier, head) = load(&opened, cluster_id)?;
            // Delete message files that are newer than the loaded state: they belong to an unfinished checkpoint. The log replay writes
            // them again.
            opened.files.remove_from(applier.broker.next_message().0)?;
            opened.files.damage.report_to(Some(Arc::clone(&counters)));
            database = Some(Arc::new(opened));
        }
        let current = Mutex::new(CurrentDatabase { database, head });
        let next = AtomicU64::new(number.unwrap_or(0) + 1);
        let reception = Mutex::new(Reception::with(ReceivedFiles::find(dir)?));
        let (dir, writing) = (dir.to_owned(), Mutex::new(()));
        Ok((Self { dir, cluster_id, counters, verify, memory, writing, current, next, reception }, applier))
    }

    /// The database in use. It is created if there is none.
    fn made(&self) -> Result<Arc<Database>, Error> {
        let mut current = self.current.lock();
        if let Some(database) = &current.database {
            return Ok(Arc::clone(database));
        }
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        // Write the CURRENT file first, so that a crash can never leave a database without it.
        directory::switch(&self.dir, number)?;
        let database = Arc::new(Database::open(&directory::database(&self.dir, number), self.memory)?);
        database.files.set_checked();
        database.files.damage.report_to(Some(Arc::clone(&self.counters)));
        current.database = Some(Arc::clone(&database));
        Ok(database)
    }

    /// Loads the state of the newest checkpoint again, for a replay. Blocks, also while a checkpoint is written.
    ///
    /// # Errors
    /// [`Error::Checkpoint`] if the checkpoint cannot be read, and [`Error::DamagedCheckpoint`].
    pub(crate) fn load_newest(&self) -> Result<Applier, Error> {
        let _alone = self.writing.lock();
        match self.database() {
            Some(database) => Ok(load(&database, self.cluster_id)?.0),
            None => Ok(Applier::new(self.cluster_id)),
        }
    }

    /// The newest checkpoint; `None` before the first.
    pub(crate) fn newest(&self) -> Option<(Meta, CheckpointData)> {
        let current = self.current.lock();
        let head = current.head.as_ref()?;
        Some((meta(head), CheckpointData::Own(current.database.clone()?)))
    }

    /// The last entry in the newest checkpoint.
    pub(crate) fn index(&self) -> Option<u64> {
        self.current.lock().head.as_ref()?.last_log_id.map(|last| last.index)
    }

    /// The database in use, if there is one yet.
    pub(crate) fn database(&self) -> Option<Arc<Database>> {
        self.current.lock().database.clone()
    }

    pub(crate) fn damaged(&self, why: impl ToString) -> Error {
        database::damaged(&self.dir, why)
    }

    /// Waits until no checkpoint is being written. Blocks.
    pub(crate) fn wait_for_write(&self) {
        drop(self.writing.lock());
    }

    /// Starts to receive a checkpoint from a peer. Blocks.
    ///
    /// # Errors
    /// [`Error::Checkpoint`] if the receiving database cannot be created.
    pub(crate) fn receive(&self) -> Result<IncomingCheckpoint, Error> {
        self.incoming(Some(self.cluster_id))
    }

    /// Like [`receive`](Self::receive), but accepts a checkpoint from any cluster. Once it is adopted, the next checkpoint is written with
    /// this cluster's id.
    ///
    /// # Errors
    /// [`Error::Checkpoint`] if the receiving database cannot be created.
    pub(crate) fn receive_foreign(&self) -> Result<IncomingCheckpoint, Error> {
        self.incoming(None)
    }

    fn incoming(&self, cluster_id: Option<u128>) -> Result<IncomingCheckpoint, Error> {
        self.made()?;
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        IncomingCheckpoint::create(directory::database(&self.dir, number), number, cluster_id, self.memory)
    }

    /// Replaces the database in use by a received one, and returns its state. Blocks.
    ///
    /// # Errors
    /// [`Error::Checkpoint`] on a disk error, or if the received checkpoint does not match `meta`.
    pub(crate) fn adopt(&self, meta: &Meta, received: &ReceivedCheckpoint) -> Result<Applier, Error> {
        let refuse = |why: &str| {
            let why = why.to_owned();
            Err(Error::Checkpoint { path: self.dir.clone(), why, remedy: "report this" })
        };
        if received.head.last_log_id != meta.last_log_id {
            return refuse("a received one ends with another entry than the leader announced");
        }
        let Some(contents) = received.take() else {
            return refuse("a received one is installed twice");
        };
        let _alone = self.writing.lock();
        let number = contents.number();
        directory::switch(&self.dir, number)?;
        let (applier, database) = contents.adopted();
        let head = Some(received.head.clone());
        database.files.set_checked();
        database.files.damage.report_to(Some(Arc::clone(&self.counters)));
        self.database().inspect(|old| old.files.damage.report_to(None));
        // A task that still sends rows of the old database finds its files gone, and sends the new one on its next attempt.
        *self.current.lock() = CurrentDatabase { database: Some(Arc::new(database)), head };
        // Remove only older databases. Any that are still being received have higher numbers.
        directory::remove_below(&self.dir, number);
        Ok(applier)
    }
}

fn load(database: &Database, cluster_id: u128) -> Result<(Applier, Option<CheckpointHead>), Error> {
    let snapshot = database.snapshot();
    match snapshot.load(cluster_id)? {
        Some(applier) => Ok((applier, snapshot.head()?)),
        None => Ok((Applier::new(cluster_id), None)),
    }
}

pub(crate) fn meta(head: &CheckpointHead) -> Meta {
    SnapshotMeta { last_log_id: head.last_log_id, last_membership: head.membership.clone() }
}

fn failed(path: &Path, doing: &str, error: &io::Error) -> Error {
    let why = format!("{doing}: {error}");
    Error::Checkpoint { path: path.to_owned(), why, remedy: "check the disk and start this node again" }
}

#[cfg(test)]
mod tests;
