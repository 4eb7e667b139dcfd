//! Full queues because of which publishers are refused ([`WhenQueueFull::Refuse`](crate::values::settings::WhenQueueFull::Refuse)), and for how long.
//!
//! ```text
//!                                        its client has taken nothing, or is away, for a minute
//!   finds no room ──► publishers wait ────────────────────────────────────────────────────────► messages are dropped
//!                            ▲                                                                             │
//!                            └─────────────────────── its client takes a message ──────────────────────────┘
//! ```
//!
//! Publishers slow down to the speed of a slow client, and a short absence costs no message. Nobody waits for a client that is dead or
//! stuck. The minute counts from when the client left, so that many clients that left long ago do not delay publishers one after the other.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::receiver::QueueName;
use crate::values::timestamp::Timestamp;

/// A queue that was full when a message came.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FullQueue {
    /// When the queue's client was last seen to take a message, or left.
    pub since: Timestamp,
    /// The queue's count of taken messages at that time.
    pub taken: u64,
}

/// The known full queues.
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

    /// The queue is gone, and its name may be used again.
    pub(crate) fn forget(&mut self, name: QueueName) {
        self.by_name.remove(&name);
    }

    pub(crate) fn digest(&self) -> u64 {
        self.iter().fold(0, |digest, (name, full)| {
            let mixer = DigestHasher::new(DigestKind::FullQueue);
            let mixer = match name {
                QueueName::Session(slot) => mixer.word(1).word(u64::from(slot.0)),
                QueueName::Group(id) => mixer.word(2).word(id.0),
            };
            digest ^ mixer.word(full.since.0).word(full.taken).finish()
        })
    }
}
