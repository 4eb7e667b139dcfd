//! Decides when a node reloads its files, and remembers which of them were invalid. Certificates, login files, the ACL and the
//! configuration each have a [`FileWatch`]. The node's status lists the invalid files of all watches.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How long to wait before reading rejected files again although they are unchanged: a certificate may have become valid, or a disk may
/// have recovered. Reading the largest file takes about a second.
const RETRY: Duration = Duration::from_secs(30);

/// The metadata by which changes to files are detected. For each file: device, inode, size and ctime in nanoseconds, or `None` if the file
/// is missing. Symbolic links are followed, so a link to a new target counts as a change: that is how Kubernetes renews secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileStamps(Vec<Option<[i128; 4]>>);

impl FileStamps {
    /// Reads the metadata of `files`, with one system call each. Call this before reading their content, so that the next check notices a
    /// change made during the read.
    pub fn of<'a>(files: impl IntoIterator<Item = &'a Path>) -> Self {
        let look = |path: &Path| {
            let file = fs::metadata(path).ok()?;
            let changed = i128::from(file.ctime()) * 1_000_000_000 + i128::from(file.ctime_nsec());
            Some([file.dev().into(), file.ino().into(), file.size().into(), changed])
        };
        Self(files.into_iter().map(look).collect())
    }
}

/// A file that the node cannot use, and the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedFile {
    /// The configuration key that names the file; empty for the configuration itself.
    pub setting: String,
    /// The path of the file.
    pub path: PathBuf,
    /// One line with the file, what is wrong, and what to do.
    pub fault: String,
}

/// Tracks the changes and faults of a set of files that are read together. It does no I/O itself, so a status request never waits for a
/// disk.
#[derive(Debug, Default)]
pub struct FileWatch(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The files' metadata at the last call of `is_due`.
    seen: FileStamps,
    /// The files' metadata when they were last read, and the time of that read.
    read: Option<(FileStamps, Instant)>,
    refused: Vec<RefusedFile>,
}

impl FileWatch {
    /// Records the current `stamps`, and returns whether the files should be read now. With `may_have_expired`, unchanged valid files are
    /// read again every `RETRY`, as rejected ones are.
    pub fn is_due(&self, stamps: &FileStamps, may_have_expired: bool, now: Instant) -> bool {
        let mut state = self.0.lock();
        // Wait until the files are unchanged between two checks: a file may be half written, or a new certificate's key may still be to
        // come.
        let is_at_rest = std::mem::replace(&mut state.seen, stamps.clone()) == *stamps;
        let is_retried = may_have_expired || !state.refused.is_empty();
        is_at_rest
            && state
                .read
                .as_ref()
                .is_none_or(|(read, at)| read != stamps || (is_retried && now >= *at + RETRY))
    }

    /// Records the result of a read: `refused` is empty if the files were accepted. Returns whether the files or their faults differ from
    /// the previous read, so that the caller logs each fault only once.
    pub fn note(&self, stamps: FileStamps, refused: Vec<RefusedFile>, now: Instant) -> bool {
        let mut state = self.0.lock();
        let is_news = state.refused != refused || state.read.as_ref().is_none_or(|(read, _)| *read != stamps);
        (state.read, state.refused) = (Some((stamps, now)), refused);
        is_news
    }

    /// The files that were rejected at the last read, with the reasons.
    pub fn refused(&self) -> Vec<RefusedFile> {
        self.0.lock().refused.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changing_file_permissions_is_detected_as_a_change() {
        use std::os::unix::fs::PermissionsExt;
        let file = tempfile::NamedTempFile::new().expect("a file");
        let before = FileStamps::of([file.path()]);
        // Wait longer than a tick of the file system's clock, so that the change gets a new timestamp.
        std::thread::sleep(Duration::from_millis(20));
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).expect("changed");
        assert_ne!(FileStamps::of([file.path()]), before);
    }

    #[test]
    fn rejected_file_is_reread_periodically_until_it_is_accepted() {
        let (watch, start) = (FileWatch::default(), Instant::now());
        let [good, bad] = [Some([1; 4]), None].map(|stamp| FileStamps(vec![stamp]));
        let refused = vec![RefusedFile { setting: "key".into(), path: "a.key".into(), fault: "gone".into() }];
        watch.note(good, Vec::new(), start);
        assert!(!watch.is_due(&bad, false, start), "it may still be written");
        assert!(watch.is_due(&bad, false, start));
        assert!(watch.note(bad.clone(), refused.clone(), start));

        assert!(!watch.is_due(&bad, false, start + RETRY / 2));
        assert!(watch.is_due(&bad, false, start + RETRY));
        assert!(!watch.note(bad.clone(), refused.clone(), start + RETRY), "the log has it already");
        assert_eq!(watch.refused(), refused);

        watch.note(bad.clone(), Vec::new(), start + 2 * RETRY);
        assert_eq!(watch.refused(), []);
        assert!(!watch.is_due(&bad, false, start + 9 * RETRY), "a good file costs no reads");
        assert!(watch.is_due(&bad, true, start + 9 * RETRY));
    }
}
