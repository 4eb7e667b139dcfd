//! Counts the references of the state to each stored message.
//!
//! A store outside keeps the bytes. It follows the effects: `Store` once, before the first delivery, and `Release` after the last
//! reference. The counts are derived from the sessions when a state is loaded; only the next handle is stored.
//!
//! Items on disk are not counted. A message of a backlog is counted while it is in a head or a window, and is never released.

use crate::values::collections::paged_map::PagedMap;
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::faults::{FaultKind, Faults};
use crate::values::message::MessageHandle;

/// Handles and their reference counts: bounded by the limits of the sessions' queues and windows.
#[derive(Clone, Debug)]
pub(crate) struct Messages {
    next: MessageHandle,
    stored: PagedMap<MessageHandle, Stored>,
    bytes: u64,
    pub(crate) faults: Faults,
}

/// A stored message.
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

    /// The handle that the next message will get.
    pub(crate) fn next(&self) -> MessageHandle {
        self.next
    }

    /// Uses up the next handle.
    pub(crate) fn name(&mut self) -> MessageHandle {
        let handle = self.next;
        self.next = MessageHandle(handle.0 + 1);
        handle
    }

    /// Adds references to a message of this size.
    pub(crate) fn refer(&mut self, handle: MessageHandle, size: u32, references: u32) {
        if let Some(stored) = self.stored.get_mut(&handle) {
            stored.references += references;
        } else {
            self.bytes += u64::from(size);
            self.stored.insert(handle, Stored { references, size });
        }
    }

    /// Removes one reference; the last one releases the message.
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
