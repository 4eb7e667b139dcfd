//! Which items of a queue have rows. Each item is written once, and deleted when it has left the queue.

use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use crate::receivers::queue::Queue;
use crate::values::collections::lazy_box::{Empty, LazyBox};

/// The rows of one queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueRows {
    /// All rows are at these places; `None` if the session or group has no row itself.
    places: Option<Range<u64>>,
    expired: LazyBox<ExpiredRows>,
}

#[derive(Clone, Debug, PartialEq)]
struct ExpiredRows {
    /// Places of items that expired among others that stay.
    places: Vec<u64>,
    /// From this place on, rows are outdated: the last items expired, and new ones may have taken their places.
    anew: Option<u64>,
}

impl Empty for ExpiredRows {
    const EMPTY: &'static Self = &Self { places: Vec::new(), anew: None };
}

/// The changes to the rows of a queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueChange {
    /// Rows to delete; some may not exist.
    pub(crate) passed: Range<u64>,
    /// Further rows to delete, before others are written.
    pub(crate) expired: Vec<u64>,
    /// The first place to write.
    pub(crate) from: u64,
}

impl QueueRows {
    /// The rows of a queue that was read from them.
    pub(crate) fn written(queue: &Queue) -> Self {
        Self { places: Some(queue.places()), ..Self::default() }
    }

    /// The item at this place has been removed from the queue.
    pub(crate) fn expired(&mut self, place: u64, queue: &Queue) {
        let Some(rows) = &self.places else { return };
        // Places before the first item are deleted as a range.
        if rows.contains(&place) && queue.passed() <= place {
            self.expired.places.push(place);
        }
        // An item without a row counts too: the queue may now end before the places of rows that expired earlier.
        let end = queue.places().end;
        if end <= place {
            self.expired.anew = Some(self.expired.anew.map_or(end, |anew| anew.min(end)));
        }
    }

    /// The changes since the last call, which count as written.
    pub(crate) fn fetch(&mut self, queue: &Queue) -> QueueChange {
        let places = queue.places();
        let rows = self.places.replace(places.clone()).unwrap_or(places.start..places.start);
        let expired = self.expired.take();
        let anew = expired.anew.unwrap_or(rows.end);
        QueueChange {
            passed: rows.start..rows.end.min(places.start),
            expired: expired.places,
            from: rows.end.min(anew).max(places.start),
        }
    }

    /// The queue is gone: returns the places of its rows, if it has any.
    pub(crate) fn free(&mut self) -> Option<Range<u64>> {
        mem::take(self).places
    }
}
