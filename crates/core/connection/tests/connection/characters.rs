//! Control characters and non-characters (MQTT 5.0 sections 1.5.4 and 5.4.9) are refused from clients, and not delivered if an older
//! release accepted them.

use std::sync::Arc;

use quartet_broker::{
    Ack, AckKind, ConnectionCommand, FilterRequest, Message, MessageHandle, PublishVerdict, ServerPacket,
};
use quartet_connection::{Config, DisconnectReason, DropReason, Error};
use quartet_packet::{
    Packet, Publish, PublishProperties, PublishProperty, QoS, ReasonCode, Topic, Version, Will,
};

use crate::pair::{Pair, client, delivery, id, message, message_to, subscribe, text};

fn topic(name: &str) -> Topic {
    Topic::try_from(name).expect("a topic")
}

fn publish(name: &str, qos: QoS) -> Packet {
    let packet_id = (qos > QoS::AtMostOnce).then_some(id(5));
    Packet::Publish(Publish { qos, packet_id, ..Publish::new(topic(name), b"x".to_vec().into()) })
}

fn with_property(property: PublishProperty, qos: QoS) -> Packet {
    let Packet::Publish(mut publish) = publish("t", qos) else { unreachable!("a publish") };
    publish.properties = PublishProperties::new([property]).expect("properties");
    Packet::Publish(publish)
}

fn verdicts(pair: &Pair) -> Vec<PublishVerdict> {
    let verdicts = pair.proposed.iter().filter_map(|command| match command {
        ConnectionCommand::Publish(publish) => Some(publish.verdict),
        _ => None,
    });
    verdicts.collect()
}

/// At QoS 1 and 2 the acknowledgement carries the rejection, and the connection stays open. QoS 0 has no acknowledgement, so the client is
/// disconnected.
#[test]
fn publish_with_disallowed_character_in_topic_is_rejected() {
    for name in ["fan/7/temp\r", "a\u{85}", "\u{1}", "a/\u{fdd0}", "a/\u{1ffff}"] {
        for qos in [QoS::AtLeastOnce, QoS::ExactlyOnce] {
            let mut pair = Pair::usual(Version::V5);
            pair.send(publish(name, qos));
            assert_eq!(verdicts(&pair), [PublishVerdict::Refuse(ReasonCode::TopicNameInvalid)], "{name:?}");
            assert_eq!(pair.disconnect_reason, None, "{name:?}");
        }
        let mut pair = Pair::usual(Version::V5);
        pair.send(publish(name, QoS::AtMostOnce));
        assert_eq!((pair.disconnect_code(), pair.routed.len()), (Some(0x90), 0), "{name:?}");
    }
}

#[test]
fn publish_with_control_character_in_a_string_property_is_rejected() {
    for property in [
        PublishProperty::UserProperty(text("trace"), text("line 1\nline 2")),
        PublishProperty::ContentType(text("text/plain\r")),
        PublishProperty::ResponseTopic(topic("replies/7\r")),
    ] {
        let mut pair = Pair::usual(Version::V5);
        pair.send(with_property(property.clone(), QoS::AtLeastOnce));
        assert_eq!(
            verdicts(&pair),
            [PublishVerdict::Refuse(ReasonCode::ImplementationSpecificError)],
            "{property:?}"
        );
        pair.send(with_property(property.clone(), QoS::AtMostOnce));
        assert_eq!(pair.disconnect_code(), Some(0x81), "{property:?}");
    }
    let mut pair = Pair::usual(Version::V5);
    pair.send(with_property(PublishProperty::CorrelationData(b"\r\n".to_vec().into()), QoS::AtLeastOnce));
    assert_eq!(verdicts(&pair), [PublishVerdict::Admit], "payloads may have any bytes");
}

/// MQTT 3.x can reject a message only by closing the connection. The disconnect reason names the character for the node's log.
#[test]
fn control_character_in_topic_closes_an_mqtt_3_connection() {
    for version in [Version::V3_1, Version::V3_1_1] {
        for qos in [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce] {
            let mut pair = Pair::usual(version);
            pair.send(publish("fan/7/temp\r", qos));
            assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::TopicCharacter('\r'))));
            assert!(pair.disconnect_reason.expect("closed").to_string().starts_with("the topic has U+000D;"));
            assert!(verdicts(&pair).is_empty() && pair.routed.is_empty());
        }
    }
}

/// An older release may have accepted a QoS 2 message with such a topic. If it is resent, the broker acknowledges it so that the handshake
/// can finish.
#[test]
fn bad_topic_in_an_already_open_qos_2_handshake_does_not_close_the_connection() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.send(publish("good", QoS::ExactlyOnce));
    pair.forget();
    pair.send(publish("bad\r", QoS::ExactlyOnce));
    assert_eq!(verdicts(&pair), [PublishVerdict::Refuse(ReasonCode::TopicNameInvalid)]);
    pair.deliver(ServerPacket::PubRec(id(5), ReasonCode::Success));
    assert_eq!(pair.disconnect_reason, None);
}

