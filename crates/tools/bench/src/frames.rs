//! Fast reading and writing of PUBLISH and its acknowledgements, directly in the buffers. `quartet-packet` handles all other
//! packets.

use bytes::BytesMut;

use crate::options::Protocol;

/// The largest packet accepted from a broker, in bytes. It fits the benchmark's largest payload plus its topic.
const LARGEST_PACKET: usize = 17 << 20;

/// A packet from the broker, reduced to the fields that the benchmark needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Frame<'a> {
    /// PUBLISH: QoS, packet identifier (0 at QoS 0), payload.
    Publish(u8, u16, &'a [u8]),
    /// PUBACK: packet identifier and reason code (0 before 5.0).
    PubAck(u16, u8),
    /// PUBREC: packet identifier and reason code.
    PubRec(u16, u8),
    /// PUBREL: packet identifier.
    PubRel(u16),
    /// PUBCOMP: packet identifier.
    PubComp(u16),
    /// DISCONNECT: reason code.
    Disconnect(u8),
    /// PINGRESP, or another packet that needs no answer.
    Other,
    /// Malformed bytes. Nothing after them can be read.
    Malformed,
}

/// First byte of PUBACK, for [`acknowledge`].
pub(crate) const PUBACK: u8 = 0x40;
/// First byte of PUBREC.
pub(crate) const PUBREC: u8 = 0x50;
/// First byte of PUBREL.
pub(crate) const PUBREL: u8 = 0x62;
/// First byte of PUBCOMP.
pub(crate) const PUBCOMP: u8 = 0x70;

/// A complete PINGREQ.
pub(crate) const PINGREQ: [u8; 2] = [0xC0, 0];

/// The first packet of `bytes` and its length; `None` if it is not complete yet.
pub(crate) fn first(bytes: &[u8], protocol: Protocol) -> Option<(Frame<'_>, usize)> {
    let Some((length, digits)) = variable_integer(bytes.get(1..)?)? else {
        return Some((Frame::Malformed, bytes.len()));
    };
    let (header, end) = (1 + digits, 1 + digits + length);
    if end > LARGEST_PACKET {
        return Some((Frame::Malformed, bytes.len()));
    }
    let body = bytes.get(header..end)?;
    let id = |at: usize| body.get(at..at + 2).map_or(0, |two| u16::from_be_bytes([two[0], two[1]]));
    let code = |at: usize| body.get(at).copied().unwrap_or(0);
    let frame = match bytes[0] >> 4 {
        3 => publish_of(bytes[0] >> 1 & 3, body, protocol).unwrap_or(Frame::Malformed),
        4 => Frame::PubAck(id(0), code(2)),
        5 => Frame::PubRec(id(0), code(2)),
        6 => Frame::PubRel(id(0)),
        7 => Frame::PubComp(id(0)),
        14 => Frame::Disconnect(code(0)),
        _ => Frame::Other,
    };
    Some((frame, end))
}

fn publish_of(qos: u8, body: &[u8], protocol: Protocol) -> Option<Frame<'_>> {
    let (topic_length, rest) = body.split_first_chunk::<2>()?;
    let rest = rest.get(usize::from(u16::from_be_bytes(*topic_length))..)?;
    let (id, rest) = match qos {
        0 => (0, rest),
        _ => rest.split_first_chunk::<2>().map(|(id, rest)| (u16::from_be_bytes(*id), rest))?,
    };
    let payload = match protocol {
        Protocol::V3_1_1 => rest,
        Protocol::V5 => {
            let (length, digits) = variable_integer(rest)??;
            rest.get(digits + length..)?
        }
    };
    Some(Frame::Publish(qos, id, payload))
}

/// A Variable Byte Integer and its length; `None` if it is not complete yet, `Some(None)` if it is longer than four bytes.
fn variable_integer(bytes: &[u8]) -> Option<Option<(usize, usize)>> {
    let mut value = 0;
    for digits in 0..4 {
        let byte = *bytes.get(digits)?;
        value |= usize::from(byte & 0x7f) << (7 * digits);
        if byte & 0x80 == 0 {
            return Some(Some((value, digits + 1)));
        }
    }
    Some(None)
}

fn put_variable_integer(out: &mut BytesMut, mut value: usize) {
    loop {
        let low = (value & 0x7f) as u8;
        value >>= 7;
        if value == 0 {
            return out.extend_from_slice(&[low]);
        }
        out.extend_from_slice(&[low | 0x80]);
    }
}

/// The common part of all PUBLISH packets of one publisher.
#[derive(Debug)]
pub(crate) struct PublishTemplate {
    pub(crate) topic: String,
    /// Quality of service.
    pub(crate) qos: u8,
    /// Payload size in bytes, with the [header](crate::sequence::HEADER).
    pub(crate) size: usize,
    /// Protocol of the connection.
    pub(crate) protocol: Protocol,
    /// Whether each message carries an idempotency key, which is its payload header in hexadecimal. Keys need MQTT 5.0.
    pub(crate) has_key: bool,
}

