//! [`Ack`]: one acknowledgement of a client, or of its node in the client's place.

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
    /// The front end ends a handshake of any QoS, which frees its place in the window. If it could not deliver the message, the reason is
    /// the [code](Undelivered::code) of why.
    Discard,
    /// The ACL or its token denies the client this message now, and it was not sent. It counts as complete too; one from a shared subscription
    /// goes back to the other consumers.
    Withheld,
    /// Takes the place of the last two, with the reasons of Discard, for a QoS 2 message that may have been sent before. The client may
    /// hold its identifier, and would drop the next message with it as a duplicate. So it acts as PUBREC, and PUBREL ends the handshake.
    /// From cluster version 6 on, a denied message of a shared subscription goes back too: it had better arrive twice than never.
    LeftOut,
    /// The front end has written a batch at QoS 0 ([`ServerPacket::Replaying`](crate::values::effect::ServerPacket::Replaying)). The identifier has no meaning.
    Replayed,
    /// The client has not answered a [`ServerPacket::FreeId`](crate::values::effect::ServerPacket::FreeId) for long. The identifier has no meaning.
    Overdue,
}

/// One acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Ack {
    /// The acknowledgement's kind.
    pub kind: AckKind,
    /// The packet identifier: the client's for PubRel, else ours.
    pub packet_id: PacketId,
    /// The client's reason code; `Success` in 3.x.
    pub reason: ReasonCode,
}

impl Ack {
    /// Why the message that this acknowledgement completes was not delivered, if it was not.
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
