//! The delayed messages and failed jobs on disk that must be published now.

use crate::mutant;
use crate::receivers::disk_reads::DiskReads;
use crate::values::message::MessageHandle;
use crate::values::receiver::SessionSlot;

/// The reason why a stored message must be published now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Due {
    /// The message's delay is over.
    Delayed,
    /// The message is a permanently failed job, which must be published as a dead letter. Until then it blocks the later jobs with the same
    /// ordering key.
    DeadLetter {
        /// The session slot of the job's work queue.
        queue: SessionSlot,
        /// The hash of the job's ordering key.
        key: u64,
    },
}

/// A stored message that the leader must read, so that it can be published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DueMessage {
    /// Why the message must be published now.
    pub due: Due,
    /// Identifies the message in the message store.
    pub handle: MessageHandle,
    /// The size of the message's topic, properties and payload, in bytes.
    pub size: u32,
}

impl DiskReads<'_> {
    /// The messages that the leader must now read from disk and propose in a [`PublishDue`](crate::commands::publish_due::PublishDue).
    /// Failed jobs come before delayed messages, because each blocks the later jobs with the same ordering key.
    pub fn due_messages(self) -> impl Iterator<Item = DueMessage> {
        self.dead_jobs().chain(self.due_delayed())
    }

    /// The delayed messages whose delay is over, earliest first.
    pub(crate) fn due_delayed(self) -> impl Iterator<Item = DueMessage> {
        let is_early = mutant!(self.cluster.mutants, DelayIgnored);
        let due =
            self.store.delayed.in_due_order_after(None, &self.cluster.calendar).take_while(move |delayed| {
                delayed.due_time(&self.cluster.calendar) <= self.cluster.time || is_early
            });
        due.map(|delayed| DueMessage { due: Due::Delayed, handle: delayed.handle(), size: delayed.size })
    }

    /// The permanently failed jobs whose messages the leader must read to publish them as dead letters.
    pub(crate) fn dead_jobs(self) -> impl Iterator<Item = DueMessage> {
        self.receivers.collectors.queues_with_pending_work().flat_map(|(slot, queue)| {
            let dead = queue
                .indexes
                .dead
                .iter()
                .filter_map(|(_, key)| Some((*key, queue.key_queues.get(key)?.jobs.front()?)));
            dead.map(move |(key, job)| DueMessage {
                due: Due::DeadLetter { queue: slot, key },
                handle: job.handle,
                size: job.size,
            })
        })
    }
}
