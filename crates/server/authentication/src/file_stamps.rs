//! Detects changed files.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The state of some files: device, inode, size, and the time of the last change in nanoseconds, which nobody can set back. `None` for a
/// missing file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileStamps(Vec<Option<[i128; 4]>>);

impl FileStamps {
    /// Reads the state. Call this before reading the files: a change during the read is then noticed at the next look.
    pub fn of<'a>(files: impl IntoIterator<Item = &'a Path>) -> Self {
        let look = |path: &Path| {
            let file = fs::metadata(path).ok()?;
            let changed = i128::from(file.ctime()) * 1_000_000_000 + i128::from(file.ctime_nsec());
            Some([file.dev().into(), file.ino().into(), file.size().into(), changed])
        };
        Self(files.into_iter().map(look).collect())
    }
}
