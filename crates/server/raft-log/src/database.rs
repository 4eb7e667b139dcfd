//! The RocksDB database of the log: its options, its reads, and the translation of its errors.
//!
//! An entry goes to the write-ahead log, and a second time to a table file if it is still there when its memtable is flushed. So a
//! memtable is flushed right after a purge. With one that is twice as large as the log, 1.4 bytes reach the disk for each byte of
//! entries. With the default, which saves memory, it is 2 to 3. No commit waits for the second write.
use std::path::{Path, PathBuf};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, BottommostLevelCompaction, Cache, ColumnFamily,
    ColumnFamilyDescriptor, CompactOptions, DB, DBCompressionType, DBRecoveryMode, ErrorKind, FlushOptions,
    IteratorMode, Options, ReadOptions, WriteBatch, WriteOptions,
    properties::{self, PropName},
};

use crate::error::Error;
use crate::keys::{Key, LOG, META};
use crate::payloads::PayloadFiles;
use crate::type_config::{Entry, EntryPayload};
use crate::{Batch, codec, max_open_files, open_past_torn_manifest};

/// The number of memtables that each column family may have before writes must wait: one being flushed and one being filled. Every flush
/// includes both families, so `meta` needs as many as `log`.
const WRITE_BUFFERS: i32 = 2;
/// The number of old write-ahead log files that RocksDB keeps for reuse. Syncing a file that does not grow needs no update of the file
/// system's journal, which saves a third of the sync time. One file is enough, since each flush releases one. RocksDB's own crash test does
/// not cover this option, but `tests/raft-log/recycled.rs` does.
const RECYCLED_WALS: usize = 1;
/// Memtable size for a database that is hardly written.
const FEW_BYTES: usize = 1 << 20;
/// The size of the block cache. It needs to hold little more than indexes, because entries on disk are read only once.
const CACHE_BYTES: usize = 2 << 20;
/// The number of level-0 files that triggers a compaction. Compaction removes purged entries, and by the time this many files exist, most
/// of their entries are purged.
const LEVEL0_FILES: i32 = 8;
/// From this number of level-0 files on, compaction is lagging, and `flush_from` starts no flush. RocksDB slows down writes from 20 files
/// on.
const MOST_LEVEL0_FILES: u64 = 14;
/// The number of RocksDB's own diagnostic log files, each of at most [`INFO_LOG_BYTES`].
const INFO_LOGS: usize = 4;
const INFO_LOG_BYTES: usize = 4 << 20;

pub(crate) struct Database {
    db: DB,
    dir: PathBuf,
    /// The files outside RocksDB that hold the payloads of large entries.
    pub(crate) payloads: RwLock<PayloadFiles>,
    /// The memtable size in bytes; see [`Config`](crate::Config::memtable_bytes).
    memtable_bytes: usize,
    /// Held by any thread but the writer while it may flush (`erasure.rs`).
    pub(crate) flushing: Mutex<()>,
    /// Kept so that tests can read RocksDB's statistics.
    #[cfg(test)]
    options: Options,
}

fn options() -> Options {
    // Turn off preallocation, so that an idle node does not use the disk space of a whole memtable. Syncs are no slower without it.
    let options = Options::default().get_options_from_string("allow_fallocate=false");
    let mut options = options.expect("RocksDB knows its own option");
    options.set_recycle_log_file_num(RECYCLED_WALS);
    // `meta` changes with every write but never fills a memtable. If it were flushed alone, its few values would keep all write-ahead
    // log files in use, and none could be recycled.
    options.set_atomic_flush(true);
    // Recovery drops a partly written end of the write-ahead log. If that loses synced writes, the durable mark (see `mark.rs`) detects it.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    options.set_max_open_files(max_open_files());
    options.set_max_background_jobs(2);
    options.set_keep_log_file_num(INFO_LOGS);
    options.set_max_log_file_size(INFO_LOG_BYTES);
    options.set_stats_dump_period_sec(0);
    #[cfg(test)]
    options.enable_statistics();
    options
}

