//! The fuzz target for the MQTT codec. No input may make the decoder panic, wait for more bytes although a packet is complete, or decode
//! ambiguously.
//!
//! The first input byte chooses the decoder's role and MQTT version. The second chooses where the remaining bytes, which are decoded, are
//! cut in two. The target checks that:
//!
//! - packets and errors do not depend on the cut;
//! - a decoded packet can be encoded, has the predicted length, and decodes to the same packet again;
//! - a decoded packet has no more filters, codes and properties than its bytes allow.

use bytes::BytesMut;
use quartet_packet::{
    DecodeError, Decoder, DecoderRole, MAX_FILTERS, MAX_PACKET_SIZE, Packet, Version, encode, encoded_len,
};

use crate::choices::Choices;

/// The role (client or server) and the MQTT version with which a decoder is created.
#[derive(Clone, Copy, Debug)]
struct DecoderSetup {
    role: DecoderRole,
    /// The MQTT version. `None` for a server that has not read CONNECT yet.
    version: Option<Version>,
}

impl DecoderSetup {
    fn decoder(self) -> Decoder {
        let mut decoder = Decoder::new(self.role);
        if let Some(version) = self.version {
            decoder.set_version(version);
            decoder.set_maximum_packet_size(MAX_PACKET_SIZE);
        }
        decoder
    }
}

/// Decodes and re-encodes one fuzz input, and checks the properties listed in the module header.
///
/// # Panics
/// If the codec violates one of the properties.
pub fn judge(bytes: &[u8]) {
    let mut choices = Choices::new(bytes);
    let reader = match choices.below(7) {
        0 => DecoderSetup { role: DecoderRole::Server, version: None },
        1 => DecoderSetup { role: DecoderRole::Server, version: Some(Version::V5) },
        2 => DecoderSetup { role: DecoderRole::Server, version: Some(Version::V3_1_1) },
        3 => DecoderSetup { role: DecoderRole::Server, version: Some(Version::V3_1) },
        4 => DecoderSetup { role: DecoderRole::Client, version: Some(Version::V5) },
        5 => DecoderSetup { role: DecoderRole::Client, version: Some(Version::V3_1_1) },
        _ => DecoderSetup { role: DecoderRole::Client, version: Some(Version::V3_1) },
    };
    let cut = usize::from(choices.byte());
    let bytes = choices.take(usize::MAX);

    let mut decoder = reader.decoder();
    let mut buffer = BytesMut::from(bytes);
    let (packets, error) = decode_all(&mut decoder, &mut buffer);
    assert!(buffer.len() <= bytes.len(), "bytes were made up");
    let version = decoder.version();

    let mut in_two = reader.decoder();
    let (front, back) = bytes.split_at(cut.min(bytes.len()));
    let mut buffer = BytesMut::from(front);
    let (mut pieces, mut ended) = decode_all(&mut in_two, &mut buffer);
    buffer.extend_from_slice(back);
    let (more, error_behind) = decode_all(&mut in_two, &mut buffer);
    pieces.extend(more);
    ended = ended.or(error_behind);
    assert_eq!((&pieces, ended), (&packets, error), "a cut at {cut} makes a difference");

    for packet in packets {
        let version = version.expect("a packet is read only in a known version");
        encodes_to_itself(&packet, reader.role, version);
        holds_no_more_than_its_bytes(&packet, bytes.len());
    }
}

fn decode_all(decoder: &mut Decoder, buffer: &mut BytesMut) -> (Vec<Packet>, Option<DecodeError>) {
    let mut packets = Vec::new();
    loop {
        match decoder.decode(buffer) {
            Ok(Some(packet)) => packets.push(packet),
            Ok(None) => return (packets, None),
            Err(error) => return (packets, Some(error)),
        }
    }
}

fn encodes_to_itself(packet: &Packet, role: DecoderRole, version: Version) {
    let mut bytes = BytesMut::new();
    encode(packet, version, &mut bytes).expect("what was decoded can be encoded");
    assert_eq!(Ok(bytes.len()), encoded_len(packet, version), "its length was foretold otherwise");
    let version = (!matches!(packet, Packet::Connect(_))).then_some(version);
    let again = DecoderSetup { role, version }.decoder().decode(&mut bytes);
    assert_eq!(again.as_ref(), Ok(&Some(packet.clone())), "it decodes to something else");
    assert!(bytes.is_empty(), "bytes are left over");
}

