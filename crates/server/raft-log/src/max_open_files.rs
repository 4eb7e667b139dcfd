//! The number of files that a database keeps open.

use nix::sys::resource::{Resource, getrlimit};

/// The limit on open files per database, unless the process has few descriptors. A database has few files.
const USUAL: u64 = 256;

/// The smallest limit on open files that RocksDB accepts.
const FEWEST: u64 = 20;

/// Returns how many files a database may keep open: an eighth of the process's limit, clamped to 20..=256. The node's two databases must
/// leave descriptors for peers and clients.
#[must_use]
pub fn max_open_files() -> i32 {
    let limit = getrlimit(Resource::RLIMIT_NOFILE).map_or(u64::MAX, |(soft, _)| soft);
    i32::try_from((limit / 8).clamp(FEWEST, USUAL)).unwrap_or(i32::MAX)
}
