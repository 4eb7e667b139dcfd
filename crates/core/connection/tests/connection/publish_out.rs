//! Messages to the client: format, size and bytes (MQTT 5.0 sections 3.1.2.11.4 and 3.3).

use std::num::NonZeroU32;

use bytes::Bytes;
use quartet_broker::{Ack, AckKind, ConnectionCommand, MessageHandle, ServerPacket};
use quartet_connection::{Config, DisconnectReason, DropReason, Error, Input};
use quartet_packet::{Packet, QoS, ReasonCode, Version, encoded_len};

use crate::pair::{Pair, client, delivery, id, message};

/// The PUBLISH has all fields that the broker has set. An MQTT 3.1.1 client gets no properties.
#[test]
fn outgoing_publish_has_the_fields_that_the_broker_set() {
    for version in [Version::V3_1_1, Version::V5] {
        let mut pair = Pair::usual(version);
        let packet = ServerPacket::Publish {
            size: 0,
            label: quartet_broker::Label::None,
            handle: MessageHandle(1),
            packet_id: Some(id(9)),
            qos: QoS::ExactlyOnce,
            dup: true,
            retain: false,
            message_expiry: Some(30),
            subscription_identifiers: vec![5, 6],
            is_replayed: false,
        };
        pair.deliver_message(packet, &message(b"hi".to_vec()));
        let [Packet::Publish(publish)] = pair.received.as_slice() else { panic!("{:?}", pair.received) };
        assert_eq!((publish.packet_id, publish.qos, publish.dup), (Some(id(9)), QoS::ExactlyOnce, true));
        assert_eq!(publish.topic.as_ref().map(|topic| topic.as_str()), Some("a/b"));
        assert_eq!(&publish.payload[..], b"hi");
        let expected = if version.is_v5() { (Some(30), vec![5, 6]) } else { (None, vec![]) };
        assert_eq!((publish.message_expiry, publish.subscription_identifiers.clone()), expected);
        assert_eq!(publish.topic_alias, None, "[MQTT-3.1.2-27]");
    }
}

/// The broker replays retained QoS 0 messages in steps. The connection itself acknowledges each step once it is written, unseen by the
/// client.
#[test]
fn connection_acknowledges_each_step_of_a_retained_qos_0_replay() {
    let mut pair = Pair::usual(Version::V3_1_1);
    let packet = ServerPacket::Publish {
        size: 0,
        label: quartet_broker::Label::None,
        handle: MessageHandle(1),
        packet_id: None,
        qos: QoS::AtMostOnce,
        dup: false,
        retain: true,
        message_expiry: None,
        subscription_identifiers: Vec::new(),
        is_replayed: false,
    };
    pair.deliver_message(packet, &message(b"hi".to_vec()));
    pair.deliver(ServerPacket::Replaying);
    let [Packet::Publish(publish)] = pair.received.as_slice() else { panic!("{:?}", pair.received) };
    assert!(publish.retain);
    let [ConnectionCommand::Acknowledge(acknowledge)] = pair.proposed.as_slice() else {
        panic!("{:?}", pair.proposed)
    };
    let kinds: Vec<_> = acknowledge.acks.iter().map(|ack| ack.kind).collect();
    assert_eq!(kinds, [AckKind::Replayed]);
}

/// A large payload is shared and not copied; a small one is in one buffer with its header.
#[test]
fn large_payload_is_written_without_being_copied() {
    let mut pair = Pair::usual(Version::V5);
    let large = message(vec![7; 100_000]);
    pair.deliver_message(delivery(1, 1), &large);
    assert_eq!(pair.written.len(), 2);
    assert_eq!(pair.written[1].as_ptr(), large.payload.as_ptr());
    pair.forget();
    pair.deliver_message(delivery(1, 2), &message(vec![7; 100]));
    assert_eq!(pair.written.len(), 1);
    assert_eq!(pair.received.len(), 1);
}

fn with_limit(limit: usize) -> Pair {
    let mut connect = client(Version::V5);
    connect.maximum_packet_size = NonZeroU32::new(u32::try_from(limit).expect("small"));
    Pair::connected(Version::V5, Config::default(), connect)
}

