//! Makes files that do not exist yet. A file has its mode from the start, and no link that somebody has put in its place is followed.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// The mode of secrets and messages, which only their owner may read.
pub(crate) const PRIVATE: u32 = 0o600;

/// Opens a new file for writing.
pub(crate) fn create(path: &Path, mode: u32) -> io::Result<File> {
    OpenOptions::new().write(true).create_new(true).mode(mode).open(path)
}

/// Writes a new file, and syncs it.
pub(crate) fn write(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let mut file = create(path, mode)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

/// Writes a file completely or not at all, in place of any that has its name.
pub(crate) fn replace(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let unfinished = path.with_extension("unfinished");
    match fs::remove_file(&unfinished) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => write(&unfinished, text, mode).and_then(|()| fs::rename(&unfinished, path)),
    }
}
