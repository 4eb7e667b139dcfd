//! A PUBLISH as the log carries it, and the outcomes of the other ways to publish.

use alloc::boxed::Box;

use quartet_packet::{PacketId, ReasonCode, Utf8String};

use crate::values::connection_id::ConnectionId;
use crate::values::limit::Limit;
use crate::values::message::Message;
use crate::values::receiver::SessionSlot;

/// The verdict of the front end's rules (a token's claims, quotas) on a PUBLISH. The ACL is checked here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PublishVerdict {
    /// Route the message.
    Admit,
    /// Answer with this code, unless the identifier is already held: a refusal must not break a handshake.
    Refuse(ReasonCode),
}

/// A message at QoS 1 or 2, or one at QoS 0 that takes the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Publish {
    /// The publisher's connection.
    pub connection: ConnectionId,
    /// The publisher's session, from CONNACK.
    pub session: SessionSlot,
    /// The publisher's packet identifier; `None` at QoS 0.
    pub packet_id: Option<PacketId>,
    /// The message, with the QoS of the handshake.
    pub message: Message,
    /// The front end's verdict.
    pub verdict: PublishVerdict,
    /// The DUP flag. The log has it from cluster version 4 on.
    pub dup: bool,
    /// The message's idempotency key, at QoS 1 or 2. Only a cluster with the setting `idempotency_keys` is sent one.
    pub key: Option<Box<Utf8String>>,
}

/// The result of a [`PublishOnce`](crate::commands::publish_once::PublishOnce).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PublishOutcome {
    /// The message is published.
    Published,
    /// The message was published before with this key.
    Repeated,
    /// Another message was published with this key.
    KeyInUse,
    /// A limit refuses the message. The key stays unused.
    Refused(Limit),
    /// The ACL, a ban or the state of its user forbids it.
    Denied,
    /// There is no room for the key.
    TooManyKeys,
}

impl PublishOutcome {
    /// Whether the message is refused now, and may pass later.
    #[must_use]
    pub fn is_temporary(self) -> bool {
        matches!(self, Self::Refused(_) | Self::TooManyKeys)
    }
}

/// What became of a saved message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SavedOutcome {
    /// It is published.
    Published,
    /// It was published before.
    Repeated,
    /// The ACL, a ban or the state of its user forbids it.
    Denied,
    /// It has expired, or a newer timer has taken its place.
    Outdated,
    /// It has to wait for this limit; with `None`, for room among the idempotency keys.
    Waits(Option<Limit>),
}

/// The answer to a [`Relay`](crate::commands::relay::Relay).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Relayed {
    /// The number of steps that were taken, counted from the first.
    pub steps: u32,
    /// The limit that has refused the next one. Without one, the rest has only to be proposed again.
    pub limit: Option<Limit>,
}

/// Why a message with a key is not published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum KeyRefusal {
    /// It was published before.
    Repeated,
    /// The key was used for other content.
    OtherContent,
    /// All keys are younger than they are promised to become, and fill their room.
    NoRoom,
}
