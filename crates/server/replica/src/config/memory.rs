//! How the node's memory is divided among the buffers and caches of its replica.

use super::{Config, SMALLEST_WINDOW};

/// The effective sizes of the replica's buffers and caches, in bytes. With the defaults, the storage buffers peak at about 150 MiB in
/// total, and the allocator keeps up to half as much again for a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemoryShares {
    /// Maximum bytes of commands that are proposed and not yet applied.
    pub(crate) window: usize,
    /// Maximum bytes of messages held in memory for the front parts of queues.
    pub(crate) messages: u64,
    /// The size in bytes of one memtable of the Raft log. There are two while one is flushed.
    pub(crate) log_memtable: usize,
    /// Maximum bytes of the newest log entries that are cached in memory.
    pub(crate) log_tail: usize,
    /// Maximum bytes of log entries that wait to be written to disk.
    pub(crate) log_queue: usize,
    /// The size in bytes of one memtable of the checkpoint database. Each of its two column families has up to two memtables.
    pub(crate) checkpoint_memtable: usize,
    /// The size of the checkpoint database's cache of blocks and indexes, in bytes.
    pub(crate) block_cache: usize,
    /// How many bytes destined for backlogs (the on-disk parts of queues) may wait in memory. Above this a checkpoint is due, and at twice
    /// as much `apply` waits.
    pub(crate) unwritten_backlog: u64,
}

impl MemoryShares {
    pub(crate) fn of(config: &Config) -> Self {
        let limits = &config.limits;
        // Each buffer gets a fraction of the memory budget, up to its usual size. It gets at least 1 MiB, or RocksDB would create a file
        // every few writes.
        let share = |part: u64, usual: u64| (limits.memory / part).min(usual).max(1 << 20);
        let size = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        let log = quartet_raft_log::Config::new("");
        Self {
            window: limits.window.min(size(limits.memory / 8).max(SMALLEST_WINDOW)),
            messages: limits.message_memory.min(limits.memory / 8),
            log_memtable: size(share(16, limits.log_memory)),
            log_tail: size(share(32, log.tail_bytes as u64)),
            log_queue: size(share(16, log.queue_bytes as u64)),
            checkpoint_memtable: size(share(64, 8 << 20)),
            block_cache: size(share(64, 8 << 20)),
            unwritten_backlog: share(32, 16 << 20),
        }
    }
}

impl Default for MemoryShares {
    fn default() -> Self {
        Self::of(&Config::new("", "", Vec::new()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The peak memory use of the storage buffers and caches, in bytes.
    fn peak(shares: MemoryShares) -> u64 {
        let MemoryShares { log_memtable, log_tail, checkpoint_memtable, block_cache, .. } = shares;
        (2 * log_memtable + log_tail + 4 * checkpoint_memtable + block_cache) as u64
            + 4 * shares.unwritten_backlog
    }

    #[test]
    fn default_storage_buffers_need_at_most_152_mib() {
        let usual = MemoryShares::default();
        assert_eq!(usual.log_memtable, quartet_raft_log::Config::new("").memtable_bytes);
        assert!(peak(usual) <= 152 << 20, "{usual:?}");
    }

    #[test]
    fn buffers_shrink_to_fit_a_small_memory_limit() {
        let mut config = Config::new("n", "/n", Vec::new());
        config.limits.memory = 128 << 20;
        let small = MemoryShares::of(&config);
        assert_eq!((small.window, small.messages), (16 << 20, 16 << 20));
        assert!(peak(small) < config.limits.memory / 2, "{small:?}");
        config.limits.memory = 0;
        assert_eq!(MemoryShares::of(&config).window, SMALLEST_WINDOW, "a few commands always fit");
    }
}