/// Asserts that a decoded packet has no more list items (filters, reason codes, subscription identifiers) than `bytes` input bytes can
/// encode.
fn holds_no_more_than_its_bytes(packet: &Packet, bytes: usize) {
    let (items, least) = match packet {
        Packet::Subscribe(subscribe) => (subscribe.filters.len(), 3),
        Packet::Unsubscribe(unsubscribe) => (unsubscribe.filters.len(), 2),
        Packet::SubAck(suback) => (suback.reasons.len(), 1),
        Packet::UnsubAck(unsuback) => (unsuback.reasons.len(), 1),
        Packet::Publish(publish) => (publish.subscription_identifiers.len(), 2),
        Packet::Connect(_)
        | Packet::ConnAck(_)
        | Packet::PubAck(_)
        | Packet::PubRec(_)
        | Packet::PubRel(_)
        | Packet::PubComp(_)
        | Packet::PingReq(_)
        | Packet::PingResp(_)
        | Packet::Disconnect(_)
        | Packet::Auth(_) => (0, 1),
    };
    assert!(items * least <= bytes, "{items} items out of {bytes} bytes");
    if matches!(packet, Packet::Subscribe(_) | Packet::Unsubscribe(_)) {
        assert!(items <= MAX_FILTERS, "{items} filters in one packet");
    }
}

/// The seed inputs: sample packets from clients and from servers, for each MQTT version.
#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    let client: [&[u8]; 12] = [
        b"\x30\x07\x00\x03a/b\x00x",
        b"\x32\x09\x00\x03a/b\x00\x01\x00x",
        b"\x34\x14\x00\x01t\x00\x02\x0d\x02\x00\x00\x00\x09\x26\x00\x01k\x00\x01v",
        b"\x30\x06\x00\x01t\x23\x00\x01",
        b"\x40\x02\x00\x01",
        b"\x50\x04\x00\x01\x10\x00",
        b"\x62\x02\x00\x01",
        b"\x82\x09\x00\x01\x02\x0b\x07\x00\x01t\x02",
        b"\x82\x10\x00\x01\x00\x00\x0a$share/g/t\x01",
        b"\xa2\x06\x00\x01\x00\x00\x01t",
        b"\xe0\x07\x00\x05\x11\x00\x00\x00\x05",
        b"\xf0\x08\x18\x06\x15\x00\x03abc",
    ];
    let server: [&[u8]; 6] = [
        b"\x20\x03\x01\x00\x00",
        b"\x20\x0d\x00\x00\x0a\x21\x00\x14\x13\x00\x3c\x12\x00\x01x",
        b"\x90\x05\x00\x01\x00\x02\x8f",
        b"\xb0\x05\x00\x01\x00\x00\x11",
        b"\x30\x0c\x00\x03a/b\x04\x0b\x01\x0b\x02xy",
        b"\xe0\x07\x8b\x05\x1f\x00\x02ok",
    ];
    let connects: [&[u8]; 3] = [
        b"\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01c",
        b"\x10\x0f\x00\x06MQIsdp\x03\x02\x00\x3c\x00\x01c",
        b"\x10\x25\x00\x04MQTT\x05\xc6\x00\x3c\x05\x11\x00\x00\x00\x09\x00\x01c\x05\x18\x00\x00\x00\x05\x00\x01w\x00\x01m\x00\x01u\x00\x01p",
    ];
    let mut seeds = Vec::new();
    seeds.extend(connects.iter().map(|packet| [&[0, 3][..], packet].concat()));
    for version in 1..=3 {
        seeds.extend(client.iter().map(|packet| [&[version, 2][..], packet].concat()));
    }
    for version in 4..=6 {
        seeds.extend(server.iter().map(|packet| [&[version, 2][..], packet].concat()));
    }
    seeds
}
