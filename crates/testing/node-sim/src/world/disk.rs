//! Disks are real directories, with the real RocksDB in them. A power cut takes from each file what was appended since its last sync.
//!
//! Changes of directories, and bytes that overwrite others, count as durable at once.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The length of each file at its last sync, by inode. RocksDB's own threads sync too.
static SYNCED: Mutex<BTreeMap<u64, u64>> = Mutex::new(BTreeMap::new());

/// How often a copy is tried. Only a compaction disturbs it, and that takes milliseconds.
const COPY_TRIES: usize = 1000;

fn synced() -> MutexGuard<'static, BTreeMap<u64, u64>> {
    SYNCED.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) fn note_sync(inode: u64, length: u64) {
    synced().insert(inode, length);
}

/// Everything under `directory`, each directory before its content.
pub(crate) fn tree(directory: &Path) -> io::Result<BTreeMap<PathBuf, Metadata>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let metadata = path.symlink_metadata()?;
        if metadata.is_dir() {
            found.append(&mut tree(&path)?);
        }
        found.insert(path, metadata);
    }
    Ok(found)
}

/// Takes away what a power cut would. No process may have the directory open.
pub fn lose_unsynced(directory: &Path) -> io::Result<()> {
    for (path, file) in tree(directory)? {
        let length = synced().get(&file.ino()).copied().unwrap_or(0);
        if file.is_file() && file.len() > length {
            File::options().write(true).open(path)?.set_len(length)?;
        }
    }
    Ok(())
}

/// Copies a directory as a volume snapshot does, also that of a running node.
pub fn snapshot(from: &Path, to: &Path) -> io::Result<()> {
    (1..COPY_TRIES).fold(copy_unchanged(from, to), |result, _| result.or_else(|_| copy_unchanged(from, to)))
}

fn copy_unchanged(from: &Path, to: &Path) -> io::Result<()> {
    wipe(to)?;
    let before = tree(from)?;
    for (path, file) in &before {
        let copy = to.join(path.strip_prefix(from).map_err(io::Error::other)?);
        if file.is_dir() {
            fs::create_dir(copy)?;
        } else if file.is_symlink() {
            symlink(path.read_link()?, copy)?;
        } else {
            fs::copy(path, &copy)?;
            File::open(copy)?.sync_all()?;
        }
    }
    let lengths = |tree: BTreeMap<PathBuf, Metadata>| tree.into_iter().map(|(path, file)| (path, file.len()));
    match lengths(before).eq(lengths(tree(from)?)) {
        true => Ok(()),
        false => Err(io::Error::other("the directory has changed during the copy")),
    }
}

/// Leaves an empty directory.
pub fn wipe(directory: &Path) -> io::Result<()> {
    if directory.exists() {
        fs::remove_dir_all(directory)?;
    }
    fs::create_dir_all(directory)
}

/// Flips one bit of a file.
pub(crate) fn rot(file: &Path) -> io::Result<()> {
    let mut bytes = fs::read(file)?;
    let at = super::random::number(0..=bytes.len() as u64 - 1);
    bytes[at as usize] ^= 1;
    fs::write(file, bytes)
}
