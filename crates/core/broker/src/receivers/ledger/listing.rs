//! Lists for operators which receivers and users store the most.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::receivers::collectors::Collector;
use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::limits::leaves_room_for_others;
use crate::receivers::queue::rules::QueueLimits;
use crate::values::amount::{Amount, weight};
use crate::values::receiver::{QueueName, Receiver};

/// The receiver or user to which stored bytes are charged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Owner {
    /// The bytes are queued for this receiver.
    Receiver(Receiver),
    /// The bytes are the delayed messages of this user. The name is empty for anonymous publishers.
    Delayed(Arc<str>),
}

/// The storage use and the limits of one receiver, or of one user's delayed messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holding {
    /// The receiver or user to which the messages are charged.
    pub owner: Owner,
    /// The number of the owner's messages.
    pub messages: u64,
    /// The total size of the messages' topics, properties and payloads.
    pub bytes: u64,
    /// The number of the owner's messages that are not in memory.
    pub on_disk: u64,
    /// The owner's limits.
    pub limits: QueueLimits,
    /// Whether the budget stops the owner early, so that some of it stays free for others.
    pub leaves_room_for_others: bool,
}

impl Holding {
    /// The bytes charged to the disk budget: the size of the messages plus a fixed overhead for each.
    #[must_use]
    pub fn weight(&self) -> u64 {
        weight(self.messages, self.bytes)
    }
}

impl Ledger<'_> {
    /// Up to `max` receivers and users that store the most bytes, largest first. Short queues that are being read are omitted.
    #[must_use]
    pub fn largest(&self, max: usize) -> Vec<Holding> {
        // The size index is only approximately sorted, so take extra candidates and sort them exactly.
        let candidates = self.longest().take(max.saturating_mul(4)).chain(self.beyond_queues(max));
        let sizes =
            candidates.map(|name| (name, self.size_charged_to(name))).filter(|(_, size)| size.messages > 0);
        // There may be thousands of streams and work queues, so only the largest are described.
        let mut receivers = Vec::from_iter(sizes.map(|(name, size)| (Reverse(size.bytes), name)));
        receivers.sort_unstable();
        receivers.dedup();
        let delayed = self.store.delayed.owners_largest_first().take(max).map(|user| {
            let Amount { messages, bytes } = self.store.delayed.size_of_owner(user);
            Holding {
                owner: Owner::Delayed(Arc::clone(user)),
                messages,
                bytes,
                on_disk: messages,
                limits: self.delayed_limits(user),
                leaves_room_for_others: true,
            }
        });
        let all = receivers.into_iter().take(max).filter_map(|(_, name)| self.holding(name)).chain(delayed);
        let mut all = Vec::from_iter(all.filter(|holding| holding.messages > 0));
        all.sort_by_key(|holding| Reverse(holding.bytes));
        all.truncate(max);
        all
    }

    /// The storage use and the limits of one receiver. `None` if there is no such receiver.
    #[must_use]
    pub fn holding(&self, name: QueueName) -> Option<Holding> {
        let (receiver, collector) = match name {
            QueueName::Session(slot) => {
                (self.receivers.sessions.get(slot)?.receiver(), self.receivers.collectors.get(slot))
            }
            QueueName::Group(id) => (self.receivers.groups.get(id)?.receiver(), None),
        };
        let Amount { messages, bytes } = self.size_charged_to(name);
        let on_disk = self
            .receivers
            .queue(name)?
            .on_disk()
            .plus(collector.map(Collector::size_on_disk).unwrap_or_default())
            .messages
            .min(messages);
        let limits = self.limits(name);
        Some(Holding {
            leaves_room_for_others: leaves_room_for_others(receiver.kind, limits),
            owner: Owner::Receiver(receiver),
            messages,
            bytes,
            on_disk,
            limits,
        })
    }

    /// The number of a user's delayed messages.
    #[must_use]
    pub fn delayed_of(&self, user: &str) -> u64 {
        self.store.delayed.size_of_owner(user).messages
    }
}
