//! The payloads of large entries, in files beside RocksDB.
//!
//! RocksDB copies a value three times and writes it two or three times. So a large payload is appended to a file, and its entry in RocksDB
//! has only its [place](PayloadPlace). That costs a second sync, so what counts as large depends on the load (`write_load.rs`).
//!
//! ```text
//!   append to the file ─► sync it ─► RocksDB: the entry, and the file's key ─► callbacks
//!   RocksDB: purge, and delete the file's key ─► the last reader ends ─► the file is reused or deleted
//! ```
//!
//! Each start of the node begins a new payload file. A file without a key in RocksDB is left over from a crash, and is deleted at startup.

mod spares;
mod writer;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use crate::codec::PayloadPlace;
pub(crate) use writer::PayloadWriter;

/// The directory of payload files, inside the log's directory. The name of a file is its number.
pub(crate) const PAYLOADS: &str = "payloads";

/// A snapshot of the set of payload files. The files stay readable for as long as the snapshot exists.
#[derive(Clone, Debug, Default)]
pub(crate) struct PayloadFiles(Arc<BTreeMap<u64, Arc<PayloadFile>>>);

#[derive(Debug)]
struct PayloadFile {
    path: PathBuf,
    /// `Some` in a process that only reads the log. It keeps the file open and locked, because the running node may delete or reuse the
    /// file.
    open: Option<File>,
    is_purged: AtomicBool,
}

impl Drop for PayloadFile {
    fn drop(&mut self) {
        if *self.is_purged.get_mut()
            && let Err(error) = fs::remove_file(&self.path)
        {
            tracing::warn!(
                "{} is not needed any more, and stays until the next start: {error}",
                self.path.display()
            );
        }
    }
}

impl PayloadFiles {
    /// Opens the payload files of a log that another process may be writing, and adds them to this set. Skips files that are deleted
    /// meanwhile.
    pub(crate) fn hold_open(&mut self, dir: &Path) {
        for (number, path) in list(dir).unwrap_or_default() {
            if !self.0.contains_key(&number)
                && let Ok(file) = File::open(&path)
            {
                // A failure to lock is harmless: on a file system without locks, the node reuses no file.
                file.lock_shared().ok();
                if path.exists() {
                    self.add(number, path, Some(file));
                }
            }
        }
    }

    fn add(&mut self, number: u64, path: PathBuf, open: Option<File>) {
        Arc::make_mut(&mut self.0)
            .insert(number, Arc::new(PayloadFile { path, open, is_purged: AtomicBool::new(false) }));
    }

    /// Removes a file from this set. The file is deleted from disk when its last reference is dropped.
    fn purge(&mut self, number: u64) -> Option<Arc<PayloadFile>> {
        Arc::make_mut(&mut self.0)
            .remove(&number)
            .inspect(|file| file.is_purged.store(true, Ordering::Relaxed))
    }

    /// Reads a payload, or says why it is damaged.
    pub(crate) fn read(&self, place: PayloadPlace) -> Result<Bytes, String> {
        let failed = |why: &dyn std::fmt::Display| {
            format!("{PAYLOADS}/{} at byte {}: {why}", place.file, place.offset)
        };
        let file = self.0.get(&place.file).ok_or_else(|| failed(&"the file is missing"))?;
        let mut payload = vec![0; place.length as usize];
        let read = match &file.open {
            Some(open) => open.read_exact_at(&mut payload, place.offset),
            None => File::open(&file.path).and_then(|open| open.read_exact_at(&mut payload, place.offset)),
        };
        read.map_err(|error| failed(&error))?;
        if crc32fast::hash(&payload) != place.checksum {
            return Err(failed(&"checksum mismatch"));
        }
        Ok(payload.into())
    }
}

/// Lists the paths of the payload files in the log's directory `dir`, keyed by file number.
fn list(dir: &Path) -> io::Result<BTreeMap<u64, PathBuf>> {
    let mut found = BTreeMap::new();
    let entries = match fs::read_dir(dir.join(PAYLOADS)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        found.extend(
            entry
                .file_name()
                .to_str()
                .and_then(|name| name.parse().ok())
                .map(|number| (number, entry.path())),
        );
    }
    Ok(found)
}
