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

/// At QoS 1 and 2 the answer has the reason code, and the connection stays; QoS 0 has no answer.
#[test]
fn a_publish_is_refused_in_its_answer() {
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
fn a_property_is_refused_in_its_answer() {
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

/// Before 5.0 the only way to refuse is to close; the log has the reason.
#[test]
fn before_v5_the_connection_closes() {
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

/// A handshake that an older node began is finished: the core answers it with success.
#[test]
fn an_open_handshake_goes_on() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.send(publish("good", QoS::ExactlyOnce));
    pair.forget();
    pair.send(publish("bad\r", QoS::ExactlyOnce));
    assert_eq!(verdicts(&pair), [PublishVerdict::Refuse(ReasonCode::TopicNameInvalid)]);
    pair.deliver(ServerPacket::PubRec(id(5), ReasonCode::Success));
    assert_eq!(pair.disconnect_reason, None);
}

/// Clusters that were formed before this setting keep their behaviour.
#[test]
fn properties_may_have_them_where_the_cluster_says_so() {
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
fn a_will_is_refused_with_its_connect() {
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
fn a_filter_is_refused_in_its_place() {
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

/// Messages that an older release accepted are discarded through the log, so that their place in the window is free and the next message
/// arrives.
#[test]
fn stored_messages_with_such_characters_are_not_delivered() {
    let lines =
        PublishProperties::new([PublishProperty::UserProperty(text("k"), text("a\nb"))]).expect("properties");
    for (version, message_kept, arrives) in [
        (Version::V3_1_1, kept("a\r", PublishProperties::default()), false),
        (Version::V5, kept("a\r", PublishProperties::default()), false),
        (Version::V5, kept("a", lines.clone()), false),
        // 3.1.1 clients get no properties.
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
fn a_message_that_may_have_been_sent_is_released() {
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
    };
    pair.deliver_message(packet, &kept("a\r", PublishProperties::default()));
    assert_eq!(pair.acks().first().map(|ack| ack.kind), Some(AckKind::LeftOut));
    assert!(pair.received.is_empty());
}
