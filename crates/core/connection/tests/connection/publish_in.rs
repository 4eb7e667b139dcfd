//! Messages from the client: the commands, the answers and the errors that end the connection (MQTT 5.0 sections 3.3 to 3.7, 4.3, 4.9).

use std::num::NonZeroU16;

use bytes::Bytes;
use quartet_broker::{Ack, AckKind, ConnectionCommand, PublishVerdict, ServerPacket};
use quartet_connection::{Config, DisconnectReason, DropReason, Error, Reading};
use quartet_packet::{
    Packet, PubAck, PubComp, PubRec, PubRel, QoS, ReasonCode, TopicFilter, Unsubscribe, UserProperties,
    Version,
};

use crate::pair::{ID, Pair, SESSION, clean_client, client, connack, id, publish, text, topic};

const BOTH: [Version; 2] = [Version::V3_1_1, Version::V5];

fn small_window(receive_maximum: u16) -> Config {
    Config {
        receive_maximum: NonZeroU16::new(receive_maximum).expect("not 0"),
        throttles_bursts: false,
        ..Config::default()
    }
}

/// Invariant 1: a PUBLISH at QoS 1 or 2 is proposed to the log, and acknowledged only when the broker responds.
#[test]
fn qos_1_and_2_publishes_are_acknowledged_only_after_the_broker_responds() {
    for version in BOTH {
        let mut pair = Pair::usual(version);
        pair.send(publish(1, 5, "a/b"));
        pair.send(publish(2, 6, "a/b"));
        let [ConnectionCommand::Publish(one), ConnectionCommand::Publish(two)] = pair.proposed.as_slice()
        else {
            panic!("{:?}", pair.proposed)
        };
        assert_eq!(
            (one.connection, one.session, one.packet_id, one.verdict),
            (ID, SESSION, Some(id(5)), PublishVerdict::Admit)
        );
        assert_eq!((one.message.topic.as_str(), one.message.qos), ("a/b", QoS::AtLeastOnce));
        assert_eq!((&one.message.payload[..], two.message.qos), (&b"hello"[..], QoS::ExactlyOnce));
        assert!(pair.received.is_empty());

        pair.deliver(ServerPacket::PubAck(id(5), ReasonCode::Success));
        pair.deliver(ServerPacket::PubRec(id(6), ReasonCode::NoMatchingSubscribers));
        let code = if version.is_v5() { ReasonCode::NoMatchingSubscribers } else { ReasonCode::Success };
        let expected = [Packet::PubAck(PubAck::new(id(5))), Packet::PubRec(PubRec::with_reason(id(6), code))];
        assert_eq!(pair.received, expected);
    }
}

/// Consecutive acknowledgements from one read become one command, in order. A PUBLISH between them splits the batch.
#[test]
fn consecutive_acknowledgements_of_one_read_become_one_command() {
    let mut pair = Pair::usual(Version::V5);
    let ack = |kind, packet_id, reason| Ack { kind, packet_id: id(packet_id), reason };
    let mut bytes = bytes::BytesMut::new();
    for packet in [
        Packet::PubAck(PubAck::new(id(1))),
        Packet::PubRec(PubRec::with_reason(id(2), ReasonCode::QuotaExceeded)),
        Packet::PubRel(PubRel::new(id(3))),
        Packet::PubComp(PubComp::with_reason(id(4), ReasonCode::PacketIdentifierNotFound)),
        publish(1, 9, "t"),
        Packet::PubRel(PubRel::new(id(5))),
    ] {
        quartet_packet::encode(&packet, Version::V5, &mut bytes).expect("encodes");
    }
    pair.bytes(&bytes);
    let [
        ConnectionCommand::Acknowledge(first),
        ConnectionCommand::Publish(_),
        ConnectionCommand::Acknowledge(second),
    ] = &pair.proposed[..]
    else {
        panic!("{:?}", pair.proposed)
    };
    assert_eq!((first.connection, first.session), (ID, SESSION));
    let expected = [
        ack(AckKind::PubAck, 1, ReasonCode::Success),
        ack(AckKind::PubRec, 2, ReasonCode::QuotaExceeded),
        ack(AckKind::PubRel, 3, ReasonCode::Success),
        ack(AckKind::PubComp, 4, ReasonCode::PacketIdentifierNotFound),
    ];
    assert_eq!(first.acks, expected);
    assert_eq!(second.acks, [ack(AckKind::PubRel, 5, ReasonCode::Success)]);
    assert!(pair.received.is_empty(), "invariant 1: no answer before its commit");
}

