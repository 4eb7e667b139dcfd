//! Stores the messages of backlogs (the on-disk parts of queues) in immutable files.
//!
//! ```text
//!   checkpoint ─► FilesWriter ─► <database>/backlog/<first>-<last>.<generation> ─► MessageReader ─► connections and links
//!                                  │        ▲                                 └──► blocks of a snapshot or a backup
//!                                  └ sweep ─┘  deletes, rewrites and merges files
//! ```
//!
//! A message has the same number and the same bytes on every node, but each node divides messages into files in its own way. Once no queue
//! refers to a message, none ever will again, so the files of one checkpoint stay valid for every later state.
//!
//! A file is deleted, sent or repaired as a whole. The items of queues are in RocksDB instead: they need an index, since those of one quiet
//! device are spread over many files.

pub(crate) mod block;
mod damage;
mod file;
mod files;
mod reader;
mod writer;

use std::fs::File;
use std::io;
use std::path::Path;

use crate::Error;
pub(crate) use block::BLOCK_BYTES;
pub(crate) use damage::Damage;
pub(crate) use file::MessageFile;
pub(crate) use files::MessageFiles;
pub(crate) use reader::MessageReader;
pub(crate) use writer::{FILE_BYTES, FilesWriter};

pub(crate) fn failed(path: &Path, doing: &str, error: &io::Error) -> Error {
    let why = format!("{doing}: {error}");
    Error::Checkpoint { path: path.to_owned(), why, remedy: "check the disk and start this node again" }
}

/// Makes the names in a directory durable.
pub(crate) fn sync(dir: &Path) -> Result<(), Error> {
    let synced = File::open(dir).and_then(|dir| dir.sync_all());
    synced.map_err(|error| failed(dir, "syncing it", &error))
}

/// Creates a directory, durably, unless it exists.
pub(crate) fn make_directory(dir: &Path) -> Result<(), Error> {
    match std::fs::create_dir(dir) {
        Ok(()) => dir.parent().map_or(Ok(()), sync),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(failed(dir, "making the directory", &error)),
    }
}

#[cfg(test)]
mod tests;
