//! Tracks which items of a queue are stored as checkpoint rows. Each item is written once, and its row is deleted after
//! it leaves the queue.

use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use crate::receivers::queue::Queue;
use crate::values::collections::lazy_box::{Empty, LazyBox};

/// Tracks which items of one queue have been written as checkpoint rows.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueRows {
    /// The range of queue positions that contains all written rows. `None` if the queue's session or group was never written.
    positions: Option<Range<u64>>,
    expired: LazyBox<ExpiredRows>,
}

#[derive(Clone, Debug, PartialEq)]
struct ExpiredRows {
    /// The positions of items that expired in the middle of the queue. The next checkpoint deletes their rows.
    positions: Vec<u64>,
    /// The rows from this position on must be rewritten: the last items expired, and new items may have reused their positions.
    rewrite_from: Option<u64>,
}

impl Empty for ExpiredRows {
    const EMPTY: &'static Self = &Self { positions: Vec::new(), rewrite_from: None };
}

/// The rows of a queue that a checkpoint has to delete and write.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueChange {
    /// The positions that have left the front of the queue. Their rows are deleted, though some may not exist.
    pub(crate) dequeued: Range<u64>,
    /// The positions of expired items. Their rows are deleted before new rows are written.
    pub(crate) expired: Vec<u64>,
    /// The items from this position on are written.
    pub(crate) from: u64,
}

impl QueueRows {
    /// Starts tracking a queue that was just loaded from a checkpoint, so that all its items have rows.
    pub(crate) fn written(queue: &Queue) -> Self {
        Self { positions: Some(queue.positions()), ..Self::default() }
    }

    /// Records that the item at this position was removed from the queue.
    pub(crate) fn expired(&mut self, position: u64, queue: &Queue) {
        let Some(rows) = &self.positions else { return };
        // Rows before the first item need no entry here, because they are deleted as a range.
        if rows.contains(&position) && queue.head_position() <= position {
            self.expired.positions.push(position);
        }
        // If the last item was removed, new items may reuse positions that already have rows, so those rows must be rewritten. This holds
        // even if the removed item had no row: the queue may now end before the rows of items that expired earlier.
        let end = queue.positions().end;
        if end <= position {
            self.expired.rewrite_from =
                Some(self.expired.rewrite_from.map_or(end, |rewrite_from| rewrite_from.min(end)));
        }
    }

    /// Returns the row changes since the last call, and treats them as written from now on.
    pub(crate) fn fetch(&mut self, queue: &Queue) -> QueueChange {
        let positions = queue.positions();
        let rows = self.positions.replace(positions.clone()).unwrap_or(positions.start..positions.start);
        let expired = self.expired.take();
        let rewrite_from = expired.rewrite_from.unwrap_or(rows.end);
        QueueChange {
            dequeued: rows.start..rows.end.min(positions.start),
            expired: expired.positions,
            from: rows.end.min(rewrite_from).max(positions.start),
        }
    }

    /// Stops tracking a deleted queue. Returns the positions of the rows to delete, or `None` if the queue was never written.
    pub(crate) fn free(&mut self) -> Option<Range<u64>> {
        mem::take(self).positions
    }
}
