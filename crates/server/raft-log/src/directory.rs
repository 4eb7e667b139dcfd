//! The data directory of the log. It is created once, locked while it is open, and checked before anything in it changes.
//!
//! ```text
//!   <dir>/lock            held (flock) while the log is open
//!   <dir>/durable.mark    how far the log was synced, see `mark`
//!   <dir>/rocksdb/        entries, vote, identity
//!   <dir>/payloads/       the payloads of large entries
//! ```
//!
//! `format` creates the database under another name and renames it as the last step, so a directory is formatted completely or not at
//! all. Opening starts with a read-only database, so a directory that is refused stays unchanged.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use rocksdb::WriteBatch;

use crate::chain::WriteChain;
use crate::codec::{decode_identity, decode_number, encode_identity, encode_number};
use crate::consistent_open::open_consistently;
use crate::database::Database;
use crate::error::Error;
use crate::identity::Identity;
use crate::keys::{FORMAT, FORMAT_WITH_PAYLOADS, Key};
use crate::log::check_slot;
use crate::mark::DurableMark;
use crate::payloads::{PAYLOADS, PayloadFiles};

const LOCK: &str = "lock";
const MARK: &str = "durable.mark";
const DATABASE: &str = "rocksdb";
const UNFINISHED: &str = "rocksdb.unfinished";
/// File systems create this directory themselves, so it is tolerated in a data directory.
const LOST_AND_FOUND: &str = "lost+found";

/// Formats `dir` as the data directory of the node `identity`: an empty log, no vote, boot 0. Creates the directory if needed. Durable
/// when this returns.
///
/// # Errors
/// [`Error::AlreadyFormatted`] if the directory was formatted before; [`Error::Foreign`] if it contains other files; [`Error::Locked`],
/// [`Error::DiskFull`], [`Error::Io`].
pub fn format(dir: &Path, identity: &Identity) -> Result<(), Error> {
    format_with_slots(dir, identity, &[])
}

/// The same, with the first values of some slots. A crash leaves either all of it, or an unformatted directory.
///
/// # Errors
/// Those of [`format()`], and [`Error::Slot`].
pub fn format_with_slots(dir: &Path, identity: &Identity, slots: &[(u8, Vec<u8>)]) -> Result<(), Error> {
    for (slot, value) in slots {
        check_slot(*slot, value.len())?;
    }
    let io = |e: io::Error| explain(dir, "formatting it", &e);
    fs::create_dir_all(dir).map_err(io)?;
    if dir.join(DATABASE).try_exists().map_err(io)? {
        let dir = dir.to_owned();
        return Err(Error::AlreadyFormatted { dir });
    }
    refuse_foreign(dir)?;
    let _held = lock(dir)?;

    let unfinished = dir.join(UNFINISHED);
    if unfinished.try_exists().map_err(io)? {
        fs::remove_dir_all(&unfinished).map_err(io)?;
    }
    let database = Database::create(&unfinished, dir)?;
    let mut batch = WriteBatch::default();
    let mut put = |key: Key, value: Vec<u8>| {
        batch.put_cf(database.family(key.family()), key.bytes(), value);
    };
    let mut value = Vec::new();
    encode_identity(identity, &mut value);
    put(Key::Identity, value);
    put(Key::Format, encode_number(u64::from(FORMAT)));
    put(Key::Boot, encode_number(0));
    put(Key::Write, encode_number(0));
    for (slot, value) in slots {
        put(Key::Slot(*slot), value.clone());
    }
    database.write(batch)?;
    drop(database);

    DurableMark::create(&dir.join(MARK)).map_err(io)?;
    fs::rename(&unfinished, dir.join(DATABASE)).map_err(io)?;
    sync_directory(dir).map_err(io)?;
    let parent = dir.parent().filter(|p| !p.as_os_str().is_empty());
    sync_directory(parent.unwrap_or(Path::new("."))).map_err(io)
}

/// A data directory that has been locked and checked. The check has changed none of its synced data.
pub(crate) struct CheckedDirectory {
    pub(crate) dir: PathBuf,
    pub(crate) lock: DirectoryLock,
    pub(crate) identity: Identity,
    pub(crate) mark: DurableMark,
    pub(crate) chain: WriteChain,
}

/// Locks and checks a directory. `open` lists the errors.
pub(crate) fn check(dir: &Path, cluster_id: Option<u128>) -> Result<CheckedDirectory, Error> {
    let io = |e: io::Error| explain(dir, "opening it", &e);
    check_formatted(dir)?;
    let lock = lock(dir)?;
    let damaged = |why: &str| Error::Damaged { dir: dir.to_owned(), why: why.to_owned() };

    let database = Database::open_locked(&dir.join(DATABASE), dir)?;
    let identity = identify(&database, dir)?;
    if let Some(expected) = cluster_id.filter(|id| *id != identity.cluster_id) {
        return Err(Error::OtherCluster { dir: dir.to_owned(), found: identity.cluster_id, expected });
    }
    let (mark, durable) = match DurableMark::open(&dir.join(MARK)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(damaged("its durable mark is missing"));
        }
        opened => opened.map_err(io)?,
    };
    let durable = durable.ok_or_else(|| damaged("neither slot of its durable mark reads"))?;
    let found = database.read(Key::Write, |value| decode_number("number", value))?;
    let found = found.ok_or_else(|| damaged("its write number is missing"))?;
    if found < durable {
        return Err(Error::LostTail { dir: dir.to_owned(), durable, found });
    }
    let chain = WriteChain::read(&database)?;
    Ok(CheckedDirectory { dir: dir.to_owned(), lock, identity, mark, chain })
}

