//! [`MessageId`]: the name of a message for its receivers, by which a program that has restarted knows what it has done already.
//!
//! A handle cannot be that name. A message gets another one when it moves to disk, and handles repeat after a restore.
//!
//! The id of a published message follows from its command alone. So `quartet site rejoin` finds it in an old log, without the state.

use core::fmt;
use core::num::NonZeroU64;

use crate::values::connection_id::{CommandNumber, ConnectionId, Origin};
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::key::PublishKey;
use crate::values::message::{Message, MessageHandle};

/// The user property by which a client asks for ids, and that carries them.
pub const MESSAGE_ID: &str = "message-id";

/// One history of one cluster. A restore, a recovery and a promotion each begin a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Era(pub NonZeroU64);

/// It never names two messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MessageId {
    /// The era in which the message was published, or a hash of that and its source.
    pub era: Era,
    /// The number of its command or request. A message that the cluster has made has that of its first handle.
    pub number: u64,
}

impl Era {
    /// The bytes of an era that count. Each stored message has them, and two eras of one consumer are equal once in 2^48.
    pub const BYTES: usize = 6;

    /// The id of the message in a numbered command.
    #[must_use]
    pub fn of_command(self, origin: Origin, number: CommandNumber) -> MessageId {
        MessageId { era: Self::of_hash(self.with(origin)), number: number.0 }
    }

    /// The id of the message in a request over HTTP. The key keeps apart what one requester sends.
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
    /// Reads an id as it is shown.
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
    /// The id of the message under this handle. One that was stored before cluster version 6 has none of its own. It gets one that is unique
    /// too, but that changes with its handle and with the era.
    #[must_use]
    pub fn id_at(&self, handle: MessageHandle, era: Era) -> MessageId {
        self.id.unwrap_or(MessageId { era, number: handle.number() })
    }
}
