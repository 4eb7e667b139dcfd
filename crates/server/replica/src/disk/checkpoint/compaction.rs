//! Decides when to compact the checkpoint database. RocksDB frees the space of deleted rows only when later writes trigger compactions, and
//! a cluster that rejects messages for lack of disk space has no later writes.

use std::sync::atomic::{AtomicU64, Ordering};

use quartet_broker::Statistics;

use super::RowFamily;

/// The minimum size in bytes at which a column family is worth compacting.
const SMALLEST: u64 = 2 << 20;

/// The approximate size in bytes of a deleted state row, including its tombstone.
const ROW_BYTES: u64 = 32;

/// What was deleted since the last compaction.
#[derive(Debug)]
pub(super) struct Garbage {
    state_bytes: AtomicU64,
    messages: AtomicU64,
}

impl Garbage {
    /// The estimate for a database that was just opened. It counts one deleted message, because an earlier run may have deleted some.
    pub(super) fn unknown() -> Self {
        Self { state_bytes: AtomicU64::new(0), messages: AtomicU64::new(1) }
    }

    pub(super) fn add(&self, deleted: Deleted) {
        self.state_bytes.fetch_add(deleted.rows * ROW_BYTES + deleted.piece_bytes, Ordering::Relaxed);
        self.messages.fetch_add(deleted.messages, Ordering::Relaxed);
    }

    /// Whether about a quarter or more of a column family of `size` bytes is garbage. Then a compaction writes at most three bytes for each
    /// that it frees.
    pub(super) fn is_much(&self, family: RowFamily, size: u64, live: &Statistics) -> bool {
        let deleted = self.of(family).load(Ordering::Relaxed);
        let is_much = match family {
            RowFamily::State => deleted >= size / 4,
            // The sizes of deleted messages are unknown, so use two estimates. Counting deletions misses garbage if the messages were
            // large; comparing with the queues' total bytes misses it if queues share messages.
            RowFamily::Messages => {
                let most = live.queued_bytes + live.retained_bytes + live.messages * ROW_BYTES;
                deleted >= live.messages / 3 || size / 2 > most
            }
        };
        is_much && deleted > 0 && size >= SMALLEST
    }

    pub(super) fn clear(&self, family: RowFamily) {
        self.of(family).store(0, Ordering::Relaxed);
    }

    fn of(&self, family: RowFamily) -> &AtomicU64 {
        match family {
            RowFamily::State => &self.state_bytes,
            RowFamily::Messages => &self.messages,
        }
    }
}

/// What one batch deletes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Deleted {
    pub(super) rows: u64,
    pub(super) piece_bytes: u64,
    pub(super) messages: u64,
}
