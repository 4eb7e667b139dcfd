//! The delayed messages and failed jobs on disk that must be published now.

use crate::mutant;
use crate::receivers::disk_reads::DiskReads;
use crate::values::message::MessageHandle;
use crate::values::receiver::SessionSlot;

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

impl DiskReads<'_> {
    /// The messages that wait for a [`PublishDue`](crate::commands::publish_due::PublishDue). Dead letters come first: each holds up a key.
    pub fn due_messages(self) -> impl Iterator<Item = DueMessage> {
        self.dead_jobs().chain(self.due_delayed())
    }

    /// The messages that the leader has to read, in their order.
    pub(crate) fn due_delayed(self) -> impl Iterator<Item = DueMessage> {
        let is_early = mutant!(self.cluster.mutants, DelayIgnored);
        let due = self
            .store
            .delayed
            .after(None, &self.cluster.calendar)
            .take_while(move |one| one.due_time(&self.cluster.calendar) <= self.cluster.time || is_early);
        due.map(|one| DueMessage { due: Due::Delayed, handle: one.handle(), size: one.size })
    }

    /// The jobs whose messages the leader has to read.
    pub(crate) fn dead_jobs(self) -> impl Iterator<Item = DueMessage> {
        self.receivers.collectors.queues().flat_map(|(slot, queue)| {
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