/// Invariant 2: the connection answers PUBREC with PUBREL only when the broker says so. Only MQTT 5.0 clients get the reason codes.
#[test]
fn pubrel_and_pubcomp_are_sent_only_after_the_broker_responds() {
    for version in BOTH {
        let mut pair = Pair::usual(version);
        pair.send(Packet::PubRec(PubRec::new(id(2))));
        pair.send(Packet::PubRel(PubRel::new(id(3))));
        assert!(pair.received.is_empty());
        pair.deliver(ServerPacket::PubRel(id(2), ReasonCode::PacketIdentifierNotFound));
        pair.deliver(ServerPacket::PubComp(id(3), ReasonCode::PacketIdentifierNotFound));
        let code = if version.is_v5() { ReasonCode::PacketIdentifierNotFound } else { ReasonCode::Success };
        let expected = [
            Packet::PubRel(PubRel::with_reason(id(2), code)),
            Packet::PubComp(PubComp::with_reason(id(3), code)),
        ];
        assert_eq!(pair.received, expected);
        let size = if version.is_v5() { 10 } else { 8 };
        assert_eq!(pair.written.concat().len(), size);
    }
}

#[test]
fn qos_0_publish_is_routed_directly_without_the_log() {
    let mut pair = Pair::usual(Version::V5);
    pair.send(publish(0, 0, "a/b"));
    assert!(pair.proposed.is_empty());
    assert_eq!(pair.routed.len(), 1);
    assert_eq!((pair.routed[0].topic.as_str(), &pair.routed[0].payload[..]), ("a/b", &b"hello"[..]));
}

/// A message from the client with RETAIN.
fn retained(qos: u8, packet_id: u16) -> Packet {
    let Packet::Publish(mut retained) = publish(qos, packet_id, "t") else { unreachable!() };
    retained.retain = true;
    Packet::Publish(retained)
}

/// A message with RETAIN goes through the log, at any QoS.
#[test]
fn retained_messages_go_through_the_log() {
    for version in BOTH {
        for qos in 0..=2 {
            let mut pair = Pair::usual(version);
            pair.send(retained(qos, u16::from(qos)));
            let [ConnectionCommand::Publish(command)] = pair.proposed.as_slice() else {
                panic!("{:?}", pair.proposed)
            };
            assert!(command.message.retain && pair.routed.is_empty());
            assert_eq!(command.packet_id, (qos > 0).then(|| id(u16::from(qos))));
            assert_eq!(pair.disconnect_reason, None);
        }
    }
}

/// Invariant 18: QoS 0 messages after a retained one go through the log too, until all of them are routed.
#[test]
fn qos_0_does_not_overtake_a_message_in_the_log() {
    let mut pair = Pair::usual(Version::V5);
    pair.send(publish(0, 0, "t"));
    pair.send(retained(0, 0));
    pair.send(publish(0, 0, "t"));
    assert_eq!((pair.routed.len(), pair.proposed.len()), (1, 2));
    pair.deliver(ServerPacket::Routed);
    pair.send(publish(0, 0, "t"));
    assert_eq!((pair.routed.len(), pair.proposed.len()), (1, 3), "an earlier message is still in the log");
    pair.deliver(ServerPacket::Routed);
    pair.deliver(ServerPacket::Routed);
    pair.send(publish(0, 0, "t"));
    assert_eq!((pair.routed.len(), pair.proposed.len()), (2, 3));
    assert!(pair.received.is_empty(), "the client gets no packet for it");
}