/// The encoded PUBLISH properties that precede the 32 hex digits of the idempotency key.
const BEFORE_KEY: &[u8] = b"\x34\x26\x00\x0fidempotency-key\x00\x20";

impl PublishTemplate {
    /// Writes a PUBLISH; `id` is ignored at QoS 0.
    pub(crate) fn put(&self, out: &mut BytesMut, id: u16, header: &[u8; crate::sequence::HEADER]) {
        out.extend_from_slice(&[0x30 | self.qos << 1]);
        let id_length = if self.qos > 0 { 2 } else { 0 };
        let (properties, key): (&[u8], &[u8]) = match self.protocol {
            Protocol::V5 if self.has_key => (BEFORE_KEY, header),
            Protocol::V5 => (&[0], &[]),
            Protocol::V3_1_1 => (&[], &[]),
        };
        put_variable_integer(
            out,
            2 + self.topic.len() + id_length + properties.len() + 2 * key.len() + self.size,
        );
        out.extend_from_slice(&(self.topic.len() as u16).to_be_bytes());
        out.extend_from_slice(self.topic.as_bytes());
        out.extend_from_slice(&id.to_be_bytes()[..id_length]);
        out.extend_from_slice(properties);
        out.extend(
            key.iter()
                .flat_map(|byte| [byte >> 4, byte & 15])
                .map(|digit| b"0123456789abcdef"[usize::from(digit)]),
        );
        out.extend_from_slice(header);
        out.resize(out.len() + self.size - header.len(), b'.');
    }
}

/// Writes a PUBACK, PUBREC, PUBREL or PUBCOMP for packet `id`. `first` is the first byte, which selects the packet type.
pub(crate) fn acknowledge(out: &mut BytesMut, first: u8, id: u16) {
    let [high, low] = id.to_be_bytes();
    out.extend_from_slice(&[first, 2, high, low]);
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quartet_packet::{Decoder, DecoderRole, Packet};

    use super::*;

    const BOTH: [Protocol; 2] = [Protocol::V3_1_1, Protocol::V5];

    fn message(protocol: Protocol, qos: u8) -> PublishTemplate {
        PublishTemplate { topic: "load/1".to_owned(), qos, size: 300, protocol, has_key: qos == 2 }
    }

    #[test]
    fn publish_and_pubrel_round_trip_through_the_fast_encoder_and_parser() {
        for protocol in BOTH {
            for (qos, id) in [(0, 0), (1, 7), (2, 513)] {
                let mut out = BytesMut::new();
                message(protocol, qos).put(&mut out, id, &[7; 16]);
                let length = out.len();
                acknowledge(&mut out, PUBREL, 513);
                let (frame, used) = first(&out, protocol).expect("whole");
                assert_eq!(used, length);
                let Frame::Publish(found_qos, found_id, payload) = frame else { panic!("{frame:?}") };
                assert_eq!((found_qos, found_id), (qos, id));
                assert_eq!((payload.len(), payload[0], payload[299]), (300, 7, b'.'));
                assert_eq!(first(&out[used..], protocol), Some((Frame::PubRel(513), 4)));
                assert_eq!(first(&out[..length - 1], protocol), None);
            }
        }
    }

    #[test]
    fn publish_from_the_fast_encoder_is_decoded_by_the_full_codec() {
        for protocol in BOTH {
            let mut out = BytesMut::new();
            message(protocol, 2).put(&mut out, 513, &[7; 16]);
            let mut decoder = Decoder::new(DecoderRole::Client);
            decoder.set_version(protocol.version());
            let packet = decoder.decode(&mut out).expect("well-formed").expect("whole");
            let Packet::Publish(publish) = packet else { panic!("{packet:?}") };
            let key = publish.properties.last_user_property("idempotency-key");
            assert_eq!(key.as_deref(), (protocol == Protocol::V5).then_some(&*"07".repeat(16)));
            assert_eq!(publish.topic.expect("a topic").as_str(), "load/1");
            assert_eq!(publish.payload.len(), 300);
            assert_eq!(publish.payload.slice(..16), Bytes::from_static(&[7; 16]));
        }
    }

    #[test]
    fn parser_reads_reason_codes_and_detects_malformed_or_incomplete_packets() {
        assert_eq!(first(&[0x40, 3, 0, 9, 0x97], Protocol::V5), Some((Frame::PubAck(9, 0x97), 5)));
        assert_eq!(first(&[0xE0, 1, 0x8B], Protocol::V5), Some((Frame::Disconnect(0x8B), 3)));
        assert_eq!(first(&[0xE0, 0], Protocol::V5), Some((Frame::Disconnect(0), 2)));
        assert_eq!(first(&[0x30, 0xFF, 0xFF, 0xFF, 0xFF, 1], Protocol::V5), Some((Frame::Malformed, 6)));
        assert_eq!(first(&[0x30, 2, 0, 9], Protocol::V3_1_1), Some((Frame::Malformed, 4)));
        assert_eq!(first(&[0x30], Protocol::V5), None);
    }
}
