//! [`PublishDue`]: messages that wait on disk and have to be published now. `apply` has neither their topics nor their payloads, so the
//! leader reads them. Each is published in the entry that ends its wait, so a late or repeated command changes nothing.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::gate::inbound::COPIES_IN_AN_ENTRY;
use crate::receivers::disk_reads::due::Due;
use crate::values::capability::Capability;
use crate::values::effect::effects::Effects;
use crate::values::message::{Message, MessageHandle};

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
