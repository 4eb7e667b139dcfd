//! The configuration of the log.

use std::path::PathBuf;
use std::time::Duration;

use crate::TestSwitch;

/// Directory and limits. The limits belong to this node and are not stored.
#[derive(Clone, Debug)]
pub struct Config {
    /// The data directory of the log. It must not contain other files.
    pub dir: PathBuf,
    /// The expected cluster of this node, if it is known.
    pub cluster_id: Option<u128>,
    /// Bytes of synced entries kept in memory for followers and `apply`: the load of most of a second. Only a follower that was away needs
    /// older entries from RocksDB, which still has most of them in its memtable.
    pub tail_bytes: usize,
    /// Bytes that may wait for the disk before `append` waits. They bound the memory during a slow sync.
    pub queue_bytes: usize,
    /// Maximum bytes in one synced write; a larger request is written alone. It is large enough that the number of syncs does not matter,
    /// and small enough that a vote does not wait long.
    pub batch_bytes: usize,
    /// Bytes of entries that collect in memory before RocksDB writes them a second time, into a table file. Purged entries are not
    /// written again, which saves most with twice the maximum size of the log. But there are two memtables while one is flushed, so the
    /// default is smaller. After a crash RocksDB replays about as much. The disk needs twice as much space.
    pub memtable_bytes: usize,
    /// For tests: each synced write of the log takes this much longer, as on a slow disk. From [`TestSwitch::SyncDelay`].
    pub sync_delay: Option<fn() -> Duration>,
}

impl Config {
    /// The defaults: any cluster, 16 MiB in memory, 64 MiB of queue, 4 MiB for each write, 16 MiB of memtable.
    #[must_use]
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self {
            dir: dir.into(),
            cluster_id: None,
            tail_bytes: 16 << 20,
            queue_bytes: 64 << 20,
            batch_bytes: 4 << 20,
            memtable_bytes: 16 << 20,
            sync_delay: TestSwitch::SyncDelay
                .value()
                .and(Some(|| Duration::from_millis(TestSwitch::SyncDelay.number()))),
        }
    }
}
