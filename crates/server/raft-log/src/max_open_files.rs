//! The number of files that a database keeps open.

use nix::sys::resource::{Resource, getrlimit};

/// Usual limit. A database has few files.
const USUAL: u64 = 256;

/// Minimum for RocksDB.
const FEWEST: u64 = 20;

/// An eighth of the process's limit, if that is less than usual: the two databases must leave descriptors for peers and clients.
#[must_use]
pub fn max_open_files() -> i32 {
    let limit = getrlimit(Resource::RLIMIT_NOFILE).map_or(u64::MAX, |(soft, _)| soft);
    i32::try_from((limit / 8).clamp(FEWEST, USUAL)).unwrap_or(i32::MAX)
}
