//! The configuration of the log.

use std::path::PathBuf;
use std::time::Duration;

use crate::TestSwitch;

/// The directory and the size limits of the Raft log. The limits are local to this node and are not stored on disk.
#[derive(Clone, Debug)]
pub struct Config {
    /// The data directory of the log. It must not contain other files.
    pub dir: PathBuf,
    /// The expected cluster of this node, if it is known.
    pub cluster_id: Option<u128>,
    /// How many bytes of synced entries stay in memory for replication and `apply`: enough for almost a second under load. Only a follower
    /// that was away needs older entries from RocksDB, which still has most of them in its memtable.
    pub tail_bytes: usize,
    /// Maximum bytes queued for the disk; `append` waits while the queue is full. This bounds memory use during a slow sync.
    pub queue_bytes: usize,
    /// Maximum bytes in one synced write; a larger request is written alone. It is large enough that the number of syncs does not matter,
    /// and small enough that a vote does not wait long.
    pub batch_bytes: usize,
    /// The memtable size: how many bytes of entries collect in memory before RocksDB writes them a second time, into a table file. Entries
    /// purged before then are not rewritten, so twice the log's maximum size would save the most writes. The default is smaller, because
    /// two memtables exist during a flush. After a crash RocksDB replays about this many bytes, and the disk needs twice this space.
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
            sync_delay: match TestSwitch::SyncDelay.value() {
                Some(_) => Some(|| Duration::from_millis(TestSwitch::SyncDelay.number())),
                None => quartet_host::machine::simulated_sync_time(),
            },
        }
    }
}
