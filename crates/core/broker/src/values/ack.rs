//! [`Ack`]: an acknowledgement from a client, or from the client's node on its behalf.

use core::num::NonZeroU16;

use quartet_packet::{PacketId, ReasonCode};

use crate::values::undelivered::Undelivered;

/// The kind of an acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AckKind {
    /// The client has received a QoS 1 message.
    PubAck,
    /// The client has received a QoS 2 message.
    PubRec,
    /// The client has sent PUBREL for a QoS 2 message that it published.
    PubRel,
    /// The client completes the handshake of a QoS 2 message that the broker sent.
    PubComp,
    /// Not an MQTT packet: the subscriber's node ends an in-flight delivery of any QoS itself, so that the next message can be sent. If the
    /// node could not deliver the message, the reason [code](Undelivered::code) says why.
    Discard,
    /// Not an MQTT packet: the subscriber's node reports that it did not send the message, because the ACL or the client's token now denies
    /// it. A message from a shared subscription goes to the other members, and any other becomes a dead letter.
    Withheld,
    /// Not an MQTT packet: the subscriber's node reports that it will not resend a QoS 2 message that an earlier connection may have
    /// received. The reason code says why, as for `Discard`.
    ///
    /// A client that got the skipped QoS 2 message earlier still holds its packet identifier, and would drop the next message with it as a
    /// duplicate. So the broker continues as after a PUBREC, and sends PUBREL. A denied message becomes a dead letter, and goes to no
    /// other member of a shared subscription [MQTT-4.8.2-5].
    LeftOut,
    /// Not an MQTT packet: the node has written a batch of retained or queued QoS 0 messages, and asks for the next. This provides
    /// back-pressure (see `ServerPacket::Replaying`). The packet identifier is unused.
    Replayed,
    /// Not an MQTT packet: the node reports a timeout. After a restore, the broker sends PUBRELs to clear packet identifiers that the
    /// client may still hold, and the client has not answered in time. The packet identifier of this report is unused.
    Overdue,
    /// Not an MQTT packet: the node stops, so this connection gets no new delivery that can wait. `ServerPacket::WindowEmpty` follows when
    /// the open ones are complete. The packet identifier is unused.
    CloseWindow,
    /// Not an MQTT packet: the node reports the client's [batch](crate::Habits::batch), in place of a packet identifier.
    Batch,
    /// Not an MQTT packet: the node reports the client's [answer window](crate::WindowLimits::answer_window), in place of a packet
    /// identifier. 65,535 removes it.
    AnswerWindow,
    /// Not an MQTT packet: the client has had deliveries open for all of its node's `write_timeout`, though it has acknowledged some. Only
    /// sessions that end with their connection are reported. The packet identifier is unused.
    Behind,
    /// Not an MQTT packet: like `Behind`, but the client has acknowledged nothing in that time.
    Silent,
}

impl AckKind {
    /// Whether the packet identifier names a message that the broker has sent.
    pub(crate) fn answers_delivery(self) -> bool {
        match self {
            Self::PubAck | Self::PubRec | Self::PubComp | Self::Discard | Self::Withheld | Self::LeftOut => {
                true
            }
            Self::PubRel
            | Self::Replayed
            | Self::Overdue
            | Self::CloseWindow
            | Self::Batch
            | Self::AnswerWindow
            | Self::Behind
            | Self::Silent => false,
        }
    }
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
    /// A `Batch` or an `AnswerWindow`. The log's format has its number in the place of the packet identifier.
    #[must_use]
    pub fn report(kind: AckKind, number: NonZeroU16) -> Self {
        Self {
            kind,
            packet_id: PacketId::new(number.get()).unwrap_or(PacketId::MIN),
            reason: ReasonCode::Success,
        }
    }

    /// The number in a [`report`](Self::report).
    #[must_use]
    pub fn reported_number(self) -> u16 {
        self.packet_id.get()
    }

    /// Returns why the acknowledged message was not delivered. `None` if the acknowledgement reports no failed delivery.
    #[must_use]
    pub fn undelivered(self) -> Option<Undelivered> {
        match self.kind {
            AckKind::Withheld => Some(Undelivered::ReceiverDenied),
            _ if !self.reason.is_error() => None,
            AckKind::Discard | AckKind::LeftOut => Some(Undelivered::of_code(self.reason)),
            AckKind::PubAck | AckKind::PubRec => Some(Undelivered::Refused),
            AckKind::PubRel
            | AckKind::PubComp
            | AckKind::Replayed
            | AckKind::Overdue
            | AckKind::Batch
            | AckKind::AnswerWindow
            | AckKind::Behind
            | AckKind::Silent
            | AckKind::CloseWindow => None,
        }
    }
}
