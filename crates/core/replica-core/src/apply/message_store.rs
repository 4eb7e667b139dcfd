//! The messages that the replicated state refers to by handle: in memory and, once a checkpoint has written them, on disk.
//!
//! ```text
//!   handles:   … on disk only …          │ … in memory and on disk … │ … being written … │ … in memory only …
//!                                                                    ▲ written            ▲ checkpoint_end   store ─►
//! ```
//!
//! Messages get ascending ids (handles), so three boundaries show how far a message is on its way to disk. A checkpoint writes the messages
//! that are still referenced, and deletes those released since the last checkpoint. A message that is stored and released between two
//! checkpoints never touches the disk. A checkpoint fetches its messages in steps, but must contain all that existed at its log index. So
//! the store keeps a released message until the running checkpoint has fetched it.
//!
//! A new message is a slice of its log entry's buffer. Most messages are released a few entries later, and are never copied. A message is
//! copied when it is handed to a connection or has stayed for a while, so that a small message does not keep a large entry in memory.
//!
//! Above the memory limit, the oldest messages that are already on disk are evicted. A connection's task reads an evicted message back when
//! it is about to send it. `apply` never reads the disk.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use quartet_broker::{Message, MessageHandle, Mutants, PagedMap, Timestamp, mutant};
use quartet_codec::message::decode_message;

use super::unwritten_bytes::UnwrittenBytes;
use crate::backlog::{BacklogBuffer, UnwrittenMessage};

/// A new message shares the buffer of its log entry, and so keeps the whole entry in memory. It gets its own copy after one to two times
/// this many bytes of later entries. Copying sooner would free nothing, because the log caches this many bytes anyway.
const COPY_AFTER_BYTES: usize = 4 << 20;

/// Messages of at least this many bytes are evicted first, because they free much memory and cost only one read to load again.
const LARGE_BYTES: u64 = 32 << 10;

/// Large messages that are already on disk are dropped from memory early: as soon as the store exceeds this fraction (an eighth) of its
/// memory limit.
const LARGE_LIMIT_DIVISOR: u64 = 8;

/// While a checkpoint writes a message, the message takes up to this many times its size in memory: once in the store, twice in a write
/// batch that grows by doubling, and once in a memtable.
const COPIES_WHILE_WRITTEN: u64 = 4;

/// All stored messages, by handle. `apply` adds and releases messages, and checkpoints fetch them to write them to disk.
#[derive(Debug, Default)]
pub struct MessageStore {
    owned: PagedMap<u64, Arc<Message>>,
    /// New messages that still point into the buffers of their log entries. No checkpoint includes them yet.
    slices: PagedMap<u64, Message>,
    /// Messages below this handle are old enough to get their own allocation at the next periodic pass, so that their log entries can be
    /// freed.
    older_slices: u64,
    /// Bytes of log applied since messages were last copied out of their entries' buffers. The next such pass is due at `COPY_AFTER_BYTES`.
    entry_bytes: usize,
    bytes: u64,
    /// The handles of the large messages in memory, which are the first to be evicted.
    large: BTreeSet<u64>,
    unwritten: UnwrittenBytes,
    /// Messages below this handle are on disk, unless they were released.
    written: u64,
    /// The progress of the running checkpoint: it has taken the messages below this handle for writing.
    fetched: u64,
    /// The first handle that was unused when the latest checkpoint began. That checkpoint covers only the messages below it.
    checkpoint_end: u64,
    /// The messages that the next checkpoint deletes from disk: they were released after a checkpoint had included them.
    released: Vec<MessageHandle>,
    /// Messages that the state no longer needs, but that the running checkpoint has yet to write, because they existed at its log index.
    released_unfetched: Vec<(MessageHandle, Arc<Message>)>,
    /// The write buffer for backlogs (the on-disk parts of queues). Its messages are not counted in the other fields.
    pub backlog: BacklogBuffer,
    /// The bugs that a test has planted, to check that the simulation detects them. Empty in production.
    pub mutants: Mutants,
}

/// Where a stored message can be found.
#[derive(Debug)]
pub enum MessageLocation {
    /// The message is in memory.
    Memory(Arc<Message>),
    /// The message is only on disk, under this handle.
    Disk(MessageHandle),
    /// The store does not have the message.
    Missing,
}

