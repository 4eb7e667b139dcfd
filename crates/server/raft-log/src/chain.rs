//! Detects writes that were lost from the middle of the log's history, by linking each write to the previous one.
//!
//! RocksDB mistakes a truncated manifest for an older one, and replays the newest write-ahead log on top of it. The last write is then
//! present, so the check of the last durable write passes. But everything that was flushed in between is gone: entries, votes, and the boot
//! number.
//!
//! To detect lost writes, each write adds a key with its sequence number, and deletes the key of the previous write. The first write also
//! adds the key 0, which is never deleted.
//!
//! ```text
//!   no keys       no write was chained: a new log, or one of an older release
//!   0, n          whole. If the last write is later than n, an older release made the rest
//!   0, m, n       the write after m is lost, which would have deleted m
//!   n             the first write of the chain is lost
//! ```

use rocksdb::WriteBatch;

use crate::database::Database;
use crate::error::Error;
use crate::keys::{Key, META};

/// The key that marks the start of the chain and is never deleted. No write has this number.
const START: u64 = 0;

/// The number of the last write in an unbroken chain of writes. `None` if the chain is empty.
#[derive(Debug)]
pub(crate) struct WriteChain {
    last: Option<u64>,
}

impl WriteChain {
    /// Reads the chain's keys from the database, and checks that no write is missing.
    ///
    /// # Errors
    /// [`Error::LostWrites`] if the chain is broken, or the error of a failed database read.
    pub(crate) fn read(database: &Database) -> Result<Self, Error> {
        let mut numbers = Vec::new();
        database.scan(META, &Key::Chained(START).bytes(), |key| {
            let found = Key::chained(key);
            numbers.extend(found);
            found.is_some()
        })?;
        match numbers[..] {
            [] => Ok(Self { last: None }),
            [START, last] => Ok(Self { last: Some(last) }),
            _ => Err(Error::LostWrites { dir: database.dir().to_owned() }),
        }
    }

    /// Adds the key of write `number` to `batch`, and deletes the key of the previous write.
    pub(crate) fn extend(&mut self, database: &Database, batch: &mut WriteBatch, number: u64) {
        let meta = database.family(META);
        match self.last.replace(number) {
            Some(before) => batch.delete_cf(meta, Key::Chained(before).bytes()),
            None => batch.put_cf(meta, Key::Chained(START).bytes(), []),
        }
        batch.put_cf(meta, Key::Chained(number).bytes(), []);
    }
}
