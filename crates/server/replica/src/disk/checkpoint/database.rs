//! The RocksDB database with the newest checkpoint: rows of the state in one column family, messages in another.
//!
//! A checkpoint is one synced write batch over both column families, so after a crash it is there completely or not at all. Every read
//! verifies RocksDB's checksums, and loading verifies the digest of the state.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use quartet_broker::{
    BacklogId, BrokerBuilder, Message, MessageHandle, NEWEST_CLUSTER_VERSION, RowChange, RowKey, Statistics,
};
use quartet_codec::backlog::{PIECE, decode_piece_key, piece_key};
use quartet_codec::message::{decode_message, encode_message};
use quartet_codec::rows::{HEAD_KEY, cluster_version, decode_row, is_session, put_key, put_row};
use quartet_raft_log::open_past_torn_manifest;
use quartet_replica_core::apply::MessageStore;
use quartet_replica_core::backlog::Piece;
use rocksdb::{
    BottommostLevelCompaction, ColumnFamily, ColumnFamilyDescriptor, CompactOptions, DB, DBCompressionType,
    DBRawIterator, DBRecoveryMode, ErrorKind, FlushOptions, Options, ReadOptions, Snapshot, WriteBatch,
    WriteOptions,
};

use super::backlog::STATE_KEYS;
use super::compaction::{Deleted, Garbage};
use super::held_files::HeldFiles;
use crate::Error;
use crate::config::MemoryShares;
use crate::disk::backlog::{MessageFile, MessageFiles};
use crate::disk::checkpoint::CheckpointHead;
use crate::state::Applier;

const STATE: &str = "state";
const MESSAGES: &str = "messages";
/// The directory of message files, inside that of the database.
const BACKLOG: &str = "backlog";

/// If the memtables hold more bytes than this after a checkpoint, they are flushed. An idle node would otherwise keep that memory for ever.
const KEPT_BYTES: u64 = 4 << 20;
/// Maximum bytes of RocksDB's write-ahead log that a restart has to replay.
const WAL_BYTES: u64 = 32 << 20;
/// Bytes written in the background between two syncs, so that a sync of the Raft log does not wait for a gigabyte.
const SYNC_EVERY: u64 = 1 << 20;
/// Messages from this size on are in blob files, and are not copied when rows are merged.
const BLOB_BYTES: u64 = 512;
/// The read-ahead in bytes when scanning all rows, as at startup or when sending a snapshot.
const READ_AHEAD: usize = 2 << 20;
/// How many of its own diagnostic log files RocksDB keeps.
const INFO_LOGS: usize = 2;
const INFO_LOG_BYTES: usize = 4 << 20;

/// The two column families of the checkpoint database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RowFamily {
    State,
    Messages,
}

impl RowFamily {
    pub(crate) const ALL: [Self; 2] = [Self::State, Self::Messages];

    fn name(self) -> &'static str {
        match self {
            Self::State => STATE,
            Self::Messages => MESSAGES,
        }
    }

    /// The number that identifies this column family in a snapshot stream.
    pub(crate) fn number(self) -> u8 {
        match self {
            Self::State => 1,
            Self::Messages => 2,
        }
    }

    pub(crate) fn of_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|family| family.number() == number)
    }
}

/// An open database.
pub(crate) struct Database {
    db: DB,
    path: PathBuf,
    /// The files with the messages of backlogs (the on-disk parts of queues).
    pub(crate) files: Arc<MessageFiles>,
    garbage: Garbage,
    /// Held during a compaction, which changes an option of the database.
    compacting: Mutex<()>,
    /// The files held open for a read-only database.
    _held: Option<HeldFiles>,
}

fn options() -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_max_total_wal_size(WAL_BYTES);
    // A partly written end of the write-ahead log is an incomplete checkpoint, and is dropped. If more is lost, a gap between the remaining
    // checkpoint and the Raft log is detected.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    options.set_atomic_flush(true);
    options.set_bytes_per_sync(SYNC_EVERY);
    options.set_wal_bytes_per_sync(SYNC_EVERY);
    options.set_max_open_files(quartet_raft_log::max_open_files());
    options.set_max_background_jobs(2);
    options.set_keep_log_file_num(INFO_LOGS);
    options.set_max_log_file_size(INFO_LOG_BYTES);
    options.set_stats_dump_period_sec(0);
    options
}