/// A directory that is open for reading only. Its node may be running.
pub(crate) struct ReadOnlyDirectory {
    pub(crate) database: Database,
    pub(crate) identity: Identity,
    /// The number of the last synced write, read from `durable.mark` before the database was opened; `None` if that file cannot be read.
    pub(crate) durable: Option<u64>,
}

/// Opens a consistent view of a directory without locking it.
pub(crate) fn open_read_only(dir: &Path) -> Result<ReadOnlyDirectory, Error> {
    check_formatted(dir)?;
    let path = dir.join(DATABASE);
    let opened = open_consistently(&path, || {
        // Read the durable mark before the database, so that concurrent writes cannot put the mark ahead of the database.
        let durable = DurableMark::read(&dir.join(MARK)).ok().flatten();
        // Open the payload files both before and after the database: meanwhile the running node may delete or add a file that this view
        // needs.
        let mut payloads = PayloadFiles::default();
        payloads.hold_open(dir);
        let database = Database::open_read_only(&path, dir)?;
        payloads.hold_open(dir);
        *database.payloads.write() = payloads;
        Ok::<_, Error>((database, durable))
    });
    let (database, durable) = opened.ok_or_else(|| Error::Restless { dir: dir.to_owned() })??;
    let identity = identify(&database, dir)?;
    Ok(ReadOnlyDirectory { database, identity, durable })
}

fn check_formatted(dir: &Path) -> Result<(), Error> {
    if dir.join(DATABASE).try_exists().map_err(|e| explain(dir, "opening it", &e))? {
        return Ok(());
    }
    if dir.is_dir() {
        refuse_foreign(dir)?;
    }
    let dir = dir.to_owned();
    Err(Error::NotFormatted { dir })
}

/// The identity in the database, if this release supports its format.
fn identify(database: &Database, dir: &Path) -> Result<Identity, Error> {
    let no_identity = || Error::NoIdentity { dir: dir.to_owned() };
    // Check the version first: in another format, other values cannot be trusted.
    let found = database.read(Key::Format, |value| decode_number("number", value))?;
    let found = u32::try_from(found.ok_or_else(no_identity)?).unwrap_or(u32::MAX);
    if found != FORMAT && found != FORMAT_WITH_PAYLOADS {
        return Err(Error::FormatVersion { dir: dir.to_owned(), found, supported: FORMAT_WITH_PAYLOADS });
    }
    database.read(Key::Identity, decode_identity)?.ok_or_else(no_identity)
}

impl CheckedDirectory {
    /// Opens the database for writing, with this size of the memtable.
    pub(crate) fn database(&self, memtable_bytes: usize) -> Result<Database, Error> {
        Database::open(&self.dir.join(DATABASE), &self.dir, memtable_bytes)
    }
}

fn refuse_foreign(dir: &Path) -> Result<(), Error> {
    let io = |e: io::Error| explain(dir, "listing it", &e);
    let mut names = Vec::new();
    for entry in fs::read_dir(dir).map_err(io)? {
        names.push(entry.map_err(io)?.file_name());
    }
    names.sort();
    let ours = [LOCK, MARK, DATABASE, PAYLOADS, UNFINISHED, LOST_AND_FOUND];
    match names.iter().find(|name| !ours.iter().any(|our| name == our)) {
        None => Ok(()),
        Some(found) => {
            Err(Error::Foreign { dir: dir.to_owned(), found: found.to_string_lossy().into_owned() })
        }
    }
}

/// Keeps other users out of a data directory until it is dropped.
pub(crate) struct DirectoryLock(File);

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Closing the file may not free the lock: a child process that any thread starts has a copy of it between `fork` and `exec`.
        self.0.unlock().ok();
    }
}

fn lock(dir: &Path) -> Result<DirectoryLock, Error> {
    let io = |e: io::Error| explain(dir, "locking it", &e);
    let mut options = OpenOptions::new();
    options.create(true).truncate(false).write(true);
    let file = options.open(dir.join(LOCK)).map_err(io)?;
    match file.try_lock() {
        Ok(()) => Ok(DirectoryLock(file)),
        Err(TryLockError::WouldBlock) => {
            let dir = dir.to_owned();
            Err(Error::Locked { dir })
        }
        Err(TryLockError::Error(error)) => Err(io(error)),
    }
}

pub(crate) fn sync_directory(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Converts an I/O error into this crate's `Error`. `doing` names the operation that failed.
pub(crate) fn explain(dir: &Path, doing: &'static str, error: &io::Error) -> Error {
    let dir = dir.to_owned();
    if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) {
        return Error::DiskFull { dir, doing };
    }
    let why = error.to_string();
    Error::Io { dir, doing, why }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_of_the_file_does_not_keep_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let held = lock(dir.path()).unwrap();
        let _copy_of_a_child = held.0.try_clone().unwrap();
        assert!(matches!(lock(dir.path()), Err(Error::Locked { .. })));
        drop(held);
        assert!(lock(dir.path()).is_ok());
    }
}
