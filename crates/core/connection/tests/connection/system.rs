//! Tests that a client whose listener forbids `$SYS` can neither subscribe to those topics nor receive them.

use std::sync::Arc;

use quartet_broker::{AckKind, FilterRequest, Message, ServerPacket};
use quartet_connection::{Config, DropReason};
use quartet_packet::{Packet, ReasonCode, Version};

use crate::pair::{Pair, client, delivery, id, message, subscribe, topic};

fn denied(version: Version) -> Pair {
    Pair::connected(version, Config { system_topics: false, ..Config::default() }, client(version))
}

/// A `$SYS` filter, shared or not, is rejected without ending the connection, and reported once. Filters that only look similar are
/// accepted.
#[test]
fn sys_filters_are_rejected_if_the_listener_forbids_system_topics() {
    for version in [Version::V3_1, Version::V3_1_1, Version::V5] {
        let mut pair = denied(version);
        let filters = [
            "$SYS/#",
            "$SYS",
            "$share/g/$SYS/broker/+",
            "$SYSTEM/#",
            "a/$SYS",
            "#",
            "$sys/x",
            "$share/$SYS/a",
        ];
        let requests = subscribe(&mut pair, &filters);
        for (at, request) in requests.iter().enumerate() {
            match (at, request) {
                (0..3, FilterRequest::Refuse(reason)) => assert_eq!(*reason, ReasonCode::NotAuthorized),
                (3.., FilterRequest::Admit(..)) => {}
                other => panic!("{version:?}: {other:?}"),
            }
        }
        subscribe(&mut pair, &["$SYS/broker/uptime"]);
        assert_eq!(pair.system_denied, 1, "reported once for each connection");
        assert!(pair.disconnect_reason.is_none());

        let codes = vec![ReasonCode::NotAuthorized, ReasonCode::GrantedQos1];
        pair.deliver(ServerPacket::SubAck(id(10), codes));
        let [Packet::SubAck(suback)] = pair.received.as_slice() else { panic!("{:?}", pair.received) };
        let expected = if version.is_v5() { 0x87 } else { 0x80 };
        assert_eq!(suback.reasons[0].value(), expected);
    }
    let mut pair = Pair::usual(Version::V5);
    let requests = subscribe(&mut pair, &["$SYS/#"]);
    assert!(matches!(requests.as_slice(), [FilterRequest::Admit(..)]), "allowed by default");
    assert_eq!(pair.system_denied, 0);
}

/// The session may have subscribed to `$SYS` through another listener. Its `$SYS` messages are then not sent, but discarded through the
/// log.
#[test]
fn sys_messages_are_discarded_if_the_listener_forbids_system_topics() {
    for qos in 0..=2_u8 {
        let mut pair = denied(Version::V5);
        let other = message(b"1".to_vec());
        let secret = Arc::new(Message { topic: topic("$SYS/broker/uptime"), ..(*other).clone() });
        pair.deliver_message(delivery(qos, u16::from(qos > 0) * 4), &secret);
        assert!(pair.received.is_empty());
        assert_eq!(pair.dropped, [DropReason::SystemTopic]);
        let acks: Vec<_> = pair.acks().iter().map(|ack| (ack.kind, ack.packet_id)).collect();
        let expected = if qos > 0 { vec![(AckKind::Discard, id(4))] } else { Vec::new() };
        assert_eq!(acks, expected);
        pair.deliver_message(delivery(qos, u16::from(qos > 0) * 5), &other);
        assert_eq!(pair.received.len(), 1, "everything else goes on");
    }
}
