//! Removes purged entries from every file of the log. A purge alone leaves them in three places:
//!
//! | where | until | so an erasure |
//! | --- | --- | --- |
//! | payload files | the file's last entry is purged, and it is overwritten | closes the newest file first, and has none of them reused |
//! | table files | RocksDB compacts them | compacts them |
//! | write-ahead files | they are overwritten to their end | empties each while it waits to be reused |

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use quartet_host::thread::block_on;

use crate::database::Database;
use crate::directory::explain;
use crate::error::Error;
use crate::log::RaftLog;
use crate::queue::LogWrite;

/// Two files take turns, so two flushes free both. A flush of the writer's own can come between, and then it takes more.
const MOST_FLUSHES: usize = 16;

/// The inodes of the write-ahead files that may still have purged entries. RocksDB renames a file when it reuses it.
pub(crate) type UnerasedFiles = Arc<Mutex<BTreeSet<u64>>>;

impl RaftLog {
    /// Begins an erasure. Returns the index up to which the log must be purged before [`erase_purged`](Self::erase_purged).
    ///
    /// # Errors
    /// The error with which the log has failed.
    pub async fn seal(&self) -> Result<u64, Error> {
        let last = Arc::new(AtomicU64::new(0));
        self.write_and_wait(LogWrite::Seal(Arc::clone(&last)), 0).await?;
        Ok(last.load(Ordering::Acquire))
    }

    /// Erases the purged entries below the index `first`. Returns false if it has to be called again. Blocks the thread.
    ///
    /// # Errors
    /// [`Error::Io`] if the directory cannot be read, or the error with which the log has failed.
    pub fn erase_purged(&self, first: u64) -> Result<bool, Error> {
        let database = self.database();
        let _alone = database.flushing.lock();
        let inodes = || {
            let files = write_ahead_files(database.path());
            let files =
                files.map_err(|error| explain(database.dir(), "listing the write-ahead files", &error))?;
            Ok::<_, Error>(BTreeSet::from_iter(files.iter().map(|file| file.inode)))
        };
        let unerased = Arc::new(Mutex::new(inodes()?));
        // The first write also waits until the purge is on disk.
        for _ in 0..MOST_FLUSHES {
            block_on(self.write_and_wait(LogWrite::EmptyUnusedFiles(Arc::clone(&unerased)), 0))?;
            let present = inodes()?;
            unerased.lock().retain(|inode| present.contains(inode));
            if unerased.lock().is_empty() {
                database.compact_thoroughly_below(first);
                return Ok(true);
            }
            database.flush(true);
        }
        Ok(false)
    }
}

struct WriteAheadFile {
    number: u64,
    inode: u64,
    path: PathBuf,
}

fn write_ahead_files(dir: &Path) -> io::Result<Vec<WriteAheadFile>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let Some(number) =
            entry.file_name().to_str().and_then(|name| name.strip_suffix(".log")?.parse().ok())
        else {
            continue;
        };
        match entry.metadata() {
            Ok(about) => files.push(WriteAheadFile { number, inode: about.ino(), path: entry.path() }),
            // RocksDB has deleted it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(files)
}

/// Empties the write-ahead files that wait to be reused.
///
/// To empty one that is in use again would lose entries. Only a write or a flush puts one into use. So the writer calls this, while
/// `erase_purged` keeps other threads from flushing.
pub(crate) fn empty_unused_files(database: &Database, unerased: &UnerasedFiles) {
    let first_needed = database.first_needed_write_ahead_file();
    for file in write_ahead_files(database.path()).unwrap_or_default() {
        // After an error the file stays unerased, and the log goes on.
        if file.number < first_needed && File::options().write(true).truncate(true).open(&file.path).is_ok() {
            unerased.lock().remove(&file.inode);
        }
    }
}
