//! The messages that the replicated state refers to by handle: in memory and, once a checkpoint has written them, on disk.
//!
//! ```text
//!   handles:   … on disk only …          │ … in memory and on disk … │ … being written … │ … in memory only …
//!                                                                    ▲ written            ▲ due        store ─►
//! ```
//!
//! Handles count up, so three cursors show where a message is. A checkpoint writes the messages that are still referred to, and deletes
//! those that were released since the last checkpoint. A message that is stored and released between two checkpoints never touches the
//! disk. The messages of a checkpoint are fetched in steps. A message that is released before its step is kept for it, so that a
//! checkpoint has all messages of one log index.
//!
//! A new message is a slice of its log entry. Most are released a few entries later, and are never copied. The others get their own
//! memory when they leave the store or have stayed for a while, so that a small message does not keep a large entry in memory.
//!
//! Above the memory limit the oldest messages that are on disk leave the memory: those that have waited longest in queues. The task of a
//! connection reads them back when they are to be sent, never `apply`.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use quartet_broker::{Message, MessageHandle, Mutants, PagedMap, Timestamp, mutant};
use quartet_codec::message::decode_message;

use super::unwritten_bytes::UnwrittenBytes;
use crate::backlog::{BacklogBuffer, UnwrittenMessage};

/// Slices are copied after once or twice this many bytes of further entries. The log keeps as many in memory anyway.
const SLICES_FOR: usize = 4 << 20;

/// Messages from this size on leave the memory first: one read brings many bytes back.
const LARGE: u64 = 32 << 10;

/// They may take this part of the limit.
const LARGE_PART: u64 = 8;

/// A checkpoint has a message in the store, in a batch that grows by doubling, and in a memtable.
const COPIES_WHILE_WRITTEN: u64 = 4;

/// All stored messages. `apply` changes them, a checkpoint fetches from them.
#[derive(Debug, Default)]
pub struct MessageStore {
    held: PagedMap<u64, Arc<Message>>,
    /// New messages that are slices of their entries. They belong to no checkpoint yet.
    slices: PagedMap<u64, Message>,
    /// Slices below this handle are copied next.
    older_slices: u64,
    /// Bytes of entries since slices were last copied.
    entry_bytes: usize,
    bytes: u64,
    /// The handles of the large messages in memory.
    large: BTreeSet<u64>,
    unwritten: UnwrittenBytes,
    /// Messages below this handle are on disk, unless they were released.
    written: u64,
    /// Messages below this handle were fetched by the current checkpoint.
    fetched: u64,
    /// Messages below this handle belong to the current checkpoint.
    due: u64,
    /// Messages on disk, or in the current checkpoint, that were released since that checkpoint began.
    released: Vec<MessageHandle>,
    /// Messages of the current checkpoint that were released before they were fetched.
    kept: Vec<(MessageHandle, Arc<Message>)>,
    /// Items and messages of backlogs. The fields above know nothing of them.
    pub backlog: BacklogBuffer,
    /// Guards that a test has removed.
    pub mutants: Mutants,
}

/// Where a message is.
#[derive(Debug)]
pub enum MessageLocation {
    /// In memory.
    Memory(Arc<Message>),
    /// On disk only, under this handle.
    Disk(MessageHandle),
    /// Nowhere.
    Missing,
}

impl MessageStore {
    /// The store of a state that was read from disk. All messages below `next` are on disk.
    #[must_use]
    pub fn on_disk(next: MessageHandle) -> Self {
        let next = next.0;
        Self { written: next, fetched: next, due: next, ..Self::default() }
    }

    /// Stores a message under a new handle.
    pub fn store(&mut self, handle: MessageHandle, message: Message) {
        if handle.is_in_backlog() {
            return self.backlog.add_message(handle.number(), &message);
        }
        self.bytes += size(&message);
        self.unwritten.add(size(&message));
        self.large.extend((size(&message) >= LARGE).then_some(handle.0));
        if let Some(before) = self.slices.insert(handle.0, message) {
            self.bytes -= size(&before);
        }
    }

    /// Stores a copy of a message for backlogs.
    pub(crate) fn copy(&mut self, from: MessageHandle, to: MessageHandle) {
        match self.slices.get(&from.0) {
            Some(message) => self.backlog.add_message(to.number(), message),
            None if let MessageLocation::Memory(message) = self.get(from) => {
                self.backlog.add_message(to.number(), &message)
            }
            None => self.backlog.add_copy(to.number(), from),
        }
    }

    /// An entry of `bytes` was applied, and the next message will get the handle `next`.
    pub(crate) fn end_entry(&mut self, bytes: usize, next: MessageHandle) {
        self.entry_bytes += bytes;
        if self.entry_bytes >= SLICES_FOR {
            self.copy_slices_below(if bytes >= SLICES_FOR { next.0 } else { self.older_slices });
            (self.older_slices, self.entry_bytes) = (next.0, 0);
        }
    }

    /// The memory of the messages that last, and can leave it only after a checkpoint. It includes the copies that writing them needs.
    pub fn lasting_bytes(&mut self, now: Timestamp, next: MessageHandle) -> u64 {
        self.unwritten.lasting(now, next.0) * COPIES_WHILE_WRITTEN
    }

    fn forget(&mut self, handle: u64, message: &Message) {
        let size = size(message);
        self.bytes -= size;
        self.unwritten.remove(handle, size);
        if size >= LARGE {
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
            self.held.insert(handle, Arc::new(message.detach()));
        }
    }