/// A QoS 0 message goes through the log while an earlier QoS 1 or 2 PUBLISH, SUBSCRIBE or UNSUBSCRIBE is unanswered.
#[test]
fn qos_0_does_not_overtake_an_unacknowledged_publish_or_unsubscribe() {
    let unsubscribe = Packet::Unsubscribe(Unsubscribe {
        packet_id: id(1),
        filters: vec![TopicFilter::from_utf8(text("t"))],
        beyond: Default::default(),
        user_properties: UserProperties::default(),
    });
    let answers = [
        (publish(1, 1, "t"), ServerPacket::PubAck(id(1), ReasonCode::Success)),
        (publish(2, 1, "t"), ServerPacket::PubRec(id(1), ReasonCode::Success)),
        (unsubscribe, ServerPacket::UnsubAck(id(1), vec![ReasonCode::Success])),
    ];
    for (command, answer) in answers {
        let mut pair = Pair::usual(Version::V5);
        pair.send(command);
        pair.send(publish(0, 0, "t"));
        assert_eq!((pair.routed.len(), pair.proposed.len()), (0, 2));
        pair.deliver(answer);
        pair.send(publish(0, 0, "t"));
        assert_eq!(
            (pair.routed.len(), pair.proposed.len()),
            (0, 3),
            "an earlier message is still in the log"
        );
        pair.deliver(ServerPacket::Routed);
        pair.deliver(ServerPacket::Routed);
        pair.send(publish(0, 0, "t"));
        assert_eq!((pair.routed.len(), pair.proposed.len()), (1, 3));
    }
}

/// Reading pauses after 256 QoS 0 messages have followed a command into the log. Once they are routed, QoS 0 bypasses the log again.
#[test]
fn busy_qos_0_publisher_is_paused_until_it_can_bypass_the_log_again() {
    let mut pair = Pair::usual(Version::V5);
    pair.send(publish(1, 1, "t"));
    let mut behind = 0;
    while pair.connection.reading() == Reading::Open {
        pair.send(publish(0, 0, "t"));
        behind += 1;
    }
    assert_eq!((behind, pair.connection.reading()), (256, Reading::Paused));
    pair.deliver(ServerPacket::PubAck(id(1), ReasonCode::Success));
    for _ in 0..behind {
        assert_eq!(pair.connection.reading(), Reading::Paused);
        pair.deliver(ServerPacket::Routed);
    }
    pair.send(publish(0, 0, "t"));
    assert_eq!(pair.routed.len(), 1);
}

/// Invariant 13: QoS 0 messages on their way through the log count as answers owed, so reading pauses at the limit.
#[test]
fn reading_pauses_when_too_many_qos_0_messages_are_pending_in_the_log() {
    let mut pair = Pair::connected(Version::V5, small_window(3), client(Version::V5));
    for _ in 0..3 + 1024 {
        assert_eq!(pair.connection.reading(), Reading::Open);
        pair.send(retained(0, 0));
    }
    assert_eq!(pair.connection.reading(), Reading::Paused);
    pair.deliver(ServerPacket::Routed);
    assert_ne!(pair.connection.reading(), Reading::Paused);
}

/// A PUBLISH to a reserved topic is dropped at QoS 0. At QoS 1 and 2 it is rejected with a reason code in MQTT 5.0, and closes the
/// connection in 3.1.1 [MQTT3-3.3.5-2].
#[test]
fn dollar_topics() {
    for version in BOTH {
        let mut pair = Pair::usual(version);
        pair.send(publish(0, 0, "$SYS/x"));
        assert_eq!(
            (&pair.dropped[..], pair.routed.len(), pair.disconnect_reason),
            (&[DropReason::DollarTopic][..], 0, None)
        );
    }
    for qos in 1..=2 {
        let mut pair = Pair::usual(Version::V5);
        pair.send(publish(qos, 1, "$SYS/x"));
        let [ConnectionCommand::Publish(command)] = pair.proposed.as_slice() else {
            panic!("{:?}", pair.proposed)
        };
        assert_eq!(command.verdict, PublishVerdict::Refuse(ReasonCode::TopicNameInvalid));

        let mut pair = Pair::usual(Version::V3_1_1);
        pair.send(publish(qos, 1, "$SYS/x"));
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::DollarTopic)));
        assert!(matches!(pair.proposed.as_slice(), [ConnectionCommand::Disconnect(_)]));
    }
}

