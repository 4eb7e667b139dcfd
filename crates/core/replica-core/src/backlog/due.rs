//! The leader reads delayed messages and dead jobs when they are due, and proposes them.

use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_broker::{Broker, DueMessage, MessageHandle, PublishDue};

use super::AGAIN;
use super::source::BacklogSource;
use crate::Moment;

/// Most messages of one command, and the bytes after which no other is added. They bound how long its entry delays other clients.
const MESSAGES: usize = 128;
const BYTES: u64 = 1 << 20;

/// Reads the due messages. A message that cannot be read now is left out, and holds up no other.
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

/// One command at a time, so that messages keep their order.
#[derive(Debug, Default)]
pub(super) enum DueTurn {
    #[default]
    Free,
    Reading,
    /// With the first message of the command, if it has one.
    Proposed(Option<MessageHandle>, Moment),
}

impl DueTurn {
    /// What has to be read after an entry.
    pub(super) fn follow(&mut self, now: Moment, broker: &Broker) -> Vec<DueMessage> {
        let waits =
            |handle| broker.disk_reads().due_messages().take(2 * MESSAGES).any(|due| due.handle == handle);
        match *self {
            Self::Reading => return Vec::new(),
            Self::Proposed(first, at) if now - at < AGAIN && first.is_none_or(waits) => return Vec::new(),
            Self::Free | Self::Proposed(..) => {}
        }
        let mut bytes = 0;
        let fits = |due: &DueMessage| (bytes < BYTES, bytes += u64::from(due.size)).0;
        let due = Vec::from_iter(broker.disk_reads().due_messages().take(MESSAGES).take_while(fits));
        *self = if due.is_empty() { Self::Free } else { Self::Reading };
        due
    }

    pub(super) fn read(&mut self, now: Moment, command: &PublishDue) {
        *self = Self::Proposed(command.messages.first().map(|(_, handle, _)| *handle), now);
    }
}
