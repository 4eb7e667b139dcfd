//! [`PublishDue`]: publishes delayed messages that are due, and the dead letters of failed jobs.
//!
//! The topics and payloads of these messages are only on disk, which `apply` cannot read, so the leader reads and proposes them. Each
//! message stops waiting in the same log entry that publishes it, so a late or repeated command changes nothing.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::gate::inbound::MAX_COPIES_PER_ENTRY;
use crate::receivers::disk_reads::due::Due;
use crate::values::effect::effects::Effects;
use crate::values::message::{Message, MessageHandle};
use crate::values::old_rule::OldRule;

/// Due delayed messages and failed jobs that the leader has read from disk, in the order in which they are published.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PublishDue {
    /// For each message: why it is due, its handle in the store, and its content. The proposer keeps the list short.
    pub messages: Vec<(Due, MessageHandle, Message)>,
}

impl PublishDue {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let before = broker.counts.counters.accounts.matched;
        for (due, handle, message) in self.messages {
            if !broker.cluster.replays(OldRule::BeforeTurns)
                && broker.counts.counters.accounts.matched - before >= MAX_COPIES_PER_ENTRY
            {
                return;
            }
            match due {
                Due::Delayed => broker.publish_delayed(handle, message, effects),
                Due::DeadLetter { queue, key } => {
                    broker.publish_dead_letter((queue, key), handle, message, effects)
                }
            }
            if broker.is_entry_at_copy_limit() {
                return;
            }
        }
    }
}