/// [MQTT3-3.3.5-2], [MQTT3-4.8.0-2]: 3.1.1 has no code for a refusal by the core, so the connection is closed; in 5.0 it stays open.
#[test]
fn rejected_publish_closes_an_mqtt_3_connection_but_not_an_mqtt_5_one() {
    for version in BOTH {
        let mut pair = Pair::usual(version);
        pair.send(publish(1, 1, "t"));
        pair.deliver(ServerPacket::PubAck(id(1), ReasonCode::NotAuthorized));
        if version.is_v5() {
            let [Packet::PubAck(puback)] = pair.received.as_slice() else { panic!("{:?}", pair.received) };
            assert_eq!((puback.packet_id, puback.reason), (id(1), ReasonCode::NotAuthorized));
            assert_eq!(pair.disconnect_reason, None);
        } else {
            assert!(pair.received.is_empty());
            assert_eq!(
                pair.disconnect_reason,
                Some(DisconnectReason::Broken(Error::Refused(ReasonCode::NotAuthorized)))
            );
        }
    }
}

/// [MQTT-3.3.4-7]: one QoS 2 message too many in flight closes with 0x93; QoS 1 counts until its PUBACK.
#[test]
fn receive_maximum() {
    for qos in [1, 2] {
        let mut pair = Pair::connected(Version::V5, small_window(3), client(Version::V5));
        for packet_id in 1..=3 {
            pair.send(publish(qos, packet_id, "t"));
        }
        assert_eq!(pair.disconnect_reason, None);
        pair.send(publish(qos, 4, "t"));
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::ReceiveMaximum(3))));
        assert_eq!(pair.disconnect_code(), Some(0x93));
        assert_eq!(pair.proposed.len(), 4, "three messages and the end");
    }
}

/// A Receive Maximum slot is freed by PUBACK, PUBREL, or a PUBREC with an error [MQTT-4.3.3-9]. A resent PUBLISH takes no second slot
/// [MQTT-4.3.3-10].
#[test]
fn receive_maximum_slot_is_freed_by_puback_pubrel_or_failed_pubrec() {
    let mut pair = Pair::connected(Version::V5, small_window(3), client(Version::V5));
    pair.send(publish(1, 1, "t"));
    pair.send(publish(2, 2, "t"));
    pair.send(publish(2, 3, "t"));
    pair.send(publish(2, 3, "t"));
    assert_eq!(pair.disconnect_reason, None);
    pair.deliver(ServerPacket::PubAck(id(1), ReasonCode::Success));
    pair.send(publish(2, 4, "t"));
    assert_eq!(pair.disconnect_reason, None);
    pair.send(Packet::PubRel(PubRel::new(id(2))));
    pair.send(publish(2, 5, "t"));
    assert_eq!(pair.disconnect_reason, None);
    pair.deliver(ServerPacket::PubRec(id(3), ReasonCode::QuotaExceeded));
    pair.send(publish(2, 6, "t"));
    assert_eq!(pair.disconnect_reason, None);
    pair.send(publish(2, 7, "t"));
    assert_eq!(pair.disconnect_code(), Some(0x93));
}

/// Returns a connection that has resumed a session with the unreleased QoS 2 packet identifiers 1 to `held`.
fn resumed(held: u16) -> Pair {
    let mut pair = Pair::new(Version::V5, small_window(3));
    pair.send(Packet::Connect(client(Version::V5).into()));
    let session_present = true;
    pair.deliver(ServerPacket::ConnAck {
        session: SESSION,
        session_present,
        session_expiry: 300,
        unreleased: (1..=held).map(id).collect(),
        releases: 0,
        follows_reader: false,
        habits: Default::default(),
        era: None,
    });
    pair.forget();
    pair
}

