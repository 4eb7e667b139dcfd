//! Appends payloads to the newest file, and knows which files the log still needs.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};

use rocksdb::WriteBatch;

use super::spares::Spares;
use super::{PAYLOADS, list};
use crate::codec::{PayloadPlace, decode_number, encode_number};
use crate::database::Database;
use crate::directory::{explain, sync_directory};
use crate::error::Error;
use crate::keys::{FORMAT_WITH_PAYLOADS, Key, META};

/// A payload file is closed after the write that brings it to this size. Files are released whole, so up to this many bytes of purged
/// entries stay on disk.
const FILE_BYTES: u64 = 16 << 20;

/// Creates, appends to and releases payload files. Owned by the log's writer thread.
#[derive(Debug)]
pub(crate) struct PayloadWriter {
    /// Maps each file's number to one past the highest entry index in that file.
    ends: BTreeMap<u64, u64>,
    /// The number of the newest file.
    number: u64,
    /// The files up to this number are not reused, because their content is to be erased.
    sealed: u64,
    newest: Option<NewestFile>,
    spares: Spares,
}

#[derive(Debug)]
struct NewestFile {
    file: File,
    length: u64,
    is_synced: bool,
}

impl PayloadWriter {
    /// Registers the payload files that `database` refers to, and deletes all other payload files. The database must be open for writing.
    ///
    /// # Errors
    /// [`Error::Damaged`] if a payload file is missing, or an I/O error.
    pub(crate) fn open(database: &Database) -> Result<Self, Error> {
        let io = |error| explain(database.dir(), "opening the files of payloads", &error);
        let (mut numbers, mut ends) = (Vec::new(), BTreeMap::new());
        database.scan(META, &Key::PayloadFile(0).bytes(), |key| {
            Key::payload_file(key).map(|number| numbers.push(number)).is_some()
        })?;
        let mut found = list(database.dir()).map_err(io)?;
        for number in numbers {
            let path = found
                .remove(&number)
                .ok_or_else(|| database.damaged(format!("{PAYLOADS}/{number} is missing")))?;
            database.payloads.write().add(number, path, None);
            let end = database.read(Key::PayloadFile(number), |value| decode_number("number", value))?;
            ends.extend(end.map(|end| (number, end)));
        }
        found.into_values().try_for_each(fs::remove_file).map_err(io)?;
        Ok(Self {
            number: ends.last_key_value().map_or(0, |(number, _)| *number),
            ends,
            sealed: 0,
            newest: None,
            spares: Spares::default(),
        })
    }

    /// Appends the payload of the entry `index`. Call [`sync`](Self::sync) before `batch` is written.
    pub(crate) fn append(
        &mut self,
        database: &Database,
        batch: &mut WriteBatch,
        index: u64,
        payload: &[u8],
    ) -> io::Result<PayloadPlace> {
        let length = u32::try_from(payload.len()).map_err(io::Error::other)?;
        let newest = match self.newest.take() {
            Some(newest) => newest,
            None => self.create(database, batch)?,
        };
        let newest = self.newest.insert(newest);
        let place = PayloadPlace {
            file: self.number,
            offset: newest.length,
            length,
            checksum: crc32fast::hash(payload),
        };
        newest.file.write_all(payload)?;
        (newest.length, newest.is_synced) = (newest.length + u64::from(length), false);
        let end = self.ends.entry(self.number).or_default();
        // Keep the maximum, because lower indexes are appended again after a truncation.
        *end = index.saturating_add(1).max(*end);
        batch.put_cf(database.family(META), Key::PayloadFile(self.number).bytes(), encode_number(*end));
        Ok(place)
    }

    fn create(&mut self, database: &Database, batch: &mut WriteBatch) -> io::Result<NewestFile> {
        let dir = database.dir().join(PAYLOADS);
        if self.number == 0 {
            fs::create_dir_all(&dir)?;
            sync_directory(database.dir())?;
        }
        self.number += 1;
        let path = dir.join(self.number.to_string());
        let file = self.spares.reuse_as(&path).map_or_else(|| File::create_new(&path), Ok)?;
        sync_directory(&dir)?;
        database.payloads.write().add(self.number, path, None);
        batch.put_cf(database.family(META), Key::Format.bytes(), encode_number(FORMAT_WITH_PAYLOADS.into()));
        Ok(NewestFile { file, length: 0, is_synced: true })
    }

    /// Syncs the appended payloads to disk, and closes the file if it is full.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        if let Some(newest) = self.newest.as_mut().filter(|newest| !newest.is_synced) {
            newest.file.sync_data()?;
            newest.is_synced = true;
            self.newest.take_if(|newest| newest.length >= FILE_BYTES);
        }
        Ok(())
    }

    /// Deletes, in `batch`, the keys of the files whose entries are all below index `first`. Returns the file numbers: pass them to
    /// [`release`](Self::release) once the batch is on disk.
    pub(crate) fn forget_below(
        &mut self,
        database: &Database,
        batch: &mut WriteBatch,
        first: u64,
    ) -> Vec<u64> {
        let purged =
            Vec::from_iter(self.ends.extract_if(.., |_, end| *end <= first).map(|(number, _)| number));
        purged
            .iter()
            .for_each(|number| batch.delete_cf(database.family(META), Key::PayloadFile(*number).bytes()));
        self.newest.take_if(|_| purged.contains(&self.number));
        purged
    }

    /// Lets files be reused or deleted, as soon as nobody reads them.
    pub(crate) fn release(&mut self, database: &Database, numbers: &[u64]) {
        for number in numbers {
            // A separate statement, so that the lock is released before a file is deleted from disk.
            let purged = database.payloads.write().purge(*number);
            if let Some(file) = purged.filter(|_| *number > self.sealed) {
                self.spares.offer(file);
            }
        }
    }

    /// Closes all files, so that each is deleted once its entries are purged. Returns the highest index in them, or 0.
    pub(crate) fn seal(&mut self) -> io::Result<u64> {
        self.sync()?;
        self.newest = None;
        self.sealed = self.number;
        self.delete_spares();
        Ok(self.ends.values().max().map_or(0, |end| end.saturating_sub(1)))
    }

    /// Deletes the files that await reuse, to free their disk space.
    pub(crate) fn delete_spares(&mut self) {
        self.spares = Spares::default();
    }
}
