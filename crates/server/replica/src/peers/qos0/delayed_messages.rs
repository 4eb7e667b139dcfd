//! Delays QoS 0 messages from a peer until this node has applied the log entry before them.
//!
//! Messages are released in the order of the entries that they wait for. One publisher's messages name entries in ascending order, so they
//! keep their order. They do not delay the messages of other publishers.

use std::collections::BTreeMap;
use std::time::Instant;

use quartet_broker::LogIndex;

/// The delayed messages, bounded in bytes.
#[derive(Debug)]
pub(super) struct DelayedMessages<T> {
    by_entry: BTreeMap<u64, Vec<Kept<T>>>,
    bytes: usize,
    limit: usize,
}

#[derive(Debug)]
struct Kept<T> {
    since: Instant,
    cost: usize,
    message: T,
}

impl<T> DelayedMessages<T> {
    /// An empty buffer for `limit` bytes.
    pub(super) fn new(limit: usize) -> Self {
        Self { by_entry: BTreeMap::new(), bytes: 0, limit }
    }

    /// Delays a message of `cost` bytes until `after` is applied. Returns false if the buffer is full; the message is then dropped.
    pub(super) fn keep(&mut self, after: LogIndex, cost: usize, now: Instant, message: T) -> bool {
        if self.bytes + cost > self.limit {
            return false;
        }
        self.bytes += cost;
        self.by_entry.entry(after.0).or_default().push(Kept { since: now, cost, message });
        true
    }

    /// The lowest log index that a delayed message is waiting for.
    pub(super) fn next(&self) -> Option<LogIndex> {
        self.by_entry.keys().next().copied().map(LogIndex)
    }

    /// Takes the messages whose entry is applied, in order.
    pub(super) fn release(&mut self, applied: LogIndex) -> Vec<T> {
        let mut released = Vec::new();
        while let Some(first) = self.by_entry.first_entry()
            && *first.key() <= applied.0
        {
            for kept in first.remove() {
                self.bytes -= kept.cost;
                released.push(kept.message);
            }
        }
        released
    }

    /// Drops the messages from before `since` and returns their number.
    pub(super) fn expire(&mut self, since: Instant) -> usize {
        let (mut dropped, mut bytes) = (0, 0);
        self.by_entry.retain(|_, kept| {
            kept.retain(|kept| {
                let stays = kept.since >= since;
                dropped += usize::from(!stays);
                bytes += if stays { kept.cost } else { 0 };
                stays
            });
            !kept.is_empty()
        });
        self.bytes = bytes;
        dropped
    }

    pub(super) fn len(&self) -> usize {
        self.by_entry.values().map(Vec::len).sum()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn messages_are_released_in_the_order_of_their_entries() {
        let (mut kept, now) = (DelayedMessages::new(100), Instant::now());
        for (after, message) in [(7, "b1"), (5, "a1"), (7, "b2"), (6, "a2"), (9, "b3")] {
            assert!(kept.keep(LogIndex(after), 1, now, message));
        }
        assert_eq!(kept.next(), Some(LogIndex(5)));
        assert!(kept.release(LogIndex(4)).is_empty());
        assert_eq!(kept.release(LogIndex(7)), ["a1", "a2", "b1", "b2"]);
        assert_eq!((kept.next(), kept.len()), (Some(LogIndex(9)), 1));
    }

    #[test]
    fn buffer_rejects_messages_when_full_and_expires_old_ones() {
        let (mut kept, now) = (DelayedMessages::new(10), Instant::now());
        let later = now + Duration::from_secs(1);
        assert!(kept.keep(LogIndex(1), 6, now, 1) && !kept.keep(LogIndex(1), 6, now, 2));
        assert!(kept.keep(LogIndex(1), 4, later, 3));
        assert_eq!((kept.expire(now), kept.expire(later)), (0, 1));
        assert!(kept.keep(LogIndex(1), 6, later, 4), "what is dropped makes place");
        assert_eq!(kept.release(LogIndex(1)), [3, 4]);
        assert!(kept.keep(LogIndex(2), 10, later, 5), "so does what is released");
    }
}
