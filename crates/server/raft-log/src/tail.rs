//! [`Tail`]: the current range of the log, and its newest entries in memory.
//!
//! An appended entry enters the tail at once, so it is readable, and `append` can return, before the entry is on disk. Unsynced entries
//! always stay in memory. Synced ones stay while there is space, since followers and `apply` mostly read new entries.
//!
//! ```text
//!      purged     first                  cached                          last
//!   ─────┴──────────┼──────────────────────┼──────────────────────────────┤
//!      purged       │ in RocksDB only      │ in memory; synced requests   │
//!                   │                      │ are in RocksDB too           │
//! ```
//!
//! Each entry belongs to a numbered *request*, and a sync completes requests, not indexes: after a truncation the same index is appended
//! again, and the sync of the old entry must not count for the new one.

use std::collections::VecDeque;
use std::ops::Range;

use crate::codec::encoded_entry_len;
use crate::type_config::{Entry, LogId};

/// Approximate memory for an entry in addition to its bytes.
const ENTRY_OVERHEAD: usize = 128;

/// The bytes that an entry counts against the limits of the tail and of the writer's queue.
pub(crate) fn cost(entry: &Entry) -> usize {
    ENTRY_OVERHEAD + encoded_entry_len(entry)
}

#[derive(Debug)]
struct Cached {
    entry: Entry,
    request: u64,
}

/// The error of an append that does not continue the log: holds the index that was expected next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ExpectedIndex(pub(crate) u64);

#[derive(Debug)]
pub(crate) struct Tail {
    /// Index of the first entry; without a meaning for an empty log.
    first: u64,
    purged: Option<LogId>,
    last: Option<LogId>,
    cached: VecDeque<Cached>,
    bytes: usize,
    capacity: usize,
    requests: u64,
    flushed: u64,
}

impl Tail {
    /// Creates a tail for the log found on disk, with no entries cached. `first` is the index of the log's first entry, if any. `capacity`
    /// limits the bytes of synced entries in memory.
    pub(crate) fn new(
        first: Option<u64>,
        purged: Option<LogId>,
        last: Option<LogId>,
        capacity: usize,
    ) -> Self {
        Self {
            first: first.unwrap_or(0),
            purged,
            last: last.or(purged),
            cached: VecDeque::new(),
            bytes: 0,
            capacity,
            requests: 0,
            flushed: 0,
        }
    }

    pub(crate) fn purged(&self) -> Option<LogId> {
        self.purged
    }

    /// The log id of the last entry, or of the last purged entry if the log is empty.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.last
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    fn is_empty(&self) -> bool {
        self.last == self.purged
    }

    fn next_index(&self) -> u64 {
        self.last.map_or(0, |last| last.index.saturating_add(1))
    }

    /// Index of the first entry in memory, or of the next new entry.
    pub(crate) fn cached_from(&self) -> u64 {
        let front = self.cached.front();
        front.map_or(self.next_index(), |cached| cached.entry.log_id.index)
    }

    /// Appends all entries or none. Returns the number of the request for [`Self::flushed`]. The first entry of a new log may have any
    /// index.
    pub(crate) fn append(&mut self, entries: &[Entry]) -> Result<u64, (ExpectedIndex, u64)> {
        let mut next = match (entries.first(), self.last) {
            (Some(entry), None) => entry.log_id.index,
            _ => self.next_index(),
        };
        let first = next;
        for entry in entries {
            if entry.log_id.index != next {
                return Err((ExpectedIndex(next), entry.log_id.index));
            }
            next = next.saturating_add(1);
        }
        self.requests += 1;
        let request = self.requests;
        if let Some(entry) = entries.last() {
            if self.is_empty() {
                self.first = first;
            }
            self.last = Some(entry.log_id);
        }
        for entry in entries {
            self.bytes += cost(entry);
            let entry = entry.clone();
            self.cached.push_back(Cached { entry, request });
        }
        Ok(request)
    }