fn families(memory: MemoryShares) -> [ColumnFamilyDescriptor; 2] {
    let tables = quartet_raft_log::bounded_tables(memory.block_cache);
    let mut state = Options::default();
    state.set_block_based_table_factory(&tables);
    state.set_compression_type(DBCompressionType::Lz4);
    state.set_write_buffer_size(memory.checkpoint_memtable);
    let mut messages = Options::default();
    messages.set_compression_type(DBCompressionType::None);
    messages.set_write_buffer_size(memory.checkpoint_memtable);
    messages.set_block_based_table_factory(&tables);
    messages.set_enable_blob_files(true);
    messages.set_min_blob_size(BLOB_BYTES);
    messages.set_enable_blob_gc(true);
    [ColumnFamilyDescriptor::new(STATE, state), ColumnFamilyDescriptor::new(MESSAGES, messages)]
}

impl Database {
    /// Opens the database, or creates an empty one. The replay checks whether the Raft log allows an empty state.
    pub(crate) fn open(path: &Path, memory: MemoryShares) -> Result<Self, Error> {
        let db =
            open_past_torn_manifest(path, || DB::open_cf_descriptors(&options(), path, families(memory)))
                .map_err(|error| explain(path, "opening it", &error))?;
        let files = MessageFiles::open(path.join(BACKLOG))?;
        Ok(Self {
            db,
            path: path.to_owned(),
            files,
            garbage: Garbage::unknown(),
            compacting: Mutex::default(),
            _held: None,
        })
    }

    /// Opens a database that a running node may be writing, without changing it.
    pub(crate) fn open_read_only(path: &Path) -> Result<Self, Error> {
        let mut options = options();
        options.create_if_missing(false);
        // Open all table files at once: RocksDB may delete them later.
        options.set_max_open_files(-1);
        // Continue if the files cannot be held open, for example on a read-only medium. There, no node deletes files either.
        let held = HeldFiles::open(path)
            .inspect_err(|error| tracing::debug!(%error, "files are not held open"))
            .ok();
        let at = held.as_ref().map_or(path, HeldFiles::path);
        let db = DB::open_cf_descriptors_read_only(&options, at, families(MemoryShares::default()), false)
            .map_err(|error| explain(path, "reading it", &error))?;
        let files = MessageFiles::open_read_only(path.join(BACKLOG))?;
        Ok(Self {
            db,
            path: path.to_owned(),
            files,
            garbage: Garbage::unknown(),
            compacting: Mutex::default(),
            _held: held,
        })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the header of the stored checkpoint; `None` if the database is empty.
    pub(crate) fn head(&self) -> Result<Option<CheckpointHead>, Error> {
        let found = self.db.get_cf(self.family(RowFamily::State), HEAD_KEY);
        let found = found.map_err(|error| self.failed("reading its head", &error))?;
        found
            .map(|value| CheckpointHead::decode(value.into()).map_err(|error| self.damaged(error)))
            .transpose()
    }

    /// Writes and syncs a batch.
    pub(crate) fn write(&self, batch: CheckpointBatch<'_>) -> Result<(), Error> {
        let mut durably = WriteOptions::default();
        durably.set_sync(true);
        self.garbage.add(batch.deleted);
        self.db.write_opt(batch.batch, &durably).map_err(|error| self.failed("writing a checkpoint", &error))
    }

    /// Writes a batch to a database that is not in use yet. It is durable after [`flush`](Self::flush).
    pub(crate) fn load_batch(&self, batch: CheckpointBatch<'_>) -> Result<(), Error> {
        let mut without_log = WriteOptions::default();
        without_log.disable_wal(true);
        self.db.write_opt(batch.batch, &without_log).map_err(|error| self.failed("writing rows", &error))
    }

    /// Everything that was written is on disk when this returns.
    pub(crate) fn flush(&self) -> Result<(), Error> {
        let mut wait = FlushOptions::default();
        wait.set_wait(true);
        let families = RowFamily::ALL.map(|family| self.family(family));
        self.db.flush_cfs_opt(&families, &wait).map_err(|error| self.failed("syncing it", &error))
    }

    /// Starts a flush if the memtables hold more than `KEPT_BYTES`. An error is not returned: the next write fails for the same reason and
    /// reports it.
    pub(crate) fn free_memtables(&self) {
        let families = RowFamily::ALL.map(|family| self.family(family));
        let sizes = families.map(|family| {
            self.db.property_int_value_cf(family, rocksdb::properties::CUR_SIZE_ACTIVE_MEM_TABLE)
        });
        if sizes.into_iter().flatten().flatten().sum::<u64>() > KEPT_BYTES {
            let mut in_background = FlushOptions::default();
            in_background.set_wait(false);
            self.db.flush_cfs_opt(&families, &in_background).ok();
        }
    }

    pub(crate) fn batch(&self) -> CheckpointBatch<'_> {
        self.batch_for(0)
    }

