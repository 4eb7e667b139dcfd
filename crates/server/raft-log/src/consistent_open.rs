//! Opens a RocksDB database for reading while another process writes to it.
//!
//! ```text
//!   read the state of the manifest ─► open the database ─► is the manifest unchanged? ─┬─ yes ─► the view is consistent
//!            ▲                                                                         └─ no ──► files were added or deleted
//!            └────────────────────────── wait a moment ─────────────────────────────────────────┘
//! ```
//!
//! RocksDB reads the manifest first, then the write-ahead logs. In between, the other process may have written the contents of a
//! write-ahead log to a table file and deleted the log. This data would be missing without an error. But the other process has to change
//! the manifest for that. If all table files are opened at once, they can still be read after they were deleted.

use quartet_host::thread::sleep;

use std::fs;
use std::path::Path;
use std::time::Duration;

/// Number of attempts and the time between them. The files of a busy node change about once a second, and opening them takes less.
const TRIES: usize = 50;
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Calls `open` until the files of `database` did not change during the call; `None` if they always did.
pub fn open_consistently<T, E>(
    database: &Path,
    mut open: impl FnMut() -> Result<T, E>,
) -> Option<Result<T, E>> {
    (0..TRIES).find_map(|again| {
        if again > 0 {
            sleep(RETRY_INTERVAL);
        }
        let before = manifest(database);
        let opened = open();
        (manifest(database) == before).then_some(opened)
    })
}

/// Returns the name and length of RocksDB's current manifest, or `None` if there is none. They reveal any change, because a manifest only
/// grows or is replaced.
pub(crate) fn manifest(database: &Path) -> Option<(String, u64)> {
    let name = fs::read_to_string(database.join("CURRENT")).ok()?;
    let length = fs::metadata(database.join(name.trim_end())).ok()?.len();
    Some((name, length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_that_changes_while_it_is_opened_is_opened_again() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("CURRENT"), "MANIFEST-1\n").unwrap();
        fs::write(dir.path().join("MANIFEST-1"), "a").unwrap();
        let mut tries = 0;
        let opened = open_consistently(dir.path(), || {
            tries += 1;
            match tries {
                1 => fs::write(dir.path().join("MANIFEST-1"), "ab").unwrap(),
                2 => fs::write(dir.path().join("CURRENT"), "MANIFEST-2\n").unwrap(),
                _ => {}
            }
            Err::<(), _>(tries)
        });
        assert_eq!(opened, Some(Err(3)), "the last attempt counts, even if it failed");
    }
}