    /// Removes the entries after `after`. Returns their indexes, if there were any.
    pub(crate) fn truncate_after(&mut self, after: Option<LogId>) -> Option<Range<u64>> {
        let end = self.next_index();
        let keep = after.map_or(0, |after| after.index.saturating_add(1));
        if keep >= end || self.is_empty() {
            return None;
        }
        let from = keep.max(self.first);
        while let Some(newest) = self.cached.pop_back_if(|c| c.entry.log_id.index >= from) {
            self.bytes -= cost(&newest.entry);
        }
        self.last = if keep > self.first { after } else { self.purged };
        Some(from..end)
    }

    /// Removes the entries up to `upto`, inclusive. `upto` may be after the last entry, if a snapshot was installed. Returns whether this
    /// changes anything.
    pub(crate) fn purge(&mut self, upto: LogId) -> bool {
        if self.purged.is_some_and(|purged| purged.index >= upto.index) {
            return false;
        }
        while let Some(oldest) = self.cached.pop_front_if(|c| c.entry.log_id.index <= upto.index) {
            self.bytes -= cost(&oldest.entry);
        }
        if self.last.is_none_or(|last| last.index <= upto.index) {
            self.last = Some(upto);
        }
        self.purged = Some(upto);
        self.first = self.first.max(upto.index.saturating_add(1));
        true
    }

    /// Records that all append requests up to number `request` are on disk, and evicts the oldest synced entries if the tail exceeds its
    /// capacity.
    pub(crate) fn flushed(&mut self, request: u64) {
        self.flushed = self.flushed.max(request);
        self.shrink_to(self.capacity);
    }

    /// Removes the oldest synced entries from memory, until at most `bytes` are left.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        while self.bytes > bytes {
            let Some(oldest) = self.cached.pop_front_if(|c| c.request <= self.flushed) else {
                break;
            };
            self.bytes -= cost(&oldest.entry);
        }
    }

    /// The part of `range` that the log has.
    pub(crate) fn present(&self, range: Range<u64>) -> Range<u64> {
        if self.is_empty() {
            return 0..0;
        }
        let start = range.start.max(self.first);
        start..range.end.min(self.next_index()).max(start)
    }

    /// Copies entries of `range`, which must be in memory, to `out`, up to `room` bytes. At least one entry if `out` is empty.
    pub(crate) fn copy(&self, range: Range<u64>, room: &mut usize, out: &mut Vec<Entry>) {
        let skip = range.start.saturating_sub(self.cached_from());
        let skip = usize::try_from(skip).unwrap_or(usize::MAX);
        let wanted = self.cached.iter().skip(skip);
        for Cached { entry, .. } in wanted.take_while(|c| c.entry.log_id.index < range.end) {
            if !take(entry, room, out.is_empty()) {
                break;
            }
            out.push(entry.clone());
        }
    }
}

