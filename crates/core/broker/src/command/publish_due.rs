//! [`PublishDue`]: messages that wait on disk and have to be published now. `apply` has neither their topics nor their payloads, so the
//! leader reads them. Each is published in the entry that ends its wait, so a late or repeated command changes nothing.

use alloc::vec::Vec;

use crate::{
    Broker, COPIES_IN_AN_ENTRY, Capability, DiskReads, Effects, Message, MessageHandle, SessionSlot,
};

/// Why a message is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Due {
    /// The message's delay is over.
    Delayed,
    /// The message is the first job of a key queue, and has failed for good.
    DeadLetter {
        /// The link of the job's work queue.
        queue: SessionSlot,
        /// The key of the job's key queue.
        key: u64,
    },
}

/// A message that the leader has to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DueMessage {
    /// Why.
    pub due: Due,
    /// The message.
    pub handle: MessageHandle,
    /// Topic, properties and payload, in bytes.
    pub size: u32,
}

/// Messages that the leader has read, in their order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PublishDue {
    /// The proposer keeps the list short.
    pub messages: Vec<(Due, MessageHandle, Message)>,
}

impl PublishDue {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let before = broker.counts.counters.accounts.matched;
        for (due, handle, message) in self.messages {
            if broker.cluster.has(Capability::Turns)
                && broker.counts.counters.accounts.matched - before >= COPIES_IN_AN_ENTRY
            {
                return;
            }
            match due {
                Due::Delayed => broker.publish_delayed(handle, message, effects),
                Due::DeadLetter { queue, key } => broker.bury((queue, key), handle, message, effects),
            }
            if broker.is_entry_full() {
                return;
            }
        }
    }
}

impl DiskReads<'_> {
    /// The messages that wait for a [`PublishDue`]. Dead letters come first: each holds up a key.
    pub fn due_messages(self) -> impl Iterator<Item = DueMessage> {
        self.dead_jobs().chain(self.due_delayed())
    }
}
