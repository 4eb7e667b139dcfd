//! When delayed messages and dead letters of work queues are due, the leader reads them from disk and proposes to publish them.

use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_broker::{Broker, DueMessage, MessageHandle, PublishDue};

use super::RETRY_INTERVAL;
use super::source::BacklogSource;
use crate::Moment;

/// A `PublishDue` command is full at this many messages or bytes. The limits bound how long its log entry delays other clients.
const MAX_MESSAGES: usize = 2048;
const MAX_BYTES: u64 = 1 << 20;

/// Reads the delayed messages and dead letters that are due to be published. One that cannot be read now is skipped, so that it does not
/// block the others.
pub(super) fn read_due<S: BacklogSource>(
    due: Vec<DueMessage>,
    source: &mut S,
) -> Result<PublishDue, S::Error> {
    let mut messages = Vec::new();
    for DueMessage { due, handle, .. } in due {
        messages.extend(source.message(handle)?.map(|message| (due, handle, Arc::unwrap_or_clone(message))));
    }
    Ok(PublishDue { messages })
}

/// The leader's progress in reading and proposing the delayed messages and dead letters that are due. It handles one batch at a time, so
/// that messages keep their order.
#[derive(Debug, Default)]
pub(super) enum DueRead {
    #[default]
    Idle,
    Reading,
    /// The messages were read and proposed, and the leader waits for the command to be applied. Holds the first message, which then stops
    /// being due, and the time of the proposal, for a retry.
    Proposed(Option<MessageHandle>, Moment),
}

impl DueRead {
    /// Returns the due messages to read now. Returns none while the previous read is still running or waiting to be applied.
    pub(super) fn next_reads(&mut self, now: Moment, broker: &Broker) -> Vec<DueMessage> {
        let waits = |handle| {
            broker.disk_reads().due_messages().take(2 * MAX_MESSAGES).any(|due| due.handle == handle)
        };
        match *self {
            Self::Reading => return Vec::new(),
            Self::Proposed(first, at) if now - at < RETRY_INTERVAL && first.is_none_or(waits) => {
                return Vec::new();
            }
            Self::Idle | Self::Proposed(..) => {}
        }
        let mut bytes = 0;
        let fits = |due: &DueMessage| (bytes < MAX_BYTES, bytes += u64::from(due.size)).0;
        let due = Vec::from_iter(broker.disk_reads().due_messages().take(MAX_MESSAGES).take_while(fits));
        *self = if due.is_empty() { Self::Idle } else { Self::Reading };
        due
    }

    pub(super) fn finish_read(&mut self, now: Moment, command: &PublishDue) {
        *self = Self::Proposed(command.messages.first().map(|(_, handle, _)| *handle), now);
    }
}