/// Subtracts the cost of `entry` from `room`. Returns false if it does not fit, unless it is the first entry.
pub(crate) fn take(entry: &Entry, room: &mut usize, first: bool) -> bool {
    let cost = cost(entry);
    if cost > *room && !first {
        return false;
    }
    *room = room.saturating_sub(cost);
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::Batch;
    use crate::type_config::EntryPayload;
    use bytes::Bytes;

    fn id(term: u64, index: u64) -> LogId {
        LogId::new_term_index(term, index)
    }

    fn entries(term: u64, range: Range<u64>) -> Vec<Entry> {
        let entry = |index| Entry {
            log_id: id(term, index),
            payload: EntryPayload::Normal(Batch(Bytes::from_static(&[7; 100]))),
        };
        range.map(entry).collect()
    }

    fn read(tail: &Tail, range: Range<u64>) -> Vec<LogId> {
        let mut out = Vec::new();
        let range = tail.present(range);
        tail.copy(range, &mut usize::MAX.clone(), &mut out);
        out.iter().map(|entry| entry.log_id).collect()
    }

    #[test]
    fn unsynced_entries_stay_in_memory_whatever_their_size() {
        let mut tail = Tail::new(None, None, None, 0);
        let first = tail.append(&entries(1, 0..10)).unwrap();
        let second = tail.append(&entries(1, 10..20)).unwrap();
        tail.flushed(first);
        assert_eq!(tail.cached_from(), 10);
        assert_eq!(tail.present(0..100), 0..20);
        tail.flushed(second);
        assert_eq!((tail.cached_from(), tail.bytes()), (20, 0));
    }

    #[test]
    fn sync_of_truncated_entries_does_not_mark_their_replacements_as_synced() {
        let mut tail = Tail::new(None, None, None, 0);
        let old = tail.append(&entries(1, 0..10)).unwrap();
        assert_eq!(tail.truncate_after(Some(id(1, 4))), Some(5..10));
        let new = tail.append(&entries(2, 5..8)).unwrap();
        tail.flushed(old);
        assert_eq!(tail.cached_from(), 5);
        assert_eq!(read(&tail, 5..8), [id(2, 5), id(2, 6), id(2, 7)]);
        tail.flushed(new);
        assert_eq!(tail.cached_from(), 8);
    }

    #[test]
    fn truncation_returns_the_removed_range_or_none_if_nothing_was_removed() {
        let mut tail = Tail::new(None, None, None, 1 << 20);
        assert_eq!(tail.truncate_after(None), None);
        tail.append(&entries(1, 0..3)).unwrap();
        assert_eq!(tail.truncate_after(Some(id(1, 2))), None);
        assert_eq!(tail.truncate_after(Some(id(9, 9))), None);
        assert_eq!(tail.truncate_after(None), Some(0..3));
        assert_eq!((tail.last(), tail.bytes()), (None, 0));
        tail.append(&entries(1, 0..3)).unwrap();
        assert!(tail.purge(id(1, 0)));
        assert_eq!(tail.truncate_after(None), Some(1..3));
        assert_eq!(tail.last(), Some(id(1, 0)));
    }

    #[test]
    fn purging_past_the_last_entry_makes_the_log_continue_after_the_purged_index() {
        let mut tail = Tail::new(None, None, None, 1 << 20);
        tail.append(&entries(1, 0..3)).unwrap();
        assert!(tail.purge(id(2, 9)));
        assert!(!tail.purge(id(1, 1)));
        assert_eq!((tail.last(), tail.purged()), (Some(id(2, 9)), Some(id(2, 9))));
        assert_eq!((tail.present(0..100), tail.bytes()), (0..0, 0));
        assert_eq!(tail.append(&entries(2, 3..4)), Err((ExpectedIndex(10), 3)));
        tail.append(&entries(2, 10..12)).unwrap();
        assert_eq!(read(&tail, 0..100), [id(2, 10), id(2, 11)]);
    }

    #[test]
    fn entries_with_a_gap_are_refused_completely() {
        let mut tail = Tail::new(None, None, None, 1 << 20);
        let mut holed = entries(1, 5..8);
        holed.remove(1);
        assert_eq!(tail.append(&holed), Err((ExpectedIndex(6), 7)));
        assert_eq!((tail.last(), tail.bytes()), (None, 0));
    }

    #[test]
    fn copy_respects_the_byte_limit_but_returns_at_least_one_entry() {
        let mut tail = Tail::new(None, None, None, 1 << 20);
        tail.append(&entries(1, 0..5)).unwrap();
        let one = cost(&entries(1, 0..1)[0]);
        for (room, expected) in [(0, 1), (one, 1), (2 * one, 2), (100 * one, 5)] {
            let mut out = Vec::new();
            tail.copy(0..5, &mut room.clone(), &mut out);
            assert_eq!(out.len(), expected, "room for {room} bytes");
        }
    }
}
