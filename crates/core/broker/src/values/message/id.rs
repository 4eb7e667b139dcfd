//! [`MessageId`]: a stable id by which a receiver can recognise a message that it has already processed, for example after a restart.
//!
//! A `MessageHandle` cannot serve as this id: the handle changes when the message moves to disk, and handles repeat after a restore.
//!
//! A published message's id is derived from its log command alone. So when a failed site returns, `quartet site rejoin` can compute the ids
//! of the messages in its Raft log without the state.

use core::fmt;
use core::num::NonZeroU64;

use crate::values::connection_id::{CommandNumber, ConnectionId, Origin};
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::key::PublishKey;
use crate::values::message::{Message, MessageHandle};

/// The name of the user property with which a client requests message ids, and in which it receives them.
pub const MESSAGE_ID: &str = "message-id";

/// The first part of a message id. A cluster chooses a new value at each restore, recovery and failover to a standby site, so that ids stay
/// unique although its counters were rolled back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Era(pub NonZeroU64);

/// The unique id of a message, which receivers see as `ERA-NUMBER`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MessageId {
    /// The id's prefix, which differs after each restore or failover to another site. For a client's message, the node incarnation that
    /// proposed it is hashed in.
    pub era: Era,
    /// The sequence number of the command or HTTP request that published the message. A message that the cluster itself created uses the
    /// number under which it was first stored.
    pub number: u64,
}

impl Era {
    /// The stored size of a message id's prefix. It is short because every stored message has one. Two prefixes collide with a probability
    /// of 2^-48.
    pub const BYTES: usize = 6;

    /// Derives the id of a client's message from the node incarnation that proposed it and the sequence number of that command.
    #[must_use]
    pub fn of_command(self, origin: Origin, number: CommandNumber) -> MessageId {
        MessageId { era: Self::of_hash(self.with(origin)), number: number.0 }
    }

    /// Derives the id of a message published over HTTP. Its idempotency `key` distinguishes the messages of one requester.
    #[must_use]
    pub fn of_request(self, requester: ConnectionId, key: PublishKey) -> MessageId {
        MessageId {
            era: Self::of_hash(self.with(requester.origin()).bytes(&key.0)),
            number: requester.serial,
        }
    }

    fn with(self, Origin { node, boot }: Origin) -> DigestHasher {
        DigestHasher::new(DigestKind::Stream).word(self.0.get()).word(node.0).word(boot.0)
    }

    pub(crate) fn of_hash(hash: DigestHasher) -> Self {
        Self(NonZeroU64::new(hash.finish() >> (64 - 8 * Self::BYTES)).unwrap_or(NonZeroU64::MIN))
    }
}

impl MessageId {
    /// Parses the `ERA-NUMBER` form that `Display` writes. Returns `None` if `text` is malformed.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (era, number) = text.split_once('-').filter(|(era, _)| era.len() == 2 * Era::BYTES)?;
        Some(Self {
            era: Era(NonZeroU64::new(u64::from_str_radix(era, 16).ok()?)?),
            number: number.parse().ok()?,
        })
    }
}

impl fmt::Display for Era {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012x}", self.0)
    }
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.era, self.number)
    }
}

impl Message {
    /// Returns the id by which subscribers can detect a duplicate. A message from before cluster version 6 has none, so it gets a
    /// substitute built from its key in the store. The substitute is unique, but changes when the message moves to disk or the cluster is
    /// restored.
    #[must_use]
    pub fn id_at(&self, handle: MessageHandle, era: Era) -> MessageId {
        self.id.unwrap_or(MessageId { era, number: handle.number() })
    }
}