/// [MQTT-3.1.2-24], [MQTT-3.1.2-25]: a message of exactly the limit arrives. A larger one is discarded through the log, which releases its
/// slot in the send window, and the connection stays open.
#[test]
fn message_over_the_clients_maximum_packet_size_is_discarded() {
    for qos in 0..=2 {
        let limit = 200;
        let mut pair = with_limit(limit);
        let mut probe = Pair::usual(Version::V5);
        probe.deliver_message(delivery(qos, u16::from(qos > 0)), &message(vec![0; 100]));
        let overhead = encoded_len(&probe.received[0], Version::V5).expect("encodes") - 100 + 1;
        pair.deliver_message(delivery(qos, u16::from(qos > 0)), &message(vec![0; limit - overhead]));
        assert_eq!(pair.written.concat().len(), limit);
        assert_eq!((pair.received.len(), pair.proposed.len()), (1, 0));

        pair.deliver_message(
            delivery(qos, if qos == 0 { 0 } else { 2 }),
            &message(vec![0; limit - overhead + 1]),
        );
        assert_eq!(pair.received.len(), 1);
        assert_eq!(pair.dropped, [DropReason::TooLargeForClient]);
        let discard = Ack { kind: AckKind::Discard, packet_id: id(2), reason: ReasonCode::PacketTooLarge };
        assert_eq!(pair.acks(), if qos == 0 { vec![] } else { vec![discard] });
        assert_eq!(pair.disconnect_reason, None);
    }
}

/// A message that the client may no longer receive is not written, but completed at once. If the client may already hold the identifier,
/// the handshake continues as if it had sent PUBREC, so that PUBREL releases it [MQTT-4.3.3-4].
#[test]
fn unauthorized_delivery_is_dropped_and_its_packet_identifier_released() {
    let again = |qos, packet_id| match delivery(qos, packet_id) {
        ServerPacket::Publish {
            handle,
            packet_id,
            qos,
            retain,
            message_expiry,
            subscription_identifiers,
            ..
        } => {
            let dup = true;
            ServerPacket::Publish {
                size: 0,
                label: quartet_broker::Label::None,
                handle,
                packet_id,
                qos,
                dup,
                retain,
                message_expiry,
                subscription_identifiers,
                is_replayed: false,
            }
        }
        other => other,
    };
    let mut pair = Pair::usual(Version::V5);
    for packet in [delivery(0, 0), delivery(1, 1), delivery(2, 2), again(1, 3), again(2, 4)] {
        pair.input(Input::Withheld(packet));
    }
    let acks: Vec<_> = pair.acks().iter().map(|ack| (ack.kind, ack.packet_id.get())).collect();
    let withheld = AckKind::Withheld;
    assert_eq!(acks, [(withheld, 1), (withheld, 2), (withheld, 3), (AckKind::LeftOut, 4)]);
    assert_eq!(pair.dropped, [DropReason::NotAuthorized; 5]);
    assert_eq!((pair.received.len(), pair.disconnect_reason), (0, None));
    pair.deliver(ServerPacket::PubRel(id(4), ReasonCode::Success));
    assert!(matches!(pair.received.as_slice(), [Packet::PubRel(_)]), "{:?}", pair.received);
}

/// [MQTT-3.1.2-24]: a SUBACK that does not fit cannot be left out, so the connection ends.
#[test]
fn suback_over_the_clients_maximum_packet_size_ends_the_connection() {
    let mut pair = with_limit(60);
    pair.is_at_fault = true;
    pair.deliver(ServerPacket::SubAck(id(1), vec![ReasonCode::Success; 100]));
    assert!(matches!(
        pair.disconnect_reason,
        Some(DisconnectReason::Broken(Error::AnswerTooLarge { limit: 60, .. }))
    ));
    assert_eq!(pair.disconnects(), [(None, true)]);
    assert!(pair.written.concat().len() <= 60);
}

/// Invariant 5: an owed message that is missing in the store is not skipped; the client connects again and gets it.
#[test]
fn delivery_whose_message_is_missing_from_the_store_ends_the_connection() {
    let mut pair = Pair::usual(Version::V5);
    pair.is_at_fault = true;
    pair.deliver(delivery(1, 1));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::Internal)));
    assert_eq!(pair.disconnect_code(), Some(0x83));
}

/// Packets are sent in the order in which the broker delivers them, whatever their size.
#[test]
fn small_and_large_packets_are_written_in_delivery_order() {
    let mut pair = Pair::usual(Version::V5);
    pair.is_at_fault = true;
    for packet_id in 1..=50 {
        let size = if packet_id % 3 == 0 { 5000 } else { 5 };
        pair.deliver_message(delivery(1, packet_id), &message(vec![1; size]));
        pair.deliver(ServerPacket::PubAck(id(packet_id), ReasonCode::Success));
    }
    let ids: Vec<_> = pair
        .received
        .iter()
        .map(|packet| match packet {
            Packet::Publish(publish) => publish.packet_id.map_or(0, |id| id.get()),
            Packet::PubAck(ack) => ack.packet_id.get(),
            other => panic!("{other:?}"),
        })
        .collect();
    let expected: Vec<_> = (1..=50).flat_map(|id| [id, id]).collect();
    assert_eq!(ids, expected);
    let bytes: Bytes = pair.written.concat().into();
    assert!(bytes.len() > 80_000);
}