/// Options for table files whose blocks and indexes share one cache of `bytes`. By default RocksDB keeps the index of every open file
/// in memory, which grows with the data.
#[must_use]
pub fn bounded_tables(bytes: usize) -> BlockBasedOptions {
    let mut tables = BlockBasedOptions::default();
    tables.set_block_cache(&Cache::new_lru_cache(bytes));
    tables.set_cache_index_and_filter_blocks(true);
    // Partition the index, so that one read does not load the whole index of a file.
    tables.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    tables
}

fn families(memtable_bytes: usize) -> [ColumnFamilyDescriptor; 2] {
    let tables = bounded_tables(CACHE_BYTES);
    let mut log = Options::default();
    log.set_block_based_table_factory(&tables);
    // No compression: payloads are small or already compressed, and old entries are rarely read.
    log.set_compression_type(DBCompressionType::None);
    log.set_write_buffer_size(memtable_bytes);
    log.set_max_write_buffer_number(WRITE_BUFFERS);
    log.set_level_zero_file_num_compaction_trigger(LEVEL0_FILES);
    let mut meta = Options::default();
    meta.set_block_based_table_factory(&tables);
    meta.set_max_write_buffer_number(WRITE_BUFFERS);
    [ColumnFamilyDescriptor::new(LOG, log), ColumnFamilyDescriptor::new(META, meta)]
}

/// Opens the database read-only. All its files are opened at once, so that they can still be read after another process has deleted them.
fn open_for_reading(path: &Path) -> Result<DB, rocksdb::Error> {
    let mut options = options();
    options.set_max_open_files(-1);
    DB::open_cf_descriptors_read_only(&options, path, families(FEW_BYTES), false)
}

impl Database {
    /// Creates a new database. `dir` is the data directory for error messages.
    pub(crate) fn create(path: &Path, dir: &Path) -> Result<Self, Error> {
        let mut options = options();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_error_if_exists(true);
        let db = DB::open_cf_descriptors(&options, path, families(FEW_BYTES))
            .map_err(|e| explain(dir, "creating the database", &e))?;
        Ok(Self::new(db, dir, FEW_BYTES, options))
    }

    /// Opens an existing database. RocksDB first writes the contents of its write-ahead log to synced files, so everything that can be
    /// read afterwards is durable.
    pub(crate) fn open(path: &Path, dir: &Path, memtable_bytes: usize) -> Result<Self, Error> {
        Self::open_with(options(), path, dir, memtable_bytes)
    }

    fn open_with(options: Options, path: &Path, dir: &Path, memtable_bytes: usize) -> Result<Self, Error> {
        let db = DB::open_cf_descriptors(&options, path, families(memtable_bytes))
            .map_err(|e| explain(dir, "opening the database", &e))?;
        Ok(Self::new(db, dir, memtable_bytes, options))
    }

    /// Opens an existing database without changing it. Another process may use it.
    pub(crate) fn open_read_only(path: &Path, dir: &Path) -> Result<Self, Error> {
        Self::read_from(open_for_reading(path), dir)
    }

    /// Opens an existing database for reading. The caller must hold the directory's lock, because a partly written end of the MANIFEST may
    /// be cut off.
    pub(crate) fn open_locked(path: &Path, dir: &Path) -> Result<Self, Error> {
        Self::read_from(open_past_torn_manifest(path, || open_for_reading(path)), dir)
    }

    fn read_from(opened: Result<DB, rocksdb::Error>, dir: &Path) -> Result<Self, Error> {
        Ok(Self::new(
            opened.map_err(|e| explain(dir, "reading the database", &e))?,
            dir,
            FEW_BYTES,
            options(),
        ))
    }