    /// A batch with room for messages of so many bytes, and an eighth more for other rows. Growing would copy the messages again.
    pub(crate) fn batch_for(&self, bytes: u64) -> CheckpointBatch<'_> {
        let batch = WriteBatch::with_capacity_bytes(usize::try_from(bytes + bytes / 8).unwrap_or(0));
        let (key, value, rows, deleted) = Default::default();
        CheckpointBatch { database: self, batch, key, value, rows, deleted }
    }

    /// A consistent view of the database at this moment.
    pub(crate) fn snapshot(&self) -> DatabaseSnapshot<'_> {
        DatabaseSnapshot { database: self, snapshot: self.db.snapshot() }
    }

    /// Like [`snapshot`](Self::snapshot), with the message files of its checkpoint. They stay on disk until they are dropped.
    pub(crate) fn hold(&self) -> Result<(DatabaseSnapshot<'_>, Vec<Arc<MessageFile>>), Error> {
        // Take the file list and the snapshot atomically. The list then has every file that the snapshot needs: a checkpoint adds its files
        // before writing its batch, and files are removed only after a later batch.
        let (mut files, snapshot) = self.files.hold(|| self.snapshot());
        if !files.is_empty() {
            let next = snapshot.next_message()?;
            files.retain(|file| file.name.first < next);
        }
        Ok((snapshot, files))
    }

    /// The path that RocksDB has opened.
    #[cfg(test)]
    pub(crate) fn opened_at(&self) -> &Path {
        self.db.path()
    }

    /// Runs a compaction, as RocksDB does in the background: data that is no longer needed is removed.
    #[cfg(test)]
    pub(crate) fn merge(&self) {
        self.flush().unwrap();
        for family in RowFamily::ALL {
            self.db.compact_range_cf(self.family(family), None::<&[u8]>, None::<&[u8]>);
        }
    }

    /// Returns the column families with enough garbage to be worth compacting. `live` describes what the state currently holds.
    pub(crate) fn wasteful_families(&self, live: &Statistics) -> Vec<RowFamily> {
        let sizes = [
            "rocksdb.total-sst-files-size",
            "rocksdb.total-blob-file-size",
            "rocksdb.cur-size-all-mem-tables",
        ];
        let size = |family| sizes.map(|size| self.db.property_int_value_cf(self.family(family), size));
        let is_wasteful = |family: &RowFamily| {
            self.garbage.is_much(*family, size(*family).into_iter().flatten().flatten().sum(), live)
        };
        RowFamily::ALL.into_iter().filter(is_wasteful).collect()
    }

    /// Whether a RocksDB snapshot is open, for a transfer or a backup. It prevents compaction from dropping deleted rows.
    pub(crate) fn is_held(&self) -> bool {
        self.db.property_int_value("rocksdb.num-snapshots").ok().flatten().is_some_and(|count| count > 0)
    }

    /// Compacts a whole column family, including its blob files, to drop deleted data. Flushes first, which also frees the write-ahead log.
    /// Blocks the thread.
    pub(crate) fn compact(&self, family: RowFamily) -> Result<(), Error> {
        let _alone = self.compacting.lock();
        self.garbage.clear(family);
        self.flush()?;
        let family = self.family(family);
        let move_blobs = |oldest| {
            let set = self.db.set_options_cf(family, &[("blob_garbage_collection_age_cutoff", oldest)]);
            set.map_err(|error| self.failed("compacting it", &error))
        };
        move_blobs("1.0")?;
        let mut whole = CompactOptions::default();
        whole.set_exclusive_manual_compaction(false);
        whole.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        self.db.compact_range_cf_opt(family, None::<&[u8]>, None::<&[u8]>, &whole);
        // Restore RocksDB's default cutoff.
        move_blobs("0.25")
    }

    /// Cancels the running compaction and prevents later ones. Call it only when the node is stopping.
    pub(crate) fn end_compactions(&self) {
        self.db.cancel_all_background_work(false);
    }

    /// Reads the first piece (row of items) of `backlog` that ends at position `place` or later.
    pub(crate) fn piece(&self, backlog: BacklogId, place: u64) -> Result<Option<Piece>, Error> {
        let mut read = ReadOptions::default();
        read.set_iterate_upper_bound(piece_key(backlog, u64::MAX));
        let mut cursor = self.db.raw_iterator_cf_opt(self.family(RowFamily::State), read);
        cursor.seek(piece_key(backlog, place));
        cursor.status().map_err(|error| self.failed("reading a piece", &error))?;
        let piece = |(key, value)| {
            Some(Piece { last: decode_piece_key(key)?.1, value: Bytes::copy_from_slice(value) })
        };
        Ok(cursor.item().and_then(piece))
    }

    /// Whether the database has any backlog data: rows of items, or message files.
    pub(crate) fn has_backlog(&self) -> bool {
        let mut cursor = self.db.raw_iterator_cf(self.family(RowFamily::State));
        cursor.seek([PIECE]);
        cursor.valid() || cursor.status().is_err() || self.files.end() > 0
    }

    /// The approximate total size of the database's rows, in bytes.
    pub(crate) fn estimate(&self) -> u64 {
        let sizes = [
            "rocksdb.estimate-live-data-size",
            "rocksdb.live-blob-file-size",
            "rocksdb.cur-size-all-mem-tables",
        ];
        let families = RowFamily::ALL.into_iter().flat_map(|family| sizes.map(|size| (family, size)));
        families
            .filter_map(|(family, size)| {
                self.db.property_int_value_cf(self.family(family), size).ok().flatten()
            })
            .sum()
    }

    /// Reads a message that is stored as a row rather than in a backlog file; `None` if there is no such row.
    pub(crate) fn message(&self, handle: MessageHandle) -> Result<Option<Message>, Error> {
        let found = self.db.get_cf(self.family(RowFamily::Messages), handle.0.to_be_bytes());
        let found = found.map_err(|error| self.failed("reading a message", &error))?;
        found.map(|value| decode_message(value.into()).map_err(|error| self.damaged(error))).transpose()
    }

    fn family(&self, family: RowFamily) -> &ColumnFamily {
        self.db.cf_handle(family.name()).expect("both families are opened with the database")
    }

    pub(crate) fn damaged(&self, why: impl ToString) -> Error {
        damaged(&self.path, why)
    }

    fn failed(&self, doing: &str, error: &rocksdb::Error) -> Error {
        explain(&self.path, doing, error)
    }
}

