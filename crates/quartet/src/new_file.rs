//! Creates new files safely: a file gets its permissions at creation, and a symbolic link at its path is never followed.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Permissions for files with secrets or messages: only the owner may read and write them.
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

/// Writes a file atomically, replacing any existing file at `path`.
pub(crate) fn replace(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let unfinished = path.with_extension("unfinished");
    match fs::remove_file(&unfinished) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => write(&unfinished, text, mode).and_then(|()| fs::rename(&unfinished, path)),
    }
}
