//! Tracks the full queues that block publishers ([`WhenQueueFull::Refuse`](crate::values::settings::WhenQueueFull::Refuse)), and how long
//! each queue has made no progress. That rule exists only before cluster version 9, so this stays only to apply old logs.
//!
//! ```text
//!                                        its client has taken nothing, or is away, for a minute
//!   queue is full ──► publishers wait ────────────────────────────────────────────────────────► messages are dropped
//!                            ▲                                                                             │
//!                            └─────────────────────── its client takes a message ──────────────────────────┘
//! ```
//!
//! Publishers slow down to the speed of a slow client, and no message is lost during a short disconnect. No publisher waits for a client
//! that is dead or stuck. The minute starts when the client disconnects. Otherwise many clients that left long ago would each delay the
//! publishers for a minute.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::receiver::QueueName;
use crate::values::timestamp::Timestamp;

/// The last known progress of a queue that was full when a message arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FullQueue {
    /// When the queue's client was last seen to take a message, or when it disconnected.
    pub since: Timestamp,
    /// How far the client had consumed the queue at the time `since`, as a rising counter. While it stays the same, the client has made no
    /// progress.
    pub taken: u64,
}

/// The full queues that have made publishers wait, each with its last progress, so that the wait for a stuck client can end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FullQueues {
    pub(crate) by_name: BTreeMap<QueueName, FullQueue>,
}

impl FullQueues {
    pub(crate) fn restored(queues: Vec<(QueueName, FullQueue)>) -> Self {
        Self { by_name: queues.into_iter().collect() }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (QueueName, FullQueue)> {
        self.by_name.iter().map(|(name, full)| (*name, *full))
    }

    pub(crate) fn clear(&mut self) {
        self.by_name.clear();
    }

    /// Forgets a deleted queue, because a new queue may reuse its name.
    pub(crate) fn forget(&mut self, name: QueueName) {
        self.by_name.remove(&name);
    }

    pub(crate) fn digest(&self) -> u64 {
        self.iter().fold(0, |digest, (name, FullQueue { since, taken })| {
            let mixer = DigestHasher::new(DigestKind::FullQueue);
            let mixer = match name {
                QueueName::Session(slot) => mixer.word(1).word(u64::from(slot.0)),
                QueueName::Group(id) => mixer.word(2).word(id.0),
            };
            digest ^ mixer.word(since.0).word(taken).finish()
        })
    }
}
