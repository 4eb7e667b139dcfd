//! Reference counts of stored messages.
//!
//! Payloads are kept outside the state machine, which tells the node when to store and free them: `Store` once before the first delivery,
//! and `Release` after the last reference is gone. The counts are rebuilt when a state is loaded; only the next message number is stored.
//!
//! References from the on-disk part of a queue are not counted. A message that is read back from there is counted only while it is queued
//! in memory or in flight, and dropping its last reference does not delete it.

use crate::values::collections::paged_map::PagedMap;
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::faults::{FaultKind, Faults};
use crate::values::message::MessageHandle;

/// The reference count of each stored message. The limits on queues and in-flight messages bound this table.
#[derive(Clone, Debug)]
pub(crate) struct Messages {
    next: MessageHandle,
    stored: PagedMap<MessageHandle, Stored>,
    bytes: u64,
    pub(crate) faults: Faults,
}

/// The reference count and the size of one message.
#[derive(Clone, Copy, Debug)]
struct Stored {
    references: u32,
    /// Topic, properties and payload, in bytes.
    size: u32,
}

impl Messages {
    pub(crate) fn new(next: MessageHandle) -> Self {
        Self { next, stored: PagedMap::default(), bytes: 0, faults: Faults::default() }
    }

    /// The key under which the next message will be put into the message store.
    pub(crate) fn next(&self) -> MessageHandle {
        self.next
    }

    /// Allocates the handle for a new message.
    pub(crate) fn allocate_handle(&mut self) -> MessageHandle {
        let handle = self.next;
        self.next = MessageHandle(handle.0 + 1);
        handle
    }

    /// Adds `references` to a message's count. `size` is the message's size in bytes.
    pub(crate) fn add_references(&mut self, handle: MessageHandle, size: u32, references: u32) {
        if let Some(stored) = self.stored.get_mut(&handle) {
            stored.references += references;
        } else {
            self.bytes += u64::from(size);
            self.stored.insert(handle, Stored { references, size });
        }
    }

    /// Removes one reference to a message. After the last one, tells the node to free the message, unless it is stored for on-disk queues.
    pub(crate) fn release(&mut self, handle: MessageHandle, effects: &mut Effects) {
        let Some(stored) = self.faults.expect(self.stored.get_mut(&handle), FaultKind::Message) else {
            return;
        };
        self.faults.decrease(&mut stored.references, FaultKind::Message);
        if stored.references == 0 {
            self.bytes -= u64::from(stored.size);
            self.stored.remove(&handle);
            if !handle.is_in_backlog() {
                effects.push(Effect::Release { handle });
            }
        }
    }

    pub(crate) fn references(&self, handle: MessageHandle) -> u32 {
        self.stored.get(&handle).map_or(0, |stored| stored.references)
    }

    pub(crate) fn contains(&self, handle: MessageHandle) -> bool {
        self.stored.contains_key(&handle)
    }

    pub(crate) fn len(&self) -> usize {
        self.stored.len()
    }

    /// Bytes of topics, properties and payloads, each message counted once.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Handles and their reference counts.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (MessageHandle, u32)> {
        self.stored.iter().map(|(handle, stored)| (*handle, stored.references))
    }

    /// The sum of the sizes, computed from scratch.
    pub(crate) fn recompute_bytes(&self) -> u64 {
        self.stored.values().map(|stored| u64::from(stored.size)).sum()
    }
}
