//! Tests a connection's counters of packets and payload bytes.

use quartet_broker::ServerPacket;
use quartet_connection::{Config, ConnectionTraffic};
use quartet_packet::{Packet, PingReq, ReasonCode, Version};

use crate::pair::{Pair, client, connack, delivery, id, message};

#[test]
fn packets_and_payloads_are_counted_both_ways() {
    let mut pair = Pair::new(Version::V5, Config::default());
    pair.send(Packet::Connect(client(Version::V5).into()));
    assert_eq!(
        pair.connection.take_traffic(),
        ConnectionTraffic { packets_received: 1, connects: 1, ..ConnectionTraffic::default() }
    );
    pair.deliver(connack(0));
    pair.send(Packet::PingReq(PingReq));
    pair.deliver_message(delivery(1, 1), &message(vec![0; 2000]));
    pair.deliver_message(delivery(0, 0), &message(vec![0; 5]));
    pair.is_at_fault = true;
    pair.deliver(ServerPacket::PubComp(id(9), ReasonCode::Success));
    let expected = ConnectionTraffic {
        packets_received: 1,
        // The five packets sent are CONNACK, PINGRESP, two PUBLISH packets and PUBCOMP.
        packets_sent: 5,
        publishes_sent: 2,
        payload_sent: 2005,
        ..ConnectionTraffic::default()
    };
    assert_eq!(pair.connection.take_traffic(), expected);
    assert_eq!(pair.connection.take_traffic(), ConnectionTraffic::default(), "once");
    // PUBLISH "a" at QoS 0 with six bytes, and half of another packet, which is not counted yet.
    pair.bytes(b"\x30\x0a\x00\x01a\x00hello!\x30\x0a\x00");
    let expected = ConnectionTraffic {
        packets_received: 1,
        publishes_received: 1,
        payload_received: 6,
        ..ConnectionTraffic::default()
    };
    assert_eq!(pair.connection.take_traffic(), expected);
}

/// [MQTT-4.3.3-10]: while the handshake is open it is the same message, with DUP or without.
#[test]
fn resent_qos_2_publish_counts_as_duplicate_until_its_pubrel() {
    let mut pair = Pair::connected(Version::V5, Config::default(), client(Version::V5));
    // PUBLISH "a" at QoS 2 with identifier 1, and PUBREL.
    let (publish, again, pubrel) =
        (b"\x34\x06\x00\x01a\x00\x01\x00", b"\x3C\x06\x00\x01a\x00\x01\x00", b"\x62\x02\x00\x01");
    let mut duplicates = |packet: &[u8]| {
        pair.bytes(packet);
        pair.connection.take_traffic().duplicates
    };
    assert_eq!([duplicates(publish), duplicates(again), duplicates(publish)], [0, 1, 1]);
    assert_eq!([duplicates(pubrel), duplicates(publish)], [0, 0]);
}

/// A message that is too large for the client is not counted as sent.
#[test]
fn message_dropped_as_too_large_is_not_counted_as_sent() {
    let mut connect = client(Version::V5);
    connect.maximum_packet_size = std::num::NonZeroU32::new(100);
    let mut pair = Pair::connected(Version::V5, Config::default(), connect);
    pair.connection.take_traffic();
    pair.deliver_message(delivery(0, 0), &message(vec![0; 200]));
    assert_eq!(pair.connection.take_traffic(), ConnectionTraffic::default());
}
