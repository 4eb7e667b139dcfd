//! The chain of writes, which shows whether writes in the middle of the log are missing.
//!
//! RocksDB takes a manifest that is cut short for an older one, and replays the newest write-ahead log on top of it. The last write is
//! then there, so the durable mark is content. But everything that was flushed in between is gone: entries, votes, the boot.
//!
//! So each write adds a key with its number, and deletes that of the write before. The first also adds the key 0, which stays.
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

/// The key that stays. No write has this number.
const START: u64 = 0;

/// The end of a whole chain.
#[derive(Debug)]
pub(crate) struct WriteChain {
    last: Option<u64>,
}

impl WriteChain {
    /// Reads the chain of a database.
    ///
    /// # Errors
    /// [`Error::LostWrites`], and those of a read.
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

    /// Makes the batch of write `number` the end of the chain.
    pub(crate) fn extend(&mut self, database: &Database, batch: &mut WriteBatch, number: u64) {
        let meta = database.family(META);
        match self.last.replace(number) {
            Some(before) => batch.delete_cf(meta, Key::Chained(before).bytes()),
            None => batch.put_cf(meta, Key::Chained(START).bytes(), []),
        }
        batch.put_cf(meta, Key::Chained(number).bytes(), []);
    }
}
