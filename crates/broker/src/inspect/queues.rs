//! The longest queues, for operators.

use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::{Backlog, Broker, QueueLimits, QueueName, Receiver};

/// One queue and its limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LongQueue {
    /// Whose it is.
    pub receiver: Receiver,
    /// Its messages.
    pub messages: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Those of them that are not in memory.
    pub on_disk: u64,
    /// Its limits.
    pub limits: QueueLimits,
}

impl Broker {
    /// Up to `most` queues with the most bytes, the longest first. Short queues that are being read are left out.
    #[must_use]
    pub fn longest_queues(&self, most: usize) -> Vec<LongQueue> {
        // The index is coarse, so some more are compared.
        let mut queues: Vec<_> =
            self.longest().take(most.saturating_mul(4)).filter_map(|name| self.long_queue(name)).collect();
        queues.sort_by_key(|queue| Reverse(queue.bytes));
        queues.truncate(most);
        queues
    }

    /// One queue.
    #[must_use]
    pub fn long_queue(&self, name: QueueName) -> Option<LongQueue> {
        let receiver = match name {
            QueueName::Session(slot) => self.sessions.get(slot)?.receiver(),
            QueueName::Group(id) => self.groups.get(id)?.receiver(),
        };
        let queue = self.queue(name)?;
        let on_disk = queue.backlog().map_or(0, Backlog::messages);
        Some(LongQueue {
            receiver,
            messages: queue.len(),
            bytes: queue.bytes(),
            on_disk,
            limits: self.limits_of(name),
        })
    }
}
