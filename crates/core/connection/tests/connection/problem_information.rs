//! Reason strings, Request Problem Information and Request Response Information, and the payload format check (MQTT 5.0 sections
//! 3.1.2.11.6, 3.1.2.11.7, 3.3.2.3.2).

use std::num::NonZeroU32;

use bytes::Bytes;
use quartet_broker::{ConnectionCommand, PublishVerdict, ServerPacket};
use quartet_connection::{
    Config, DisconnectReason, DropReason, Error, Input, ResponseInformation, StopReason,
};
use quartet_packet::{
    Connect, Packet, Publish, PublishProperties, PublishProperty, QoS, ReasonCode, Utf8String, Version, Will,
};

use crate::pair::{Pair, client, connack, id, text, topic};

fn with(change: impl FnOnce(&mut Connect)) -> Pair {
    let mut connect = client(Version::V5);
    change(&mut connect);
    Pair::connected(Version::V5, Config::default(), connect)
}

/// Returns a PUBACK, a PUBREC, a SUBACK and an UNSUBACK, each with an error code.
fn refusals() -> [ServerPacket; 4] {
    [
        ServerPacket::PubAck(id(1), ReasonCode::TopicNameInvalid),
        ServerPacket::PubRec(id(2), ReasonCode::QuotaExceeded),
        ServerPacket::SubAck(
            id(3),
            vec![ReasonCode::Success, ReasonCode::TopicFilterInvalid, ReasonCode::QuotaExceeded],
        ),
        ServerPacket::UnsubAck(id(4), vec![ReasonCode::NotAuthorized]),
    ]
}

fn reason_string(packet: &Packet) -> Option<&Utf8String> {
    match packet {
        Packet::PubAck(packet) => packet.reason_string.as_ref(),
        Packet::PubRec(packet) => packet.reason_string.as_ref(),
        Packet::SubAck(packet) => packet.reason_string.as_ref(),
        Packet::UnsubAck(packet) => packet.reason_string.as_ref(),
        Packet::ConnAck(packet) => packet.reason_string.as_ref(),
        Packet::Disconnect(packet) => packet.reason_string.as_ref(),
        other => panic!("{other:?}"),
    }
}

/// Each rejection has a Reason String. In a SUBACK it says which filter was rejected.
#[test]
fn acknowledgement_with_error_code_has_a_reason_string() {
    let mut pair = with(|_| {});
    pair.is_at_fault = true;
    refusals().into_iter().for_each(|packet| pair.deliver(packet));
    let texts: Vec<_> = pair.received.iter().map(|packet| reason_string(packet).expect("a text")).collect();
    assert_eq!(texts.len(), 4);
    assert!(texts[0].as_str().contains('$'));
    assert!(texts[2].as_str().starts_with("filter 2 of 3: "), "{}", texts[2]);
    assert_eq!(pair.disconnect_reason, None, "an error in an acknowledgement does not end the connection");
}

/// Success has no reason string.
#[test]
fn successful_acknowledgement_has_no_reason_string() {
    let mut pair = with(|_| {});
    pair.is_at_fault = true;
    pair.deliver(ServerPacket::PubAck(id(1), ReasonCode::NoMatchingSubscribers));
    pair.deliver(ServerPacket::SubAck(id(1), vec![ReasonCode::GrantedQos1]));
    pair.deliver(ServerPacket::UnsubAck(id(1), vec![ReasonCode::NoSubscriptionExisted]));
    assert!(pair.received.iter().all(|packet| reason_string(packet).is_none()));
}

/// [MQTT-3.1.2-29]: without problem information only CONNACK and DISCONNECT have a reason string.
#[test]
fn acknowledgements_have_no_reason_string_if_problem_information_is_off() {
    let mut pair = with(|connect| connect.request_problem_information = false);
    pair.is_at_fault = true;
    refusals().into_iter().for_each(|packet| pair.deliver(packet));
    assert_eq!(pair.received.len(), 4);
    assert!(pair.received.iter().all(|packet| reason_string(packet).is_none()));
    pair.input(Input::Stop(StopReason::ServerStopping));
    assert!(pair.received.last().and_then(reason_string).is_some());
}