    /// Removes a message from the store. Connections that are still sending it keep their reference.
    pub fn release(&mut self, handle: MessageHandle) {
        if let Some(message) = self.slices.remove(&handle.0) {
            return self.forget(handle.0, &message);
        }
        let held = self.held.remove(&handle.0);
        if let Some(message) = &held {
            self.forget(handle.0, message);
        }
        if handle.0 < self.due {
            self.released.push(handle);
            if handle.0 >= self.fetched && !mutant!(self.mutants, ReleasedMessagesNotKept) {
                self.kept.extend(held.map(|message| (handle, message)));
            }
        }
    }

    /// Like [`get`](Self::get), and all receivers of a message share one copy.
    pub fn share(&mut self, handle: MessageHandle) -> MessageLocation {
        self.copy_slice(handle.0);
        self.get(handle)
    }

    /// Where a message is.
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
        match self.held.get(&handle.0) {
            Some(message) => MessageLocation::Memory(Arc::clone(message)),
            None if let Some(slice) = self.slices.get(&handle.0) => {
                MessageLocation::Memory(Arc::new(slice.detach()))
            }
            None if handle.0 < self.written => MessageLocation::Disk(handle),
            None => MessageLocation::Missing,
        }
    }

    /// Starts a checkpoint with all messages below `next`. Returns the messages that it has to delete on disk.
    pub fn begin(&mut self, next: MessageHandle) -> Vec<MessageHandle> {
        self.copy_slices_below(next.0);
        self.due = next.0;
        self.unwritten.clear(next.0);
        mem::take(&mut self.released)
    }

    /// Fetches up to `most` messages for the checkpoint, and the released ones that were kept for it. Returns false after the last step.
    pub fn fetch(&mut self, most: usize, into: &mut Vec<(MessageHandle, Arc<Message>)>) -> bool {
        into.append(&mut self.kept);
        let mut fetched = 0;
        for (handle, message) in
            self.held.iter_from(self.fetched).take_while(|(handle, _)| **handle < self.due).take(most)
        {
            into.push((MessageHandle(*handle), Arc::clone(message)));
            self.fetched = handle + 1;
            fetched += 1;
        }
        if fetched < most {
            self.fetched = self.due;
        }
        self.fetched < self.due
    }

    /// The fetched messages are on disk.
    pub fn written(&mut self) {
        self.written = self.fetched;
    }

    /// Removes up to `most` messages from memory while they take more than `limit` bytes. They are returned, so that the caller can free
    /// them without delaying `apply`. Returns none if there is nothing to do.
    pub fn evict(&mut self, limit: u64, most: usize) -> Vec<Arc<Message>> {
        let mut evicted = Vec::new();
        while self.bytes > limit / LARGE_PART && evicted.len() < most {
            let oldest = self.held.first_key_value().map(|(handle, _)| handle).filter(|_| self.bytes > limit);
            let is_written =
                |handle: &u64| *handle < self.written || mutant!(self.mutants, EvictedBeforeWritten);
            let Some(handle) = self.large.first().into_iter().chain(oldest).copied().find(is_written) else {
                break;
            };
            let Some(message) = self.held.remove(&handle) else { break };
            self.forget(handle, &message);
            evicted.push(message);
        }
        evicted
    }

    /// The number of messages in memory.
    #[must_use]
    pub fn count(&self) -> u64 {
        (self.held.len() + self.slices.len()) as u64
    }

    /// Bytes of the messages' payloads, properties and topics.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Messages that the next checkpoint deletes.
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
    fn a_message_that_stays_or_is_sent_does_not_keep_its_entry_in_memory() {
        let (mut store, entry) = (MessageStore::default(), Bytes::from(vec![7; 1000]));
        let slice = || Message { payload: entry.slice(..3), ..message("") };
        store.store(MessageHandle(1), slice());
        store.end_entry(1000, MessageHandle(2));
        assert!(!entry.is_unique(), "it is not copied at once");
        (0..4).for_each(|_| store.end_entry(SLICES_FOR / 2, MessageHandle(2)));
        assert!(entry.is_unique());
        store.store(MessageHandle(2), slice());
        store.end_entry(SLICES_FOR, MessageHandle(3));
        assert!(entry.is_unique(), "a large entry is freed at once");
        store.store(MessageHandle(3), slice());
        let sent = store.share(MessageHandle(3));
        assert!(entry.is_unique() && matches!(sent, MessageLocation::Memory(message) if *message == slice()));
        assert_eq!((store.count(), store.bytes()), (3, 12));
    }

    #[test]
    fn a_checkpoint_has_exactly_the_messages_of_its_index() {
        let mut store = store(1..=6);
        store.release(MessageHandle(2));
        assert_eq!(store.begin(MessageHandle(7)), [], "it was never on disk");
        let mut fetched = Vec::new();
        assert!(store.fetch(2, &mut fetched));
        assert_eq!(handles(&fetched), [1, 3]);
        // While the rest is fetched: messages are released before and after their step, or stored too late.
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
    fn only_messages_on_disk_leave_the_memory_and_the_oldest_first() {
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
        assert_eq!(store.evict(0, 10).len(), 1, "not those that are in memory alone");
        assert!(matches!(store.get(MessageHandle(5)), MessageLocation::Memory(_)));
        assert!(matches!(store.get(MessageHandle(7)), MessageLocation::Missing));
        store.release(MessageHandle(2));
        assert_eq!(store.to_delete(), 1, "its row goes with the next checkpoint");
        let read = MessageStore::on_disk(MessageHandle(9));
        assert!(matches!(read.get(MessageHandle(8)), MessageLocation::Disk(_)));
        assert!(matches!(read.get(MessageHandle(9)), MessageLocation::Missing));
    }
}