/// Unreleased packet identifiers from earlier connections count towards the Receive Maximum only once the client publishes them again,
/// because a restarted client has forgotten them.
#[test]
fn resumed_packet_identifiers_count_towards_receive_maximum_only_when_resent() {
    let mut pair = resumed(5);
    for packet_id in [10, 1, 2] {
        pair.send(publish(2, packet_id, "t"));
    }
    assert_eq!(pair.disconnect_reason, None);
    pair.send(publish(2, 11, "t"));
    assert_eq!(pair.disconnect_code(), Some(0x93));

    // A resend is recognized by its packet identifier alone, because a client may forget to set DUP.
    for dup in [true, false] {
        let mut pair = resumed(3);
        for packet_id in 1..=3 {
            let Packet::Publish(mut again) = publish(2, packet_id, "t") else { unreachable!() };
            again.dup = dup;
            pair.send(Packet::Publish(again));
        }
        assert_eq!(pair.disconnect_reason, None);
        pair.send(Packet::PubRel(PubRel::new(id(1))));
        pair.send(publish(2, 4, "t"));
        assert_eq!(pair.disconnect_reason, None);
        pair.send(Packet::PubRel(PubRel::new(id(9))));
        pair.send(publish(2, 5, "t"));
        assert_eq!(pair.disconnect_code(), Some(0x93), "9 was not held: releasing it frees nothing");
    }

    let mut pair = resumed(3);
    pair.send(Packet::PubRel(PubRel::new(id(1))));
    pair.send(publish(2, 1, "t"));
    assert_eq!(pair.disconnect_reason, None);
}

/// Invariant 13: 3.1.1 has no Receive Maximum, so reading pauses while too many answers are owed, and continues with the buffer after that.
#[test]
fn reading_from_mqtt_3_client_pauses_while_too_many_responses_are_pending() {
    let config = small_window(1);
    let mut pair = Pair::connected(Version::V3_1_1, config, client(Version::V3_1_1));
    let limit = 1 + 1024;
    for packet_id in 1..=3000 {
        pair.send(publish(1, packet_id, "t"));
    }
    assert_eq!(pair.connection.reading(), Reading::Paused);
    assert_eq!(pair.proposed.len(), limit);
    for packet_id in 1..=3000 {
        pair.deliver(ServerPacket::PubAck(id(packet_id), ReasonCode::Success));
        assert!(pair.proposed.len() <= limit + usize::from(packet_id));
    }
    assert_eq!((pair.proposed.len(), pair.buffer.len()), (3000, 0));
    assert_eq!(pair.connection.reading(), Reading::Open);
    let order: Vec<_> = pair.proposed.iter().map(packet_id_of).collect();
    assert!(order.is_sorted());
}

fn packet_id_of(command: &ConnectionCommand) -> u16 {
    match command {
        ConnectionCommand::Publish(publish) => publish.packet_id.map_or(0, quartet_packet::PacketId::get),
        other => panic!("{other:?}"),
    }
}

fn topic_of(command: &ConnectionCommand) -> String {
    match command {
        ConnectionCommand::Publish(publish) => publish.message.topic.to_string(),
        other => panic!("{other:?}"),
    }
}

fn aliased(name: Option<&str>, alias: u16, qos: u8, packet_id: u16) -> Packet {
    let Packet::Publish(mut aliased) = publish(qos, packet_id, "t") else { unreachable!() };
    aliased.topic = name.map(topic);
    aliased.topic_alias = NonZeroU16::new(alias);
    Packet::Publish(aliased)
}

/// [MQTT-3.3.2-12]: every alias up to the maximum can be set, used and changed, at every QoS.
#[test]
fn topic_alias() {
    let mut pair = Pair::with_aliases();
    let maximum = Config::default().topic_alias_maximum;
    for alias in 1..=maximum {
        pair.send(aliased(Some(&format!("t/{alias}")), alias, 0, 0));
    }
    for alias in (1..=maximum).rev() {
        pair.send(aliased(None, alias, 1, alias));
    }
    pair.send(aliased(Some("new"), 1, 2, 100));
    pair.send(aliased(None, 1, 2, 101));
    let topics: Vec<_> = pair.proposed.iter().map(topic_of).collect();
    let mut expected: Vec<_> = (1..=maximum).rev().map(|alias| format!("t/{alias}")).collect();
    expected.extend(["new".to_string(), "new".to_string()]);
    assert_eq!(topics, expected);
}