    #[cfg_attr(not(test), expect(unused_variables, reason = "kept for tests only"))]
    fn new(db: DB, dir: &Path, memtable_bytes: usize, options: Options) -> Self {
        Self {
            db,
            dir: dir.to_owned(),
            payloads: RwLock::default(),
            memtable_bytes,
            flushing: Mutex::default(),
            #[cfg(test)]
            options,
        }
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn family(&self, name: &str) -> &ColumnFamily {
        self.db.cf_handle(name).expect("both families are opened with the database")
    }

    /// Reads the raw bytes stored under `key`.
    pub(crate) fn get(&self, key: Key) -> Result<Option<Vec<u8>>, Error> {
        self.db
            .get_cf(self.family(key.family()), key.bytes())
            .map_err(|e| explain(&self.dir, "reading a value", &e))
    }

    /// Reads and decodes the value of `key`. A decoding failure is reported as `Error::Damaged`.
    pub(crate) fn read<T>(
        &self,
        key: Key,
        decode: impl FnOnce(&[u8]) -> Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        let value = self.get(key)?;
        let decoded = value.map(|value| decode(&value)).transpose();
        decoded.map_err(|error| self.damaged(error.to_string()))
    }

    /// Writes and syncs a batch. It is on disk when this returns `Ok`.
    pub(crate) fn write(&self, batch: WriteBatch) -> Result<(), Error> {
        let mut durably = WriteOptions::default();
        durably.set_sync(true);
        self.db.write_opt(batch, &durably).map_err(|e| explain(&self.dir, "writing the log", &e))
    }

    /// Called after a purge, when most entries in the memtable are no longer needed. Starts a flush if the memtable is two thirds full,
    /// and returns at once.
    pub(crate) fn flush_behind_purge(&self) {
        self.flush_from(self.memtable_bytes / 3 * 2);
    }

    /// Starts a flush if the memtable holds at least `least` bytes, and returns at once.
    pub(crate) fn flush_from(&self, least: usize) {
        let log = self.family(LOG);
        let number = |property: &PropName| {
            let said = self.db.property_value_cf(log, property).ok().flatten();
            said.and_then(|number| number.parse::<u64>().ok())
        };
        let is_due = number(properties::CUR_SIZE_ACTIVE_MEM_TABLE).is_some_and(|bytes| bytes >= least as u64);
        // Flush only if no flush is running and compaction keeps up. Otherwise RocksDB would wait for them, and delay every commit.
        let is_free = number(properties::NUM_IMMUTABLE_MEM_TABLE) == Some(0)
            && number(&properties::num_files_at_level(0)).is_some_and(|files| files < MOST_LEVEL0_FILES);
        if is_due && is_free {
            self.flush(false);
        }
    }

    /// Compacts the purged entries below index `first` out of the table files, if they take at least `least` bytes there. Blocks the
    /// thread.
    pub(crate) fn compact_below(&self, first: u64, least: u64) {
        let (log, [from, to]) = (self.family(LOG), [0, first].map(|index| Key::Entry(index).bytes()));
        if self
            .db
            .get_approximate_sizes_cf(log, &[rocksdb::Range::new(from.as_ref(), to.as_ref())])
            .iter()
            .sum::<u64>()
            >= least
        {
            // An erasure that runs now compacts them too.
            let Some(_alone) = self.flushing.try_lock() else { return };
            // Flush first, because the last purge may still be in the memtable.
            self.flush(true);
            self.db.compact_range_cf(log, Some(from), Some(to));
        }
    }

    /// Rewrites each table file that may have a purged entry below index `first`. The purge must have been flushed. Blocks the thread.
    pub(crate) fn compact_thoroughly_below(&self, first: u64) {
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        let [from, to] = [0, first].map(|index| Key::Entry(index).bytes());
        self.db.compact_range_cf_opt(self.family(LOG), Some(from), Some(to), &options);
    }

    /// The number of the oldest write-ahead file that a restart would read; 0 if RocksDB does not say.
    pub(crate) fn first_needed_write_ahead_file(&self) -> u64 {
        self.db.property_int_value(properties::MIN_LOG_NUMBER_TO_KEEP).ok().flatten().unwrap_or(0)
    }

    /// RocksDB's own directory.
    pub(crate) fn path(&self) -> &Path {
        self.db.path()
    }

    /// Flushes all memtables. An error is not returned: the next write fails for the same reason and reports it.
    pub(crate) fn flush(&self, wait: bool) {
        let mut options = FlushOptions::default();
        options.set_wait(wait);
        let families = [self.family(LOG), self.family(META)];
        if let Err(error) = self.db.flush_cfs_opt(&families, &options) {
            tracing::debug!(%error, "memtables of the raft log are not flushed");
        }
    }

    /// Calls `take` with the keys of a family, starting at `from`, until it returns false.
    pub(crate) fn scan(
        &self,
        family: &str,
        from: &[u8],
        mut take: impl FnMut(&[u8]) -> bool,
    ) -> Result<(), Error> {
        let from = IteratorMode::From(from, rocksdb::Direction::Forward);
        for item in self.db.iterator_cf(self.family(family), from) {
            let (key, _) = item.map_err(|e| explain(&self.dir, "scanning", &e))?;
            if !take(&key) {
                break;
            }
        }
        Ok(())
    }

    /// Iterates over the entries in `start..end`. They are read lazily, but from the state of the database at the time of this call.
    pub(crate) fn entries(&self, start: u64, end: u64) -> Entries<'_> {
        let mut read = ReadOptions::default();
        read.set_iterate_upper_bound(Key::Entry(end).bytes());
        // Bypass the block cache: entries on disk are old and are read only once.
        read.fill_cache(false);
        let mut cursor = self.db.raw_iterator_cf_opt(self.family(LOG), read);
        cursor.seek(Key::Entry(start).bytes());
        Entries { database: self, payloads: self.payloads.read().clone(), cursor, next: start, end }
    }

