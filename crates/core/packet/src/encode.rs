//! Turns packets into bytes.
//!
//! ```text
//!   encode            any packet, complete
//!   encode_within     any packet for a client with a Maximum Packet Size: leaves out optional properties if needed
//!   encode_publish    the header of a PUBLISH only; the caller writes the shared payload after it
//! ```
//! Fields that the version does not have are left out, so that one packet serves subscribers of all versions. If the packet would then mean
//! something else, the result is an [`EncodeError`] and nothing is written.

use bytes::BytesMut;

use crate::publish::PublishHeader;
use crate::writer::{self, ByteCounter, ByteSink, MAX_VARIABLE_BYTE_INTEGER};
use crate::{Packet, PacketType, ReasonCode, UserProperties, Utf8String, Version};

/// The largest packet that the Remaining Length can express, in bytes, fixed header included.
pub const MAX_PACKET_SIZE: usize = 5 + MAX_VARIABLE_BYTE_INTEGER;

/// Why a packet cannot be encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// The packet exceeds the receiver's size limit, even without its optional properties.
    #[error("{} of {size} bytes is over the limit of {limit}; it cannot be sent to this receiver", packet.name())]
    TooLarge {
        /// The packet's type.
        packet: PacketType,
        /// The packet's size in bytes, fixed header included.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The packet type does not exist in this MQTT version: AUTH before 5.0.
    #[error("{} does not exist in this version", .0.name())]
    NotInVersion(PacketType),
    /// A PUBLISH of QoS 1 or 2 without a packet identifier.
    #[error("publish of qos 1 or 2 without a packet identifier")]
    NoPacketId,
    /// A PUBLISH with neither topic nor alias, or without topic before 5.0.
    #[error("publish without a topic name")]
    NoTopic,
    /// The packet's list of topic filters or of reason codes is empty, which MQTT forbids.
    #[error("{} with nothing in its payload", .0.name())]
    Empty(PacketType),
    /// The reason code is not allowed in this packet, or has no return code in an older CONNACK.
    #[error("{} cannot carry {reason:?}", packet.name())]
    Reason {
        /// The packet's type.
        packet: PacketType,
        /// The reason code.
        reason: ReasonCode,
    },
    /// Binary data longer than its two byte length can express.
    #[error("{0} is over 65535 bytes")]
    BinaryTooLong(&'static str),
    /// A Subscription Identifier of 0 or over 268 435 455.
    #[error("subscription identifier {0} is out of range")]
    SubscriptionIdentifier(u32),
    /// Authentication Data without a method, or an AUTH with properties but no method.
    #[error("{} without authentication method", .0.name())]
    NoAuthenticationMethod(PacketType),
    /// A password without a user name before 5.0.
    #[error("a password without a user name")]
    PasswordWithoutUserName,
}

/// Appends the packet to `out` in the format of `version`. A CONNECT is written in its own version.
///
/// # Errors
/// The packet cannot be expressed in that version; `out` is unchanged.
pub fn encode(packet: &Packet, version: Version, out: &mut BytesMut) -> Result<(), EncodeError> {
    encode_up_to(packet, version, MAX_PACKET_SIZE, out)
}

/// Appends the packet to `out` if it fits `limit`, the receiver's Maximum Packet Size. If necessary, first the User Properties and then the
/// Reason String of CONNACK, acknowledgements, DISCONNECT and AUTH are left out `[MQTT-3.2.2-19]` `[MQTT-3.2.2-20]` `[MQTT-3.4.2-2]`
/// `[MQTT-3.4.2-3]`. If it still does not fit, the result is [`EncodeError::TooLarge`].
pub fn encode_within(
    packet: &Packet,
    version: Version,
    maximum_packet_size: usize,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    let limit = maximum_packet_size.min(MAX_PACKET_SIZE);
    let mut attempt = encode_up_to(packet, version, limit, out);
    if !matches!(attempt, Err(EncodeError::TooLarge { .. })) {
        return attempt;
    }
    let mut packet = packet.clone();
    if let Some((reason_string, user_properties)) = expendable(&mut packet) {
        *user_properties = UserProperties::default();
        let had_reason_string = reason_string.is_some();
        attempt = encode_up_to(&packet, version, limit, out);
        if attempt.is_err() && had_reason_string {
            if let Some((reason_string, _)) = expendable(&mut packet) {
                *reason_string = None;
            }
            attempt = encode_up_to(&packet, version, limit, out);
        }
    }
    attempt
}

/// Size in bytes, fixed header included, of what [`encode`] would append.
pub fn encoded_len(packet: &Packet, version: Version) -> Result<usize, EncodeError> {
    if let Packet::Publish(publish) = packet {
        return PublishHeader::of(publish).packet_len(version, publish.payload.len());
    }
    check(packet, version)?;
    let mut length = ByteCounter::default();
    put_body(packet, version, &mut length);
    Ok(1 + writer::variable_byte_integer_length(length.0) + length.0)
}

fn encode_up_to(
    packet: &Packet,
    version: Version,
    limit: usize,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    if let Packet::Publish(publish) = packet {
        let header = PublishHeader::of(publish);
        let size = header.packet_len(version, publish.payload.len())?;
        fits(PacketType::Publish, size, limit)?;
        out.reserve(size);
        encode_publish(&header, version, publish.payload.len(), out)?;
        out.extend_from_slice(&publish.payload);
        return Ok(());
    }
    // Fast path: most packets are plain acknowledgements of four bytes.
    let short = match packet {
        Packet::PubAck(ack) => ack.only_packet_id(),
        Packet::PubRec(ack) => ack.only_packet_id(),
        Packet::PubRel(ack) => ack.only_packet_id(),
        Packet::PubComp(ack) => ack.only_packet_id(),
        Packet::Connect(_)
        | Packet::ConnAck(_)
        | Packet::Publish(_)
        | Packet::Subscribe(_)
        | Packet::SubAck(_)
        | Packet::Unsubscribe(_)
        | Packet::UnsubAck(_)
        | Packet::PingReq(_)
        | Packet::PingResp(_)
        | Packet::Disconnect(_)
        | Packet::Auth(_) => None,
    };
    if let Some(packet_id) = short {
        let [high, low] = packet_id.get().to_be_bytes();
        fits(packet.packet_type(), 4, limit)?;
        out.extend_from_slice(&[first_byte(packet.packet_type()), 2, high, low]);
        return Ok(());
    }
    check(packet, version)?;
    let mut length = ByteCounter::default();
    put_body(packet, version, &mut length);
    let (remaining_length, digits) = writer::variable_byte_integer(length.0);
    let size = 1 + digits + length.0;
    fits(packet.packet_type(), size, limit)?;
    out.reserve(size);
    out.extend_from_slice(&[first_byte(packet.packet_type())]);
    out.extend_from_slice(remaining_length.get(..digits).unwrap_or_default());
    put_body(packet, version, out);
    Ok(())
}

/// Appends a PUBLISH without its payload. The caller writes the payload after it, so that all subscribers share one buffer.
pub fn encode_publish(
    header: &PublishHeader<'_>,
    version: Version,
    payload_length: usize,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    let size = header.packet_len(version, payload_length)?;
    fits(PacketType::Publish, size, MAX_PACKET_SIZE)?;
    header.put(version, payload_length, out);
    Ok(())
}

fn fits(packet: PacketType, size: usize, limit: usize) -> Result<(), EncodeError> {
    if size > limit {
        return Err(EncodeError::TooLarge { packet, size, limit });
    }
    Ok(())
}

/// Returns the first byte of the fixed header (type and flags), for any packet type but PUBLISH.
pub(crate) const fn first_byte(packet_type: PacketType) -> u8 {
    packet_type.value() << 4 | packet_type.prescribed_flags()
}

fn put_body(packet: &Packet, version: Version, out: &mut dyn ByteSink) {
    match packet {
        Packet::Connect(packet) => packet.put(out),
        Packet::ConnAck(packet) => packet.put(version, out),
        Packet::Publish(_) | Packet::PingReq(_) | Packet::PingResp(_) => {}
        Packet::PubAck(packet) => packet.put(version, out),
        Packet::PubRec(packet) => packet.put(version, out),
        Packet::PubRel(packet) => packet.put(version, out),
        Packet::PubComp(packet) => packet.put(version, out),
        Packet::Subscribe(packet) => packet.put(version, out),
        Packet::SubAck(packet) => packet.put(version, out),
        Packet::Unsubscribe(packet) => packet.put(version, out),
        Packet::UnsubAck(packet) => packet.put(version, out),
        Packet::Disconnect(packet) => packet.put(version, out),
        Packet::Auth(packet) => packet.put(out),
    }
}

/// Checks whether the packet can be expressed in this version.
fn check(packet: &Packet, version: Version) -> Result<(), EncodeError> {
    let packet_type = packet.packet_type();
    match packet {
        Packet::Connect(packet) => packet.check(),
        Packet::ConnAck(packet) => packet.check(version),
        Packet::Publish(_) | Packet::PingReq(_) | Packet::PingResp(_) => Ok(()),
        Packet::PubAck(packet) => check_reason(packet_type, packet.reason, version),
        Packet::PubRec(packet) => check_reason(packet_type, packet.reason, version),
        Packet::PubRel(packet) => check_reason(packet_type, packet.reason, version),
        Packet::PubComp(packet) => check_reason(packet_type, packet.reason, version),
        Packet::Subscribe(packet) => packet.check(),
        Packet::SubAck(packet) => check_reasons(packet_type, &packet.reasons, version),
        Packet::Unsubscribe(packet) if packet.filters.is_empty() => Err(EncodeError::Empty(packet_type)),
        Packet::Unsubscribe(_) => Ok(()),
        Packet::UnsubAck(packet) if version.is_v5() => check_reasons(packet_type, &packet.reasons, version),
        Packet::UnsubAck(_) => Ok(()),
        Packet::Disconnect(packet) => check_reason(packet_type, packet.reason, version),
        Packet::Auth(_) if !version.is_v5() => Err(EncodeError::NotInVersion(packet_type)),
        Packet::Auth(packet) => {
            check_reason(packet_type, packet.reason, version)?;
            packet.check()
        }
    }
}

/// Checks that this packet type may carry `reason`. Before MQTT 5.0 any value is accepted, because it is not sent as such.
fn check_reason(packet: PacketType, reason: ReasonCode, version: Version) -> Result<(), EncodeError> {
    if version.is_v5() && !reason.allowed_in(packet) {
        return Err(EncodeError::Reason { packet, reason });
    }
    Ok(())
}

fn check_reasons(packet: PacketType, reasons: &[ReasonCode], version: Version) -> Result<(), EncodeError> {
    if reasons.is_empty() {
        return Err(EncodeError::Empty(packet));
    }
    reasons.iter().try_for_each(|&reason| check_reason(packet, reason, version))
}

/// Refuses binary data that is too long for its two byte length.
pub(crate) fn check_binary(field: &'static str, bytes: Option<&[u8]>) -> Result<(), EncodeError> {
    match bytes {
        Some(bytes) if bytes.len() > Utf8String::MAX_LENGTH => Err(EncodeError::BinaryTooLong(field)),
        Some(_) | None => Ok(()),
    }
}

/// Refuses Subscription Identifiers out of range.
pub(crate) fn check_subscription_identifier(value: u32) -> Result<(), EncodeError> {
    let in_range = value > 0 && usize::try_from(value).is_ok_and(|v| v <= MAX_VARIABLE_BYTE_INTEGER);
    if in_range { Ok(()) } else { Err(EncodeError::SubscriptionIdentifier(value)) }
}

/// Returns the packet's Reason String and User Properties, which may be dropped to meet a size limit. `None` if its type has no such
/// optional properties.
fn expendable(packet: &mut Packet) -> Option<(&mut Option<Utf8String>, &mut UserProperties)> {
    match packet {
        Packet::ConnAck(p) => Some((&mut p.reason_string, &mut p.user_properties)),
        Packet::PubAck(p) => Some((&mut p.reason_string, &mut p.user_properties)),
        Packet::PubRec(p) => Some((&mut p.reason_string, &mut p.user_properties)),
        Packet::PubRel(p) => Some((&mut p.reason_string, &mut p.user_properties)),
        Packet::PubComp(p) => Some((&mut p.reason_string, &mut p.user_properties)),
        Packet::SubAck(p) => Some((&mut p.reason_string, &mut p.user_properties)),
        Packet::UnsubAck(p) => Some((&mut p.reason_string, &mut p.user_properties)),
        Packet::Disconnect(p) => Some((&mut p.reason_string, &mut p.user_properties)),
        Packet::Auth(p) => Some((&mut p.reason_string, &mut p.user_properties)),
        Packet::Connect(_)
        | Packet::Publish(_)
        | Packet::Subscribe(_)
        | Packet::Unsubscribe(_)
        | Packet::PingReq(_)
        | Packet::PingResp(_) => None,
    }
}
