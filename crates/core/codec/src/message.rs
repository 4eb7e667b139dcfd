//! Encodes an MQTT Application Message for the log, the stored state, and QoS 0 forwarding between nodes.
//!
//! ```text
//!   flags(1)   bits 0-1 QoS, bit 2 RETAIN, bit 3 expiry follows, bit 4 properties follow,
//!              bit 5 the publisher follows, bit 6 it is republished, bit 7 the id follows
//!   topic      length, bytes
//!   [expiry]   seconds
//!   [properties] length, bytes as in a packet
//!   payload    length, bytes
//!   [publisher] client id and user, each length and bytes
//!   [more]     flags(1) [date] [key(16)]; a saved or keyed message has its publisher and this, with bit 6 and without bit 5
//!   [id]       era(6) number
//! ```

use alloc::sync::Arc;
use core::num::NonZeroU64;

use bytes::{Bytes, BytesMut};
use quartet_broker::{Era, Message, MessageId, PublishKey, PublishedBy, Timestamp};
use quartet_packet::{PublishProperties, QoS};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

const RETAIN: u8 = 1 << 2;
const EXPIRY: u8 = 1 << 3;
const PROPERTIES: u8 = 1 << 4;
const PUBLISHER: u8 = 1 << 5;
const REPUBLISHED: u8 = 1 << 6;
const ID: u8 = 1 << 7;

/// The flags that follow the publisher. Before cluster version 7 there was only the first.
const MORE_REPUBLISHED: u8 = 1;
const MORE_UNDATED: u8 = 1 << 1;
const MORE_KEYED: u8 = 1 << 2;

/// Appends a message to `out`.
pub fn encode_message(message: &Message, out: &mut BytesMut) {
    put_message(&mut Writer::new(out), message);
}

/// The inverse of [`encode_message`]; topic, properties and payload are slices of `bytes`.
///
/// # Errors
/// [`Malformed`] if the message is invalid or is followed by further bytes.
pub fn decode_message(bytes: Bytes) -> Result<Message, Malformed> {
    let mut reader = Reader::new("message", bytes);
    let message = message(&mut reader)?;
    reader.end()?;
    Ok(message)
}

pub(crate) fn put_message(out: &mut Writer<'_>, message: &Message) {
    let Message { topic, qos, retain, message_expiry, properties, payload, published_by, id } = message;
    let has_more = published_by.as_ref().is_some_and(|by| by.saved_at.is_some() || by.key.is_some());
    let mut flags = qos.value();
    for (set, flag) in [
        (*retain, RETAIN),
        (message_expiry.is_some(), EXPIRY),
        (!properties.is_empty(), PROPERTIES),
        (published_by.is_some() && !has_more, PUBLISHER),
        (published_by.as_ref().is_some_and(|by| by.is_republished || has_more), REPUBLISHED),
        (id.is_some(), ID),
    ] {
        if set {
            flags |= flag;
        }
    }
    out.u8(flags);
    out.bytes(topic.as_bytes());
    if let Some(seconds) = message_expiry {
        out.u32(*seconds);
    }
    if !properties.is_empty() {
        out.bytes(properties.as_bytes());
    }
    out.bytes(payload);
    if let Some(by) = published_by {
        out.bytes(by.client_id.as_bytes());
        out.bytes(by.user.as_bytes());
        if has_more {
            let flag = |is_set, flag| if is_set { flag } else { 0 };
            out.u8(flag(by.is_republished, MORE_REPUBLISHED)
                | flag(by.saved_at.is_none(), MORE_UNDATED)
                | flag(by.key.is_some(), MORE_KEYED));
            by.saved_at.iter().for_each(|date| out.u64(date.0));
            by.key.iter().for_each(|key| out.raw(&key.0));
        }
    }
    if let Some(MessageId { era, number }) = id {
        put_era(out, *era);
        out.u64(*number);
    }
}

pub(crate) fn put_era(out: &mut Writer<'_>, era: Era) {
    out.raw(&era.0.get().to_le_bytes()[..Era::BYTES]);
}

pub(crate) fn era(reader: &mut Reader) -> Result<Era, Malformed> {
    let number = reader.take(Era::BYTES)?.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte));
    NonZeroU64::new(number).map(Era).ok_or_else(|| reader.malformed("no era is 0"))
}

pub(crate) fn message(reader: &mut Reader) -> Result<Message, Malformed> {
    let flags = reader.u8()?;
    let qos = QoS::from_u8(flags & 3).ok_or_else(|| reader.malformed("qos 3"))?;
    let topic = reader.topic()?;
    let message_expiry = if flags & EXPIRY == 0 { None } else { Some(reader.u32()?) };
    let properties = if flags & PROPERTIES == 0 {
        PublishProperties::default()
    } else {
        let bytes = reader.bytes()?;
        PublishProperties::from_bytes(bytes)
            .map_err(|_| reader.malformed("message properties are not valid"))?
    };
    let payload = reader.bytes()?;
    let published_by = if flags & (PUBLISHER | REPUBLISHED) == 0 {
        None
    } else {
        let (client_id, user) = (reader.string()?, reader.string()?);
        let more = match flags & PUBLISHER {
            0 => reader.u8()?,
            _ => MORE_UNDATED | u8::from(flags & REPUBLISHED != 0),
        };
        if more & !(MORE_REPUBLISHED | MORE_UNDATED | MORE_KEYED) != 0 {
            return Err(reader.malformed("an unknown flag of a publisher"));
        }
        let saved_at = if more & MORE_UNDATED == 0 { Some(Timestamp(reader.u64()?)) } else { None };
        let key = if more & MORE_KEYED == 0 { None } else { Some(PublishKey(reader.array()?)) };
        Some(Arc::new(PublishedBy {
            client_id,
            user,
            is_republished: more & MORE_REPUBLISHED != 0,
            saved_at,
            key,
        }))
    };
    let id =
        if flags & ID == 0 { None } else { Some(MessageId { era: era(reader)?, number: reader.u64()? }) };
    Ok(Message {
        id,
        topic,
        qos,
        retain: flags & RETAIN != 0,
        message_expiry,
        properties,
        payload,
        published_by,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_of_a_message_encodes_to_the_expected_bytes() {
        let bytes = b"\x41\x01t\x01p\x01c\x01u\x060123456789abcdef";
        let read = message(&mut Reader::new("test", Bytes::from_static(bytes))).expect("a message");
        let mut written = BytesMut::new();
        put_message(&mut Writer::new(&mut written), &read);
        assert_eq!(
            (&written[..], read.published_by.and_then(|by| by.key)),
            (&bytes[..], Some(PublishKey(*b"0123456789abcdef")))
        );
    }
}