/// [MQTT-3.3.2-8], [MQTT-3.3.2-9], [MQTT-3.3.2-7]: alias 0, too high, with a maximum of 0, and not set on this connection.
#[test]
fn zero_too_high_or_unknown_topic_alias_ends_the_connection() {
    let none = Config { topic_alias_maximum: 0, ..Config::default() };
    for (config, packet, code) in [
        (Config::default(), aliased(Some("t"), 17, 0, 0), 0x94),
        (none, aliased(Some("t"), 1, 0, 0), 0x94),
        (Config::default(), aliased(None, 2, 1, 1), 0x82),
    ] {
        let mut pair = Pair::connected(Version::V5, config, clean_client(Version::V5));
        pair.send(packet);
        assert_eq!(pair.disconnect_code(), Some(code));
        assert_eq!(pair.disconnects(), [(None, true)]);
    }
    let mut pair = Pair::usual(Version::V5);
    pair.bytes(b"\x30\x07\x00\x01t\x03\x23\x00\x00");
    assert_eq!(pair.disconnect_code(), Some(0x94));
}

/// A refused message sets its alias all the same.
#[test]
fn rejected_publish_still_defines_its_topic_alias() {
    let mut pair = Pair::with_aliases();
    pair.send(aliased(Some("$SYS/x"), 1, 1, 1));
    pair.send(aliased(None, 1, 1, 2));
    let refused = pair.proposed.iter().all(|command| {
        matches!(command, ConnectionCommand::Publish(publish) if publish.message.topic.as_str() == "$SYS/x"
            && publish.verdict == PublishVerdict::Refuse(ReasonCode::TopicNameInvalid))
    });
    assert!(refused && pair.proposed.len() == 2);
}

/// 500 small packets whose alias stands for a long topic are processed over several calls. `Pair` checks that each call stays within its
/// reserved proposal capacity. No packet is lost.
#[test]
fn aliases_of_long_topics_do_not_exceed_the_proposal_budget_of_a_read() {
    let config = small_window(1000);
    let mut pair = Pair::connected(Version::V5, config, clean_client(Version::V5));
    pair.send(aliased(Some(&"x".repeat(60_000)), 1, 0, 0));
    let mut bytes = bytes::BytesMut::new();
    for packet_id in 1..=500 {
        quartet_packet::encode(&aliased(None, 1, 1, packet_id), Version::V5, &mut bytes).expect("encodes");
    }
    pair.bytes(&bytes);
    assert_eq!(pair.proposed.len(), 500);
    assert!(pair.buffer.is_empty());
}

/// [MQTT-3.3.2-17], [MQTT-3.3.2-18]: the application's properties are forwarded unaltered and in order.
#[test]
fn publish_properties_are_proposed_unchanged_and_in_order() {
    let mut pair = Pair::usual(Version::V5);
    let Packet::Publish(mut sent) = publish(1, 1, "t") else { unreachable!() };
    sent.dup = true;
    sent.message_expiry = Some(9);
    sent.properties = quartet_packet::PublishProperties::new([
        quartet_packet::PublishProperty::UserProperty(text("a"), text("1")),
        quartet_packet::PublishProperty::CorrelationData(Bytes::from_static(&[0, 255])),
        quartet_packet::PublishProperty::UserProperty(text("a"), text("1")),
    ])
    .expect("valid properties");
    let properties = sent.properties.clone();
    pair.send(Packet::Publish(sent));
    let [ConnectionCommand::Publish(command)] = pair.proposed.as_slice() else {
        panic!("{:?}", pair.proposed)
    };
    assert_eq!(command.message.properties, properties);
    assert_eq!(command.message.message_expiry, Some(9));
}

/// The PUBRELs resent to a resumed session answer no request on this connection, so they must not lower the count of pending responses.
#[test]
fn resent_pubrels_do_not_reduce_the_count_of_pending_responses() {
    let mut pair = Pair::new(Version::V5, Config::default());
    pair.send(Packet::Connect(client(Version::V5).into()));
    pair.deliver(ServerPacket::ConnAck {
        session: SESSION,
        session_present: true,
        session_expiry: 300,
        unreleased: Vec::new(),
        releases: 2000,
        follows_reader: false,
        habits: Default::default(),
        era: None,
    });
    // The number of pending responses at which reading pauses.
    let most = Config::default().receive_maximum.get() + 1024;
    for _ in 0..most {
        pair.send(Packet::PubRel(PubRel::new(id(1))));
    }
    assert_eq!(pair.connection.reading(), Reading::Paused);
    for packet_id in 1..=2000 {
        pair.deliver(ServerPacket::PubRel(id(packet_id), ReasonCode::Success));
    }
    assert_eq!(pair.connection.reading(), Reading::Paused, "no request is answered by it");
    pair.deliver(ServerPacket::PubComp(id(1), ReasonCode::Success));
    assert_eq!(pair.connection.reading(), Reading::Open);
}