impl MessageStore {
    /// Creates the store for a state that was loaded from disk. All messages with handles below `next` are on disk.
    #[must_use]
    pub fn on_disk(next: MessageHandle) -> Self {
        let next = next.0;
        Self { written: next, fetched: next, checkpoint_end: next, ..Self::default() }
    }

    /// Stores a message under a new handle.
    pub fn store(&mut self, handle: MessageHandle, message: Message) {
        if handle.is_in_backlog() {
            return self.backlog.add_message(handle.number(), &message);
        }
        let bytes = size(&message);
        self.bytes += bytes;
        self.unwritten.add(bytes);
        if bytes >= LARGE_BYTES {
            self.large.insert(handle.0);
        }
        if let Some(before) = self.slices.insert(handle.0, message) {
            self.bytes -= size(&before);
        }
    }

    /// Copies the message `from` into the write buffer for backlogs (on-disk queues), under the handle `to`.
    pub(crate) fn copy(&mut self, from: MessageHandle, to: MessageHandle) {
        match self.slices.get(&from.0) {
            Some(message) => self.backlog.add_message(to.number(), message),
            None if let MessageLocation::Memory(message) = self.get(from) => {
                self.backlog.add_message(to.number(), &message)
            }
            None => self.backlog.add_copy(to.number(), from),
        }
    }

    /// Called after each applied entry, with its size in `bytes` and the `next` unused handle. From time to time this copies older messages
    /// out of their log entries, so that the entries can be freed.
    pub(crate) fn end_entry(&mut self, bytes: usize, next: MessageHandle) {
        self.entry_bytes += bytes;
        if self.entry_bytes >= COPY_AFTER_BYTES {
            self.copy_slices_below(if bytes >= COPY_AFTER_BYTES { next.0 } else { self.older_slices });
            (self.older_slices, self.entry_bytes) = (next.0, 0);
        }
    }

    /// Bytes of memory for long-lived messages that cannot be evicted until they are on disk. Too many trigger a checkpoint. Includes the
    /// temporary copies made while writing them.
    pub fn long_lived_bytes(&mut self, now: Timestamp, next: MessageHandle) -> u64 {
        self.unwritten.long_lived(now, next.0) * COPIES_WHILE_WRITTEN
    }

    fn subtract_size(&mut self, handle: u64, message: &Message) {
        let size = size(message);
        self.bytes -= size;
        self.unwritten.remove(handle, size);
        if size >= LARGE_BYTES {
            self.large.remove(&handle);
        }
    }

    fn copy_slices_below(&mut self, end: u64) {
        while let Some((&handle, _)) = self.slices.first_key_value()
            && handle < end
        {
            self.copy_slice(handle);
        }
    }

    fn copy_slice(&mut self, handle: u64) {
        if let Some(message) = self.slices.remove(&handle) {
            self.owned.insert(handle, Arc::new(message.detach()));
        }
    }

    /// Removes a message from the store. Connections that are still sending it keep their reference.
    pub fn release(&mut self, handle: MessageHandle) {
        if let Some(message) = self.slices.remove(&handle.0) {
            return self.subtract_size(handle.0, &message);
        }
        let owned = self.owned.remove(&handle.0);
        if let Some(message) = &owned {
            self.subtract_size(handle.0, message);
        }
        if handle.0 < self.checkpoint_end {
            self.released.push(handle);
            if handle.0 >= self.fetched && !mutant!(self.mutants, ReleasedMessagesNotKept) {
                self.released_unfetched.extend(owned.map(|message| (handle, message)));
            }
        }
    }

    /// Like [`get`](Self::get), but first copies the message out of its log entry, so that all receivers share that one copy.
    pub fn share(&mut self, handle: MessageHandle) -> MessageLocation {
        let Some(slice) = self.slices.remove(&handle.0) else { return self.get(handle) };
        let message = Arc::new(slice.detach());
        self.owned.insert(handle.0, Arc::clone(&message));
        MessageLocation::Memory(message)
    }