pub(crate) struct CheckpointBatch<'a> {
    database: &'a Database,
    batch: WriteBatch,
    key: Vec<u8>,
    value: BytesMut,
    rows: u64,
    deleted: Deleted,
}

impl CheckpointBatch<'_> {
    pub(crate) fn head(&mut self, head: &CheckpointHead) {
        self.value.clear();
        CheckpointHead::put(head, &mut self.value);
        self.batch.put_cf(self.database.family(RowFamily::State), HEAD_KEY, &self.value);
        self.rows += 1;
    }

    pub(crate) fn change(&mut self, change: &RowChange) {
        let state = self.database.family(RowFamily::State);
        self.rows += 1;
        self.key.clear();
        match change {
            RowChange::Put(row) => {
                put_key(&row.key(), &mut self.key);
                self.value.clear();
                put_row(row, &mut self.value);
                self.batch.put_cf(state, &self.key, &self.value);
            }
            RowChange::Delete(key) => {
                put_key(key, &mut self.key);
                self.batch.delete_cf(state, &self.key);
                self.deleted.rows += 1;
            }
            RowChange::DeleteQueued(session, places) => {
                self.delete_places(places.clone(), |place| RowKey::Queued(*session, place));
            }
            RowChange::DeleteWaiting(group, places) => {
                self.delete_places(places.clone(), |place| RowKey::Waiting(*group, place));
            }
        }
    }

    /// Deletes the rows for a range of queue positions one by one: a range deletion is cheap to write, but makes later reads slow.
    fn delete_places(&mut self, places: Range<u64>, key: impl Fn(u64) -> RowKey) {
        self.rows += places.end - places.start;
        self.deleted.rows += places.end - places.start;
        for place in places {
            self.key.clear();
            put_key(&key(place), &mut self.key);
            self.batch.delete_cf(self.database.family(RowFamily::State), &self.key);
        }
    }

    pub(crate) fn message(&mut self, handle: MessageHandle, message: &Message) {
        self.value.clear();
        encode_message(message, &mut self.value);
        let messages = self.database.family(RowFamily::Messages);
        self.batch.put_cf(messages, handle.0.to_be_bytes(), &self.value);
        self.rows += 1;
    }

    pub(crate) fn delete_message(&mut self, handle: MessageHandle) {
        self.batch.delete_cf(self.database.family(RowFamily::Messages), handle.0.to_be_bytes());
        self.rows += 1;
        self.deleted.messages += 1;
    }

    /// Deletes a piece (a row of backlog items). Its size, `bytes`, counts towards the next compaction.
    pub(crate) fn delete_piece(&mut self, key: &[u8], bytes: usize) {
        self.batch.delete_cf(self.database.family(RowFamily::State), key);
        self.rows += 1;
        self.deleted.piece_bytes += bytes as u64;
    }

    /// Adds a row whose key and value are already encoded, as in a snapshot stream.
    pub(crate) fn raw(&mut self, family: RowFamily, key: &[u8], value: &[u8]) {
        self.batch.put_cf(self.database.family(family), key, value);
        self.rows += 1;
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.batch.size_in_bytes() as u64
    }

    pub(crate) fn rows(&self) -> u64 {
        self.rows
    }
}

