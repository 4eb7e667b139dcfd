//! The reason codes that each packet may carry: the tables of MQTT 5.0, checked with every possible byte. [MQTT-3.2.2-8], [MQTT-3.4.2-1],
//! [MQTT-3.5.2-1], [MQTT-3.6.2-1], [MQTT-3.7.2-1], [MQTT-3.9.3-2], [MQTT-3.11.3-2], [MQTT-3.14.2-1], [MQTT-3.15.2-1].

use bytes::BytesMut;
use quartet_packet::{DecoderRole, Packet, PacketType, ReasonCode, Version};

use crate::wire;

/// One test case: the packet type, its first byte, the body bytes before the reason code, the decoding role, and the allowed reason codes.
type Table = (PacketType, u8, &'static [u8], DecoderRole, &'static [u8]);

const TABLES: [Table; 9] = [
    // The reason codes of CONNACK (MQTT 5.0 section 3.2.2.2).
    (
        PacketType::ConnAck,
        0x20,
        &[0],
        DecoderRole::Client,
        &[
            0x00, 0x80, 0x81, 0x82, 0x83, 0x84, 0x85, 0x86, 0x87, 0x88, 0x89, 0x8a, 0x8c, 0x90, 0x95, 0x97,
            0x99, 0x9a, 0x9b, 0x9c, 0x9d, 0x9f,
        ],
    ),
    // The reason codes of PUBACK and PUBREC (MQTT 5.0 sections 3.4.2.1 and 3.5.2.1).
    (PacketType::PubAck, 0x40, &[0, 1], DecoderRole::Server, PUBLISHED),
    (PacketType::PubRec, 0x50, &[0, 1], DecoderRole::Server, PUBLISHED),
    // The reason codes of PUBREL and PUBCOMP (MQTT 5.0 sections 3.6.2.1 and 3.7.2.1).
    (PacketType::PubRel, 0x62, &[0, 1], DecoderRole::Server, &[0x00, 0x92]),
    (PacketType::PubComp, 0x70, &[0, 1], DecoderRole::Server, &[0x00, 0x92]),
    // The reason codes of SUBACK (MQTT 5.0 section 3.9.3). Here they follow an empty property block.
    (
        PacketType::SubAck,
        0x90,
        &[0, 1, 0],
        DecoderRole::Client,
        &[0x00, 0x01, 0x02, 0x80, 0x83, 0x87, 0x8f, 0x91, 0x97, 0x9e, 0xa1, 0xa2],
    ),
    // The reason codes of UNSUBACK (MQTT 5.0 section 3.11.3).
    (
        PacketType::UnsubAck,
        0xb0,
        &[0, 1, 0],
        DecoderRole::Client,
        &[0x00, 0x11, 0x80, 0x83, 0x87, 0x8f, 0x91],
    ),
    // The reason codes of DISCONNECT in both directions (MQTT 5.0 section 3.14.2.1). The decoder does not check which side may send which.
    (
        PacketType::Disconnect,
        0xe0,
        &[],
        DecoderRole::Client,
        &[
            0x00, 0x04, 0x80, 0x81, 0x82, 0x83, 0x87, 0x89, 0x8b, 0x8d, 0x8e, 0x8f, 0x90, 0x93, 0x94, 0x95,
            0x96, 0x97, 0x98, 0x99, 0x9a, 0x9b, 0x9c, 0x9d, 0x9e, 0x9f, 0xa0, 0xa1, 0xa2,
        ],
    ),
    // The reason codes of AUTH (MQTT 5.0 section 3.15.2.1). The test appends the required Authentication Method.
    (PacketType::Auth, 0xf0, &[], DecoderRole::Server, &[0x00, 0x18, 0x19]),
];

const PUBLISHED: &[u8] = &[0x00, 0x10, 0x80, 0x83, 0x87, 0x90, 0x91, 0x97, 0x99];

/// Tries all 256 byte values as the reason code. Exactly those in the standard's table are accepted, and decode to the same value.
#[test]
fn each_packet_type_accepts_exactly_the_reason_codes_of_the_standard() {
    for (packet_type, first, before, role, codes) in TABLES {
        for code in 0..=255_u8 {
            let mut body = [before, &[code]].concat();
            match packet_type {
                PacketType::ConnAck => body.push(0),
                PacketType::Auth => body.extend(b"\x04\x15\x00\x01m"),
                _ => {}
            }
            let bytes = wire::frame(first, &body);
            let read = wire::decoder(role, Version::V5).decode(&mut BytesMut::from(&bytes[..]));
            let is_in_table = codes.contains(&code);
            assert_eq!(read.is_ok(), is_in_table, "{packet_type:?} with {code:#04x}: {read:?}");
            let reason = ReasonCode::from_u8(code);
            assert_eq!(reason.is_some_and(|reason| reason.allowed_in(packet_type)), is_in_table);
            if let Ok(Some(packet)) = read {
                assert_eq!(reason_of(&packet), code, "{packet_type:?}");
            }
        }
    }
}

fn reason_of(packet: &Packet) -> u8 {
    let reason = match packet {
        Packet::ConnAck(packet) => packet.reason,
        Packet::PubAck(packet) => packet.reason,
        Packet::PubRec(packet) => packet.reason,
        Packet::PubRel(packet) => packet.reason,
        Packet::PubComp(packet) => packet.reason,
        Packet::SubAck(packet) => packet.reasons[0],
        Packet::UnsubAck(packet) => packet.reasons[0],
        Packet::Disconnect(packet) => packet.reason,
        Packet::Auth(packet) => packet.reason,
        other => panic!("{other:?}"),
    };
    reason.value()
}
