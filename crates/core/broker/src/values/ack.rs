//! [`Ack`]: an acknowledgement from a client, or from the client's node on its behalf.

use quartet_packet::{PacketId, ReasonCode};

use crate::values::undelivered::Undelivered;

/// The kind of an acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AckKind {
    /// The client has received a QoS 1 message.
    PubAck,
    /// The client has received a QoS 2 message.
    PubRec,
    /// The client releases its own QoS 2 message.
    PubRel,
    /// The client completes the handshake of a QoS 2 message that the broker sent.
    PubComp,
    /// The client's node ends a handshake of any QoS, which frees a slot in the in-flight window. If the node could not deliver the
    /// message, the reason [code](Undelivered::code) says why.
    Discard,
    /// The node did not send the message, because the ACL or the client's token now denies it. The handshake ends. A message from a shared
    /// subscription is returned to the other members.
    Withheld,
    /// Replaces `Discard` and `Withheld` for a QoS 2 message that may have been sent before, with the reason codes of `Discard`.
    ///
    /// The client may still hold the packet identifier, and would drop the next message that uses it as a duplicate. So this kind acts as
    /// PUBREC, and a PUBREL ends the handshake. Since cluster version 6, a denied message from a shared subscription is also returned to
    /// the other members, because a duplicate is better than a loss.
    LeftOut,
    /// The node has written a batch of QoS 0 messages to the client, and is ready for the next batch (see `ServerPacket::Replaying`). The
    /// packet identifier is unused.
    Replayed,
    /// The client has not answered the PUBREL of a `ServerPacket::FreeId` in time. The packet identifier is unused.
    Overdue,
}

/// An acknowledgement as the log carries it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Ack {
    /// The acknowledgement's kind.
    pub kind: AckKind,
    /// The packet identifier. The client chose it for `PubRel`, and the broker for the other kinds.
    pub packet_id: PacketId,
    /// The reason code. For a packet from an MQTT 3.x client it is always `Success`.
    pub reason: ReasonCode,
}

impl Ack {
    /// Returns why the acknowledged message was not delivered. `None` if the acknowledgement reports no failed delivery.
    #[must_use]
    pub fn undelivered(self) -> Option<Undelivered> {
        match self.kind {
            AckKind::Withheld => Some(Undelivered::ReceiverDenied),
            _ if !self.reason.is_error() => None,
            AckKind::Discard | AckKind::LeftOut => Some(Undelivered::of_code(self.reason)),
            AckKind::PubAck | AckKind::PubRec => Some(Undelivered::Refused),
            AckKind::PubRel | AckKind::PubComp | AckKind::Replayed | AckKind::Overdue => None,
        }
    }
}