/// A consistent view of the database: all reads belong to the same checkpoint.
pub(crate) struct DatabaseSnapshot<'a> {
    database: &'a Database,
    snapshot: Snapshot<'a>,
}

impl DatabaseSnapshot<'_> {
    pub(super) fn database(&self) -> &Database {
        self.database
    }

    /// Calls `each` with every row of a family in order, until it fails.
    pub(crate) fn rows(
        &self,
        family: RowFamily,
        each: impl FnMut(&[u8], &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.rows_between(family, (&[], None), each)
    }

    /// Like [`rows`](Self::rows), but only for keys from `from` (inclusive) to `below` (exclusive).
    pub(crate) fn rows_between(
        &self,
        family: RowFamily,
        (from, below): (&[u8], Option<&[u8]>),
        mut each: impl FnMut(&[u8], &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut read = ReadOptions::default();
        below.into_iter().for_each(|below| read.set_iterate_upper_bound(below));
        read.fill_cache(false);
        read.set_readahead_size(READ_AHEAD);
        let mut cursor: DBRawIterator<'_> =
            self.snapshot.raw_iterator_cf_opt(self.database.family(family), read);
        cursor.seek(from);
        while let Some((key, value)) = cursor.item() {
            each(key, value)?;
            cursor.next();
        }
        cursor.status().map_err(|error| self.database.failed("reading rows", &error))
    }

    /// The header of the checkpoint.
    pub(crate) fn head(&self) -> Result<Option<CheckpointHead>, Error> {
        let found = self.snapshot.get_cf(self.database.family(RowFamily::State), HEAD_KEY);
        let found = found.map_err(|error| self.database.failed("reading its head", &error))?;
        found
            .map(|value| CheckpointHead::decode(value.into()).map_err(|error| self.database.damaged(error)))
            .transpose()
    }

    /// Returns the next unused message number. All messages of the checkpoint have lower numbers.
    pub(crate) fn next_message(&self) -> Result<u64, Error> {
        let mut key = Vec::new();
        put_key(&RowKey::Header, &mut key);
        let found = self.snapshot.get_cf(self.database.family(RowFamily::State), &key);
        let found = found.map_err(|error| self.database.failed("reading its header", &error))?;
        match found
            .map(|value| decode_row(&key, value.into()))
            .transpose()
            .map_err(|error| self.database.damaged(error))?
        {
            Some(quartet_broker::Row::Header(header)) => Ok(header.next_message.0),
            Some(_) | None => Ok(0),
        }
    }

    /// Loads the state from the rows and checks it. Messages and backlog items stay on disk. `None` if there are no rows.
    pub(crate) fn load(&self, cluster_id: u128) -> Result<Option<Applier>, Error> {
        let damaged = |why: String| self.database.damaged(why);
        let (mut found, mut thaw): (Option<CheckpointHead>, Option<BrokerBuilder>) = (None, None);
        let mut next = MessageHandle(0);
        self.rows_between(RowFamily::State, STATE_KEYS, |key, value| {
            // A copy: the state must not refer to RocksDB's blocks.
            let value = Bytes::copy_from_slice(value);
            if found.is_none() {
                if key != HEAD_KEY {
                    return Err(damaged("it does not begin with a head".to_owned()));
                }
                found = Some(CheckpointHead::decode(value).map_err(|error| damaged(error.to_string()))?);
                return Ok(());
            }
            if let Some(needed) = cluster_version(key, &value).map_err(|error| damaged(error.to_string()))?
                && needed > NEWEST_CLUSTER_VERSION
            {
                return Err(Error::outdated(needed, None));
            }
            match (decode_row(key, value).map_err(|error| damaged(error.to_string()))?, &mut thaw) {
                (quartet_broker::Row::Header(header), None) => {
                    next = header.next_message;
                    thaw = Some(BrokerBuilder::new(header).map_err(|error| damaged(error.to_string()))?);
                    Ok(())
                }
                (row, Some(thaw)) => thaw.row(row).map_err(|error| damaged(error.to_string())),
                (_, None) => Err(damaged("no header follows its head".to_owned())),
            }
        })?;
        let Some(found) = found else { return Ok(None) };
        if found.cluster_id != cluster_id {
            let why = format!("it is of cluster {:032x}", found.cluster_id);
            let remedy = "check the data directory: it mixes clusters";
            return Err(Error::Checkpoint { path: self.database.path.clone(), why, remedy });
        }
        let thaw = thaw.ok_or_else(|| damaged("it has a head and no header".to_owned()))?;
        let broker = thaw.finish().map_err(|error| damaged(error.to_string()))?;
        Ok(Some(Applier::at(broker, MessageStore::on_disk(next), found.last_log_id, found.membership)))
    }

    /// Calls `each` with the rows of sessions only.
    pub(crate) fn sessions(&self, mut each: impl FnMut(quartet_broker::Row)) -> Result<(), Error> {
        self.rows_between(RowFamily::State, STATE_KEYS, |key, value| {
            if is_session(key) {
                // A copy: the caller must not refer to RocksDB's blocks.
                let row = decode_row(key, Bytes::copy_from_slice(value));
                each(row.map_err(|error| self.database.damaged(error))?);
            }
            Ok(())
        })
    }

    /// Checks that every message that the state refers to has a row, that there are no other rows, and that each row can be decoded.
    pub(crate) fn check_messages(&self, applier: &Applier) -> Result<(), Error> {
        let mut wanted = applier.broker.messages();
        self.rows(RowFamily::Messages, |key, value| {
            let handle = key.try_into().map(|key| MessageHandle(u64::from_be_bytes(key)));
            let handle = handle.map_err(|_| self.database.damaged("a message's key is not a handle"))?;
            decode_message(Bytes::copy_from_slice(value)).map_err(|error| self.database.damaged(error))?;
            if wanted.next() == Some(handle) {
                return Ok(());
            }
            let why = format!(
                "the message {} has a row and no place refers to it, or one before it has none",
                handle.0
            );
            Err(self.database.damaged(why))
        })?;
        match wanted.next() {
            None => Ok(()),
            Some(missing) => Err(self.database.damaged(format!("the message {} has no row", missing.0))),
        }
    }
}

pub(super) fn damaged(path: &Path, why: impl ToString) -> Error {
    Error::DamagedCheckpoint { path: path.to_owned(), why: format!("damaged: {}", why.to_string()) }
}

/// Translates an error of RocksDB for the operator.
fn explain(path: &Path, doing: &str, error: &rocksdb::Error) -> Error {
    match error.kind() {
        ErrorKind::Corruption | ErrorKind::NotFound | ErrorKind::InvalidArgument => damaged(path, error),
        // `ErrorKind` belongs to RocksDB and may get new variants. Their text is passed on.
        _ => Error::Checkpoint {
            path: path.to_owned(),
            why: format!("{doing}: {error}"),
            remedy: "check the disk and start this node again",
        },
    }
}
