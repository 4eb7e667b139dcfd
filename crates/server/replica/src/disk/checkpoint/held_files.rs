//! Keeps the blob files of a database open for a reader outside the node's process.
//!
//! RocksDB opens a blob file when it first reads from it. By then the node may have deleted it, because its messages were delivered or
//! moved to another file. So these files are opened first, and RocksDB gets a directory of links:
//!
//! ```text
//!   <temporary>/000012.blob ──► /proc/self/fd/9 ──► the file, even if it was deleted
//!   <temporary>/000011.sst  ──► <database>/000011.sst, opened with the database
//! ```
//!
//! Only Linux has `/proc`. Elsewhere no file is held, and a reader fails with RocksDB's error if the node deletes one that it needs.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::symlink;
use std::path::{Path, absolute};

use tempfile::TempDir;

/// The open blob files, and a temporary directory of symlinks to the database's files. Dropping this closes the files and removes the
/// directory.
pub(super) struct HeldFiles {
    links: TempDir,
    _files: Vec<File>,
}

impl HeldFiles {
    /// Opens the blob files of the database at `path`.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let (links, mut files) = (tempfile::tempdir()?, Vec::new());
        for entry in fs::read_dir(absolute(path)?)? {
            let entry = entry?;
            let mut leads_to = entry.path();
            if leads_to.extension().is_some_and(|extension| extension == "blob") {
                let file = match File::open(&leads_to) {
                    // The file was deleted after it was listed, so the state that is opened next does not need it.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    opened => opened?,
                };
                leads_to = format!("/proc/self/fd/{}", file.as_raw_fd()).into();
                fs::metadata(&leads_to)?;
                files.push(file);
            }
            symlink(leads_to, links.path().join(entry.file_name()))?;
        }
        Ok(Self { links, _files: files })
    }

    pub(super) fn path(&self) -> &Path {
        self.links.path()
    }
}