/// paho sends its whole backlog before it reads, so its PUBRELs stand behind that backlog.
#[test]
fn backlog_beyond_the_receive_maximum_is_slowed_down_whatever_the_session() {
    for is_resumed in [true, false] {
        let (mut pair, mut answer) = (Pair::new(Version::V5, Config::default()), connack(300));
        if let ServerPacket::ConnAck { session_present, .. } = &mut answer {
            *session_present = is_resumed;
        }
        pair.send(Packet::Connect(client(Version::V5).into()));
        pair.deliver(answer);
        pair.forget();
        (1..=3000).for_each(|packet_id| pair.send(publish(2, packet_id, "t")));
        pair.send(Packet::PubRel(PubRel::new(id(1))));
        assert_eq!((pair.proposed.len(), pair.connection.reading()), (2048, Reading::Paused));
        (1..=3000)
            .for_each(|packet_id| pair.deliver(ServerPacket::PubRec(id(packet_id), ReasonCode::Success)));
        assert_eq!((pair.proposed.len(), pair.acks().len(), pair.disconnect_reason), (3001, 1, None));
    }
}

/// The same number may have named another topic on the old connection, so even an alias that a resend has just carried is not resolved.
#[test]
fn resend_with_an_alias_of_the_old_connection_is_left_to_the_broker() {
    let (mut pair, answer) = (Pair::new(Version::V5, Config::default()), connack(300));
    pair.send(Packet::Connect(client(Version::V5).into()));
    pair.deliver(answer);
    assert!(
        matches!(&pair.received[..], [Packet::ConnAck(connack)] if connack.topic_alias_maximum == Some(0))
    );
    let (stale, admit) = (PublishVerdict::StaleAlias, PublishVerdict::Admit);
    let resends =
        [(false, 1, stale), (true, 1, admit), (false, 1, stale), (true, 17, admit), (false, 17, stale)];
    for (packet_id, (has_topic, alias, verdict)) in (1..).zip(resends) {
        let Packet::Publish(mut resend) = publish(2, packet_id, "t") else { unreachable!() };
        (resend.dup, resend.topic_alias, resend.topic) =
            (true, NonZeroU16::new(alias), has_topic.then(|| topic("t")));
        pair.send(Packet::Publish(resend));
        let Some(ConnectionCommand::Publish(proposed)) = pair.proposed.pop() else { panic!("{packet_id}") };
        assert_eq!((proposed.verdict, proposed.message.topic.as_str() == "t"), (verdict, verdict == admit));
    }
    pair.deliver(ServerPacket::PubRec(id(1), PublishVerdict::STALE_ALIAS_CODE));
    assert!(format!("{:?}", pair.received.last()).contains("publish it again"));
}

#[test]
fn aliases_are_offered_and_resolved_only_if_the_session_is_that_of_one_connection() {
    for (clean_start, session_expiry, offered) in
        [(true, 0, 16), (true, 300, 0), (false, 0, 0), (false, 300, 0)]
    {
        let mut pair = Pair::new(Version::V5, Config::default());
        let mut connect = client(Version::V5);
        (connect.clean_start, connect.session_expiry) = (clean_start, Some(session_expiry));
        pair.send(Packet::Connect(connect.into()));
        pair.deliver(connack(session_expiry));
        assert!(
            matches!(&pair.received[..], [Packet::ConnAck(connack)] if connack.topic_alias_maximum == Some(offered))
        );
        let Packet::Publish(mut first) = publish(1, 1, "t") else { unreachable!() };
        first.topic_alias = NonZeroU16::new(1);
        pair.send(Packet::Publish(first));
        let too_high = DisconnectReason::Broken(Error::TopicAliasTooHigh { alias: 1, maximum: 0 });
        assert_eq!(pair.disconnect_reason, (offered == 0).then_some(too_high));
    }
}