    /// Iterates backwards from entry `last`, yielding each entry's index and stored size in bytes. Stops at the first unreadable entry.
    pub(crate) fn sizes_back_from(&self, last: u64) -> impl Iterator<Item = (u64, u64)> {
        let mut read = ReadOptions::default();
        read.fill_cache(false);
        let mut cursor = self.cursor(LOG, read);
        cursor.seek_for_prev(Key::Entry(last).bytes());
        std::iter::from_fn(move || {
            let (key, value) = cursor.item()?;
            let in_file = codec::decode_entry_in_file(value).ok()?.map_or(0, |(_, place)| place.length);
            let found = (Key::entry_index(key)?, (key.len() + value.len()) as u64 + u64::from(in_file));
            cursor.prev();
            Some(found)
        })
    }

    /// The last entry, if it has an index of at least `from`.
    pub(crate) fn last_entry(&self, from: u64) -> Result<Option<Entry>, Error> {
        let mut read = ReadOptions::default();
        read.set_iterate_lower_bound(Key::Entry(from).bytes());
        let mut cursor = self.db.raw_iterator_cf_opt(self.family(LOG), read);
        cursor.seek_to_last();
        cursor.status().map_err(|e| explain(&self.dir, "looking for the last entry", &e))?;
        let last = cursor.item().map(|(key, value)| self.entry(key, value));
        last.transpose()
    }

    /// The index of the last entry, if it is at least `from`.
    pub(crate) fn last_index(&self, from: u64) -> Result<Option<u64>, Error> {
        let mut read = ReadOptions::default();
        read.set_iterate_lower_bound(Key::Entry(from).bytes());
        let mut cursor = self.cursor(LOG, read);
        cursor.seek_to_last();
        cursor.status().map_err(|e| explain(&self.dir, "looking for the last entry", &e))?;
        Ok(cursor.key().and_then(Key::entry_index))
    }