    /// Looks up a message. Returns the message if it is in memory, and otherwise the handle under which to read it from disk.
    #[must_use]
    pub fn get(&self, handle: MessageHandle) -> MessageLocation {
        if handle.is_in_backlog() {
            return match self.backlog.message(handle.number()) {
                Some(UnwrittenMessage::Encoded(bytes)) => decode_message(bytes.clone())
                    .map_or(MessageLocation::Missing, |message| MessageLocation::Memory(Arc::new(message))),
                Some(UnwrittenMessage::CopyOf(original)) => self.get(*original),
                None => MessageLocation::Disk(handle),
            };
        }
        match self.owned.get(&handle.0) {
            Some(message) => MessageLocation::Memory(Arc::clone(message)),
            None if let Some(slice) = self.slices.get(&handle.0) => {
                MessageLocation::Memory(Arc::new(slice.detach()))
            }
            None if handle.0 < self.written => MessageLocation::Disk(handle),
            None => MessageLocation::Missing,
        }
    }

    /// Starts a checkpoint of all messages with handles below `next`. Returns the messages that the checkpoint must delete from disk.
    pub fn begin(&mut self, next: MessageHandle) -> Vec<MessageHandle> {
        self.copy_slices_below(next.0);
        self.checkpoint_end = next.0;
        self.unwritten.clear(next.0);
        mem::take(&mut self.released)
    }

    /// Gives the running checkpoint its next messages to write. Appends up to `max` to `into`, plus any that the state has dropped since
    /// the checkpoint began and that it still needs. Returns whether more may remain.
    pub fn fetch(&mut self, max: usize, into: &mut Vec<(MessageHandle, Arc<Message>)>) -> bool {
        into.append(&mut self.released_unfetched);
        let mut fetched = 0;
        for (handle, message) in self
            .owned
            .iter_from(self.fetched)
            .take_while(|(handle, _)| **handle < self.checkpoint_end)
            .take(max)
        {
            into.push((MessageHandle(*handle), Arc::clone(message)));
            self.fetched = handle + 1;
            fetched += 1;
        }
        if fetched < max {
            self.fetched = self.checkpoint_end;
        }
        self.fetched < self.checkpoint_end
    }

    /// Records that the checkpoint has written all fetched messages to disk, so they may be evicted.
    pub fn written(&mut self) {
        self.written = self.fetched;
    }

    /// Evicts up to `max` messages that are already on disk, to bring the store below `limit` bytes. Returns the evicted messages, so that
    /// the caller can free them without delaying `apply`.
    pub fn evict(&mut self, limit: u64, max: usize) -> Vec<Arc<Message>> {
        let mut evicted = Vec::new();
        while self.bytes > limit / LARGE_LIMIT_DIVISOR && evicted.len() < max {
            let oldest =
                self.owned.first_key_value().map(|(handle, _)| handle).filter(|_| self.bytes > limit);
            let is_written =
                |handle: &u64| *handle < self.written || mutant!(self.mutants, EvictedBeforeWritten);
            let Some(handle) = self.large.first().into_iter().chain(oldest).copied().find(is_written) else {
                break;
            };
            let Some(message) = self.owned.remove(&handle) else { break };
            self.subtract_size(handle, &message);
            evicted.push(message);
        }
        evicted
    }

    /// The number of messages in memory.
    #[must_use]
    pub fn count(&self) -> u64 {
        (self.owned.len() + self.slices.len()) as u64
    }

    /// The size of the messages in memory: bytes of payloads, properties and topics.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The size of the messages that the next checkpoint writes.
    #[must_use]
    pub fn unwritten_bytes(&self) -> u64 {
        self.unwritten.total()
    }

    /// The number of messages that the next checkpoint deletes from disk.
    #[must_use]
    pub fn to_delete(&self) -> usize {
        self.released.len()
    }
}