/// Clusters created before the setting `control_characters_in_properties` existed keep accepting such properties.
#[test]
fn setting_allows_control_characters_in_properties_but_not_in_topics() {
    let config = Config { control_characters_in_properties: true, ..Config::default() };
    let lines = PublishProperty::UserProperty(text("trace"), text("line 1\nline 2"));
    let mut pair = Pair::connected(Version::V5, config, client(Version::V5));
    pair.send(with_property(lines.clone(), QoS::AtLeastOnce));
    assert_eq!(verdicts(&pair), [PublishVerdict::Admit]);
    let properties = PublishProperties::new([lines]).expect("properties");
    pair.deliver_message(delivery(1, 7), &kept("a", properties));
    assert_eq!((pair.received.len(), pair.dropped.len()), (1, 0));
    pair.send(publish("fan/7/temp\r", QoS::AtLeastOnce));
    assert_eq!(
        verdicts(&pair).last(),
        Some(&PublishVerdict::Refuse(ReasonCode::TopicNameInvalid)),
        "a topic"
    );
}

#[test]
fn connect_with_control_character_in_will_topic_is_rejected() {
    for (version, code) in [(Version::V5, Some(0x90)), (Version::V3_1_1, Some(0x87))] {
        let mut connect = client(version);
        connect.will = Some(Will::new(topic("gone\r"), b"x".to_vec().into()));
        let mut pair = Pair::new(version, Config::default());
        pair.send(Packet::Connect(connect.into()));
        assert_eq!((pair.connack_code(), pair.proposed.len()), (code, 0));
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::TopicCharacter('\r'))));
    }
}

#[test]
fn subscribe_rejects_only_the_filter_with_a_control_character() {
    for version in [Version::V3_1_1, Version::V5] {
        let filters = subscribe(&mut Pair::usual(version), &["a/+", "a/\r"]);
        let [FilterRequest::Admit(..), refused] = filters.as_slice() else { panic!("{filters:?}") };
        assert_eq!(*refused, FilterRequest::Refuse(ReasonCode::TopicFilterInvalid));
    }
}

fn kept(name: &str, properties: PublishProperties) -> Arc<Message> {
    let mut message = Arc::unwrap_or_clone(message_to(name, b"x".to_vec()));
    message.properties = properties;
    Arc::new(message)
}

/// An older release may have stored messages with control characters. They are discarded through the log, which frees their slot in the
/// send window for the next message.
#[test]
fn stored_message_with_control_characters_is_not_delivered() {
    let lines =
        PublishProperties::new([PublishProperty::UserProperty(text("k"), text("a\nb"))]).expect("properties");
    for (version, message_kept, arrives) in [
        (Version::V3_1_1, kept("a\r", PublishProperties::default()), false),
        (Version::V5, kept("a\r", PublishProperties::default()), false),
        (Version::V5, kept("a", lines.clone()), false),
        // This message arrives, because MQTT 3.1.1 clients are sent no properties.
        (Version::V3_1_1, kept("a", lines), true),
    ] {
        let mut pair = Pair::usual(version);
        pair.deliver_message(delivery(1, 7), &message_kept);
        assert_eq!(pair.received.len(), usize::from(arrives));
        if !arrives {
            let discard =
                Ack { kind: AckKind::Discard, packet_id: id(7), reason: ReasonCode::MalformedPacket };
            assert_eq!(
                (pair.acks(), pair.dropped.as_slice()),
                (vec![discard], &[DropReason::DisallowedCharacter][..])
            );
        }
        pair.deliver_message(delivery(1, 8), &message(b"x".to_vec()));
        assert!(
            matches!(pair.received.last(), Some(Packet::Publish(publish)) if publish.packet_id == Some(id(8)))
        );
    }
}

/// At QoS 2 the client may hold the identifier from an earlier connection, so it is released before it is used again.
#[test]
fn dropped_qos_2_resend_still_releases_its_packet_identifier() {
    let mut pair = Pair::usual(Version::V3_1_1);
    let packet = ServerPacket::Publish {
        size: 0,
        label: quartet_broker::Label::None,
        handle: MessageHandle(1),
        packet_id: Some(id(9)),
        qos: QoS::ExactlyOnce,
        dup: true,
        retain: false,
        message_expiry: None,
        subscription_identifiers: Vec::new(),
        is_replayed: false,
    };
    pair.deliver_message(packet, &kept("a\r", PublishProperties::default()));
    assert_eq!(pair.acks().first().map(|ack| ack.kind), Some(AckKind::LeftOut));
    assert!(pair.received.is_empty());
}
