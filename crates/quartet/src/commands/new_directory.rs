//! Creates the output directory of `quartet init` and `quartet import`. It holds a marker file until it is complete, so that an interrupted
//! command can be run again.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use anyhow::{Context, ensure};

use super::import::unwritable;

const MARK: &str = "UNFINISHED";

pub(super) fn check_unused(directory: &Path) -> anyhow::Result<()> {
    ensure!(
        !directory.exists()
            || directory.join(MARK).is_file()
            || fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_none()),
        "{} exists, and nothing is written over; remove it, or name a new directory with --into DIR",
        directory.display()
    );
    Ok(())
}

/// Calls `write` to fill a directory that has passed [`check_unused`], and removes the marker file on success.
pub(super) fn fill<T>(directory: &Path, write: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let _locked = begin(directory).with_context(|| unwritable(directory))?;
    let written = write()?;
    fs::remove_file(directory.join(MARK)).map(|()| written).with_context(|| unwritable(directory))
}

/// Creates the directory and its locked marker file. Files from an interrupted run are moved to a subdirectory and not deleted, because
/// somebody may have added to them.
fn begin(directory: &Path) -> io::Result<File> {
    let make = |path: &Path| DirBuilder::new().recursive(true).mode(0o700).create(path);
    make(directory)?;
    let mark = File::options().append(true).create(true).open(directory.join(MARK))?;
    if let Err(fs::TryLockError::WouldBlock) = mark.try_lock() {
        return Err(io::Error::other("another command is writing it"));
    }
    let aside = directory.join(format!("interrupted-{}", super::calendar::now()));
    for entry in fs::read_dir(directory)?
        .collect::<io::Result<Vec<_>>>()?
        .iter()
        .filter(|entry| entry.file_name() != MARK)
    {
        make(&aside)?;
        fs::rename(entry.path(), aside.join(entry.file_name()))?;
    }
    Ok(mark)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_of_an_interrupted_run_can_be_reused_but_a_finished_one_cannot() -> anyhow::Result<()> {
        let home = tempfile::tempdir()?;
        let write = || Ok(File::create_new(home.path().join("key"))?);
        assert!(fill(home.path(), || write().and_then(|_| write())).is_err());
        check_unused(home.path())?;
        fill(home.path(), write)?;
        assert!(check_unused(home.path()).is_err() && fs::read_dir(home.path())?.count() == 2);
        Ok(())
    }
}
