//! A PUBLISH as the log carries it, and the outcomes of the other ways to publish.

use alloc::boxed::Box;

use quartet_packet::{PacketId, ReasonCode, Utf8String};

use crate::values::connection_id::ConnectionId;
use crate::values::limit::Limit;
use crate::values::message::Message;
use crate::values::receiver::SessionSlot;
use crate::values::waiting::LineTurn;

/// The result of the checks (token claims, quotas) that the publisher's node runs before proposing a PUBLISH. `apply` checks the ACL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PublishVerdict {
    /// The node's checks have passed, so the message may be routed to subscribers.
    Admit,
    /// Reject the message with this code. Ignored if the packet identifier already has an open QoS 2 handshake, which must complete.
    Refuse(ReasonCode),
    /// A resend that has only a topic alias of an earlier connection, so the message is a placeholder. It is a duplicate if its packet
    /// identifier is held, and is refused with [`STALE_ALIAS_CODE`](Self::STALE_ALIAS_CODE) otherwise.
    StaleAlias,
}

impl PublishVerdict {
    /// At any other error in PUBREC, Paho for Java closes its connection and resends the message for ever.
    pub const STALE_ALIAS_CODE: ReasonCode = ReasonCode::UnspecifiedError;

    /// A bridge refuses a message of the other broker with this code if nobody wants it. With any other code, the message becomes one of
    /// the link's dead letters.
    pub const UNWANTED_CODE: ReasonCode = ReasonCode::UnspecifiedError;
}

/// The command for a client's PUBLISH: any message at QoS 1 or 2, or a QoS 0 message that must go through the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Publish {
    /// The publisher's connection.
    pub connection: ConnectionId,
    /// The index of the publisher's session, which the connection learned when its CONNECT was accepted.
    pub session: SessionSlot,
    /// The publisher's packet identifier; `None` at QoS 0.
    pub packet_id: Option<PacketId>,
    /// The message, with the QoS at which the client published it.
    pub message: Message,
    /// Whether the message has passed the checks that the publisher's node runs before proposing it, such as token claims and quotas.
    pub verdict: PublishVerdict,
    /// The DUP flag. It is recorded in the log since cluster version 4.
    pub dup: bool,
    /// The message's idempotency key. It is set only at QoS 1 or 2, and only if the cluster has keys, as each has from
    /// cluster version 9 on.
    pub key: Option<Box<Utf8String>>,
    /// How the client has sent the topic and the key.
    pub marks: PublishMarks,
}

/// Facts about the packet behind a [`Publish`]. Nodes set them from cluster version 7 on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct PublishMarks {
    /// A resend that had only a topic alias. The alias may have meant another topic on the connection of the original, so the message is
    /// a duplicate whenever its packet identifier is held. Only nodes before 0.9.0 resolve such an alias, and set this.
    pub is_resent_by_alias: bool,
    /// The idempotency key is a user property of the message, so the log does not store it a second time.
    pub has_key_in_properties: bool,
    /// How the message stands to those of its connection that wait for room. This and the following marks need cluster version 9.
    pub turn: LineTurn,
    /// Its Message Expiry Interval has passed while it waited. So it is only acknowledged.
    pub has_expired: bool,
    /// A newer retained value of its client has passed it while it waited. So it is delivered, but not retained.
    pub is_outdated: bool,
    /// Its client would rather be refused than wait for room.
    pub is_refused_when_full: bool,
}

impl Publish {
    /// Copies the command out of the buffer that it was read from, which a message that waits would otherwise keep in memory.
    #[must_use]
    pub fn detach(self) -> Self {
        let message = self.message.detach();
        let key = self.key.map(|key| Box::new(key.detach()));
        Self { message, key, ..self }
    }
}

/// The result of a publish request with an idempotency key ([`PublishOnce`](crate::commands::publish_once::PublishOnce)), such as one over
/// HTTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PublishOutcome {
    /// The message is published, and so many receivers have got or keep it. `None` for a delayed message, which finds them later.
    Published(Option<u32>),
    /// The same message was already published with this idempotency key, and is not published again.
    Repeated,
    /// A different message was already published with this idempotency key.
    KeyInUse,
    /// The message was rejected at a limit. Its idempotency key stays unused.
    Refused(Limit),
    /// The message was denied by the ACL or a ban, or because its user has lost access, for example by being disabled.
    Denied,
    /// The table of idempotency keys is full.
    TooManyKeys,
}

impl PublishOutcome {
    /// Whether this very command has published the message.
    #[must_use]
    pub fn is_published(self) -> bool {
        matches!(self, Self::Published(_))
    }

    /// Whether the message was rejected for a temporary reason, so that a retry may succeed.
    #[must_use]
    pub fn is_temporary(self) -> bool {
        matches!(self, Self::Refused(_) | Self::TooManyKeys)
    }
}

/// The result of republishing a message that was recovered from a failed site after a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SavedOutcome {
    /// The message was published.
    Published,
    /// The message had already been published, and is not published again.
    Repeated,
    /// The message was denied by the ACL or a ban, or because its user has lost access, for example by being disabled.
    Denied,
    /// The message has expired, or a newer delayed message with the same key has replaced it.
    Outdated,
    /// The message must be retried later because of this limit. `None` means that the table of idempotency keys is full.
    Waits(Option<Limit>),
}

/// Tells a bridge how much of its request to publish or dead-letter messages ([`Relay`](crate::commands::relay::Relay)) was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Relayed {
    /// How many items of the bridge's request were applied, counted from the first. The bridge must propose the rest again.
    pub steps: u32,
    /// The limit that blocked the rest of the bridge's request. With `None`, any remaining items can be proposed again at once.
    pub limit: Option<Limit>,
    /// Set if the link can wait in line for that room, with [`AwaitRoom`](crate::AwaitRoom). Since cluster version 9.
    pub can_wait: Option<BlockedMessage>,
}

/// The message of a link's step for which there is no room yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BlockedMessage {
    /// Its index among the messages of the step.
    pub index: u32,
    /// Whether the link waits for the same room already, with another message.
    pub is_awaited: bool,
}

/// Why a message with an idempotency key is not published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum KeyRefusal {
    /// The same message was already published with this key.
    Repeated,
    /// The key was already used for a message with different content.
    OtherContent,
    /// The key table is full, and no key can be evicted because all are within their guaranteed lifetime.
    NoRoom,
}

/// What a retry has done with one of the cluster's dead letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RetryOutcome {
    /// It is published, or back with its receiver.
    Sent,
    /// It is deleted: it has expired, its idempotency key shows that it was published, or a newer delayed message has replaced it.
    Obsolete,
    /// There is no such letter any more.
    Gone,
    /// It stays, since its client is still denied, or all its subscribers are.
    Denied,
    /// It stays, since the receiver from which it was taken has ended or unsubscribed.
    NoReceiver,
    /// It stays, and so do those behind it, since this limit is reached. `None` stands for the memory of idempotency keys.
    NoRoom(Option<Limit>),
}