    /// Creates a raw iterator over a column family. The caller must seek before reading.
    pub(crate) fn cursor(&self, family: &str, read: ReadOptions) -> rocksdb::DBRawIterator<'_> {
        self.db.raw_iterator_cf_opt(self.family(family), read)
    }

    /// The index of the first entry at or after `from`.
    pub(crate) fn first_index(&self, from: u64) -> Result<Option<u64>, Error> {
        let mut cursor = self.db.raw_iterator_cf(self.family(LOG));
        cursor.seek(Key::Entry(from).bytes());
        cursor.status().map_err(|e| explain(&self.dir, "looking for the first entry", &e))?;
        let key = cursor.key();
        key.map(|key| Key::entry_index(key).ok_or_else(|| self.damaged("a log key of wrong length")))
            .transpose()
    }

    /// Decodes the entry in a row of the log.
    pub(crate) fn entry(&self, key: &[u8], value: &[u8]) -> Result<Entry, Error> {
        self.entry_with(&self.payloads.read(), key, value)
    }

    fn entry_with(&self, payloads: &PayloadFiles, key: &[u8], value: &[u8]) -> Result<Entry, Error> {
        let index = Key::entry_index(key).ok_or_else(|| self.damaged("a log key of wrong length"))?;
        let malformed = |error: Error| self.damaged_entry(index, error.to_string());
        let entry = match codec::decode_entry_in_file(value).map_err(malformed)? {
            Some((log_id, place)) => {
                let batch = payloads.read(place).map_err(|why| self.damaged_entry(index, why))?;
                Entry { log_id, payload: EntryPayload::Normal(Batch(batch)) }
            }
            None => codec::decode_entry(&Bytes::copy_from_slice(value)).map_err(malformed)?,
        };
        if entry.log_id.index == index {
            Ok(entry)
        } else {
            let other = entry.log_id.index;
            Err(self.damaged_entry(index, format!("it holds entry {other}")))
        }
    }

    pub(crate) fn damaged(&self, why: impl Into<String>) -> Error {
        Error::Damaged { dir: self.dir.clone(), why: why.into() }
    }

    fn damaged_entry(&self, index: u64, why: impl Into<String>) -> Error {
        Error::DamagedEntry { dir: self.dir.clone(), index, why: why.into() }
    }
}

/// Reads entries in order. A missing entry is an error.
pub(crate) struct Entries<'a> {
    database: &'a Database,
    payloads: PayloadFiles,
    cursor: rocksdb::DBRawIterator<'a>,
    next: u64,
    end: u64,
}

impl Iterator for Entries<'_> {
    type Item = Result<Entry, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.next >= self.end {
            return None;
        }
        let item = self.cursor.item();
        let entry = item.map(|(key, value)| self.database.entry_with(&self.payloads, key, value));
        let entry = match (entry, self.cursor.status()) {
            (_, Err(error)) => {
                let why = error.into_string();
                Err(self.database.damaged_entry(self.next, why))
            }
            (Some(Ok(entry)), Ok(())) if entry.log_id.index == self.next => Ok(entry),
            (Some(Ok(_)) | None, Ok(())) => Err(self.database.damaged_entry(self.next, "it is missing")),
            (Some(Err(error)), Ok(())) => Err(error),
        };
        self.next = if entry.is_ok() { self.next.saturating_add(1) } else { self.end };
        self.cursor.next();
        Some(entry)
    }
}

/// Translates an error of RocksDB for the operator.
fn explain(dir: &Path, doing: &'static str, error: &rocksdb::Error) -> Error {
    let dir = dir.to_owned();
    let why = error.to_string();
    // Match on the text, because RocksDB's C interface exposes only the operating system's message.
    if why.contains("No space left on device") || why.contains("Disk quota exceeded") {
        return Error::DiskFull { dir, doing };
    }
    // One of RocksDB's own tools has the database open. They do not respect this crate's lock.
    if why.contains("LOCK: Resource temporarily unavailable") {
        return Error::Locked { dir };
    }
    // The missing file is the manifest that CURRENT names, or a file that the manifest names.
    if why.contains("No such file or directory") {
        return Error::Damaged { dir, why };
    }
    match error.kind() {
        ErrorKind::Corruption | ErrorKind::NotFound | ErrorKind::InvalidArgument => {
            Error::Damaged { dir, why }
        }
        // `ErrorKind` belongs to RocksDB and may get new variants. Their text is passed on.
        _ => Error::Io { dir, doing, why },
    }
}

#[cfg(test)]
mod tests;