/// [MQTT-3.4.2-2], [MQTT-3.5.2-2], [MQTT-3.9.2-1], [MQTT-3.11.2-1], [MQTT-3.14.2-3]: a reason string that does not fit is left out, and the
/// acknowledgement is sent.
#[test]
fn reason_string_is_omitted_if_it_exceeds_the_maximum_packet_size() {
    let mut pair = with(|connect| connect.maximum_packet_size = NonZeroU32::new(20));
    pair.is_at_fault = true;
    refusals().into_iter().for_each(|packet| pair.deliver(packet));
    assert_eq!(pair.received.len(), 4);
    assert!(pair.received.iter().all(|packet| reason_string(packet).is_none()));
    pair.input(Input::Stop(StopReason::ServerStopping));
    assert_eq!(pair.disconnect_code(), Some(0x8B));
    assert!(pair.received.last().and_then(reason_string).is_none());
    assert!(pair.written.iter().all(|bytes| bytes.len() <= 20));
}

fn told(information: Option<&str>, ask: bool, client_id: &str) -> Option<Utf8String> {
    let response_information = information.map(|text| ResponseInformation::new(text).expect("a topic"));
    let mut pair = Pair::new(Version::V5, Config { response_information, ..Config::default() });
    let mut connect = client(Version::V5);
    connect.client_id = text(client_id);
    connect.request_response_information = ask;
    pair.send(Packet::Connect(connect.into()));
    pair.deliver(connack(300));
    let Some(Packet::ConnAck(connack)) = pair.received.last() else { panic!("{:?}", pair.received) };
    connack.response_information.clone()
}

/// [MQTT-3.1.2-28]: Response Information for clients that ask, if it is configured; none for a client whose identifier is not allowed in a
/// topic.
#[test]
fn response_information() {
    assert_eq!(told(Some("replies"), true, "c+"), Some(text("replies")));
    assert_eq!(told(Some("replies/{client_id}"), true, "c"), Some(text("replies/c")));
    assert_eq!(told(Some("replies/{client_id}"), true, "c+"), None);
    assert_eq!(told(Some("replies"), false, "c"), None);
    assert_eq!(told(None, true, "c"), None);
    assert!(ResponseInformation::new("replies/#").is_err() && ResponseInformation::new("").is_err());
}

fn claims_utf8() -> PublishProperties {
    PublishProperties::new([PublishProperty::PayloadFormatIndicator(true)]).expect("one property")
}

fn ill_formed(qos: u8) -> Packet {
    let mut publish = Publish::new(topic("t"), Bytes::from_static(b"\xff"));
    publish.qos = QoS::from_u8(qos).expect("a qos");
    publish.packet_id = (qos > 0).then(|| id(1));
    publish.properties = claims_utf8();
    Packet::Publish(publish)
}

fn checking() -> Config {
    Config { payload_format_check: true, ..Config::default() }
}

/// Section 3.3.2.3.2: with `payload_format_check`, a payload that is wrongly declared as UTF-8 gets 0x99 through the log at QoS 1 and 2
/// (invariant 5), and is dropped and counted at QoS 0. Without the check it is accepted.
#[test]
fn invalid_utf8_payload_is_rejected_only_if_the_format_check_is_on() {
    for qos in 0..=2 {
        let mut pair = Pair::connected(Version::V5, checking(), client(Version::V5));
        pair.send(ill_formed(qos));
        assert_eq!(pair.disconnect_reason, None);
        match pair.proposed.as_slice() {
            [] => assert_eq!((qos, pair.dropped.as_slice()), (0, &[DropReason::PayloadFormat][..])),
            [ConnectionCommand::Publish(publish)] => {
                assert_eq!(publish.verdict, PublishVerdict::Refuse(ReasonCode::PayloadFormatInvalid));
            }
            other => panic!("{other:?}"),
        }
        assert!(pair.routed.is_empty());

        let mut pair = Pair::usual(Version::V5);
        pair.send(ill_formed(qos));
        assert!(pair.dropped.is_empty());
        match pair.proposed.as_slice() {
            [] => assert_eq!((qos, pair.routed.len()), (0, 1)),
            [ConnectionCommand::Publish(publish)] => assert_eq!(publish.verdict, PublishVerdict::Admit),
            other => panic!("{other:?}"),
        }
    }
}

/// Section 3.1.3.2.3: the payload format check also applies to the will in CONNECT.
#[test]
fn will_with_invalid_utf8_payload_is_rejected_if_the_format_check_is_on() {
    for (payload, code) in [(&b"text"[..], None), (&b"\xff"[..], Some(0x99))] {
        let mut pair = Pair::new(Version::V5, checking());
        let mut connect = client(Version::V5);
        connect.will = Some(Will { properties: claims_utf8(), ..Will::new(topic("w"), payload.into()) });
        pair.send(Packet::Connect(connect.into()));
        assert_eq!(pair.connack_code(), code);
        assert_eq!(pair.disconnect_reason, code.map(|_| DisconnectReason::Broken(Error::PayloadFormat)));
        assert_eq!(pair.proposed.is_empty(), code.is_some());
    }
}