fn size(message: &Message) -> u64 {
    u64::from(message.size())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quartet_packet::{PublishProperties, QoS, Topic};

    use super::*;

    fn message(payload: &'static str) -> Message {
        Message {
            topic: Topic::try_from("t").unwrap(),
            qos: QoS::AtLeastOnce,
            retain: false,
            message_expiry: None,
            properties: PublishProperties::default(),
            payload: Bytes::from_static(payload.as_bytes()),
            published_by: None,
            id: None,
        }
    }

    fn store(handles: std::ops::RangeInclusive<u64>) -> MessageStore {
        let mut store = MessageStore::default();
        for handle in handles {
            store.store(MessageHandle(handle), message("one"));
        }
        store
    }

    fn handles(fetched: &[(MessageHandle, Arc<Message>)]) -> Vec<u64> {
        fetched.iter().map(|(handle, _)| handle.0).collect()
    }

    #[test]
    fn long_lived_or_sent_message_does_not_keep_its_log_entry_in_memory() {
        let (mut store, entry) = (MessageStore::default(), Bytes::from(vec![7; 1000]));
        let slice = || Message { payload: entry.slice(..3), ..message("") };
        store.store(MessageHandle(1), slice());
        store.end_entry(1000, MessageHandle(2));
        assert!(!entry.is_unique(), "it is not copied at once");
        (0..4).for_each(|_| store.end_entry(COPY_AFTER_BYTES / 2, MessageHandle(2)));
        assert!(entry.is_unique());
        store.store(MessageHandle(2), slice());
        store.end_entry(COPY_AFTER_BYTES, MessageHandle(3));
        assert!(entry.is_unique(), "a large entry is freed at once");
        store.store(MessageHandle(3), slice());
        let sent = store.share(MessageHandle(3));
        assert!(entry.is_unique() && matches!(sent, MessageLocation::Memory(message) if *message == slice()));
        assert_eq!((store.count(), store.bytes()), (3, 12));
    }

    #[test]
    fn checkpoint_contains_exactly_the_messages_stored_when_it_began() {
        let mut store = store(1..=6);
        store.release(MessageHandle(2));
        assert_eq!(store.begin(MessageHandle(7)), [], "it was never on disk");
        let mut fetched = Vec::new();
        assert!(store.fetch(2, &mut fetched));
        assert_eq!(handles(&fetched), [1, 3]);
        // Change the store while the checkpoint runs. It has already taken message 1 but not 5, and must contain both. Messages 7 and 8 are
        // too new for it.
        store.release(MessageHandle(1));
        store.release(MessageHandle(5));
        store.store(MessageHandle(7), message("other"));
        store.release(MessageHandle(7));
        store.store(MessageHandle(8), message("other"));
        while store.fetch(1, &mut fetched) {}
        assert_eq!(handles(&fetched), [1, 3, 5, 4, 6]);
        store.written();
        assert_eq!(store.begin(MessageHandle(9)), [MessageHandle(1), MessageHandle(5)]);
        fetched.clear();
        while store.fetch(1, &mut fetched) {}
        assert_eq!(handles(&fetched), [8]);
    }

    #[test]
    fn eviction_removes_only_written_messages_oldest_first() {
        let mut store = store(1..=6);
        assert_eq!((store.count(), store.bytes()), (6, 24));
        assert!(store.evict(0, 10).is_empty(), "nothing is on disk yet");
        store.begin(MessageHandle(5));
        while store.fetch(10, &mut Vec::new()) {}
        assert!(store.evict(0, 10).is_empty(), "fetched is not written");
        store.written();
        assert_eq!(store.evict(12, 2).len(), 2);
        assert!(matches!(store.get(MessageHandle(2)), MessageLocation::Disk(_)));
        assert!(matches!(store.get(MessageHandle(3)), MessageLocation::Memory(_)));
        assert_eq!(store.evict(12, 2).len(), 1, "until the limit");
        assert_eq!(store.evict(0, 10).len(), 1, "unwritten messages stay in memory");
        assert!(matches!(store.get(MessageHandle(5)), MessageLocation::Memory(_)));
        assert!(matches!(store.get(MessageHandle(7)), MessageLocation::Missing));
        store.release(MessageHandle(2));
        assert_eq!(store.to_delete(), 1, "the next checkpoint deletes its row");
        let read = MessageStore::on_disk(MessageHandle(9));
        assert!(matches!(read.get(MessageHandle(8)), MessageLocation::Disk(_)));
        assert!(matches!(read.get(MessageHandle(9)), MessageLocation::Missing));
    }
}
