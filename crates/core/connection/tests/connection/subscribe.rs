//! Tests the handling of SUBSCRIBE and UNSUBSCRIBE (MQTT 5.0 sections 3.8 to 3.11).

use std::num::NonZeroU32;

use quartet_broker::{ConnectionCommand, FilterRequest, ServerPacket};
use quartet_connection::{Config, DisconnectReason, Error};
use quartet_packet::{
    Connect, MAX_FILTERS, Packet, QoS, ReasonCode, Subscribe, SubscriptionOptions, SubscriptionRequest,
    TopicFilter, Unsubscribe, UserProperties, Version,
};

use crate::pair::{ID, Pair, SESSION, client, id, text};

fn filter(text_of: &str) -> TopicFilter {
    TopicFilter::try_from(text_of).expect("a valid filter")
}

fn request(text_of: &str) -> SubscriptionRequest {
    SubscriptionRequest {
        filter: TopicFilter::from_utf8(text(text_of)),
        options: SubscriptionOptions::new(QoS::ExactlyOnce),
    }
}

fn subscribe(filters: &[&str], identifier: Option<u32>) -> Packet {
    Packet::Subscribe(Subscribe {
        packet_id: id(10),
        subscription_identifier: identifier,
        filters: filters.iter().copied().map(request).collect(),
        beyond: Default::default(),
        user_properties: UserProperties::default(),
    })
}

/// [MQTT-3.8.4-1], [MQTT-3.8.4-5]: all filters are one command, in order, and SUBACK waits for the core. An invalid filter is refused
/// alone: [MQTT-4.8.2-1], [MQTT-4.8.2-2] for shared ones.
#[test]
fn subscribe_becomes_one_command_in_which_only_invalid_filters_are_rejected() {
    for version in [Version::V3_1_1, Version::V5] {
        let mut pair = Pair::usual(version);
        let identifier = version.is_v5().then_some(77);
        pair.send(subscribe(&["a/+", "bad#", "$share/g/t", "$share/+/t", "$share//t", "$SYS/#"], identifier));
        let [ConnectionCommand::Subscribe(command)] = pair.proposed.as_slice() else {
            panic!("{:?}", pair.proposed)
        };
        assert_eq!((command.connection, command.session, command.packet_id), (ID, SESSION, id(10)));
        assert_eq!(command.subscription_identifier, identifier.and_then(NonZeroU32::new));
        let options = SubscriptionOptions::new(QoS::ExactlyOnce);
        let expected = [
            FilterRequest::Admit(filter("a/+"), options),
            FilterRequest::Refuse(ReasonCode::TopicFilterInvalid),
            FilterRequest::Admit(filter("$share/g/t"), options),
            FilterRequest::Refuse(ReasonCode::TopicFilterInvalid),
            FilterRequest::Refuse(ReasonCode::TopicFilterInvalid),
            FilterRequest::Admit(filter("$SYS/#"), options),
        ];
        assert_eq!(command.filters, expected);
        assert!(pair.received.is_empty());

        let codes = vec![
            ReasonCode::GrantedQos2,
            ReasonCode::TopicFilterInvalid,
            ReasonCode::GrantedQos1,
            ReasonCode::TopicFilterInvalid,
            ReasonCode::TopicFilterInvalid,
            ReasonCode::Success,
        ];
        pair.deliver(ServerPacket::SubAck(id(10), codes));
        let written = pair.written.concat();
        let bad = if version.is_v5() { 0x8F } else { 0x80 };
        let on_wire = [2, bad, 1, bad, bad, 0];
        assert_eq!(written[written.len() - 6..], on_wire);
    }
}

/// [MQTT-3.8.3-4]: No Local on a shared subscription is a protocol error.
#[test]
fn no_local_on_a_shared_subscription_is_a_protocol_error() {
    let mut pair = Pair::usual(Version::V5);
    pair.bytes(b"\x82\x10\x00\x01\x00\x00\x0a$share/g/t\x04");
    assert_eq!(pair.disconnect_code(), Some(0x82));
    assert!(matches!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::Packet(_)))));
}

/// [MQTT-3.10.4-1], [MQTT-3.10.4-4]: UNSUBSCRIBE is proposed unaltered and answered by the core; 3.1.1 has no codes.
#[test]
fn unsubscribe_is_proposed_unchanged_and_acknowledged_after_the_broker_responds() {
    for version in [Version::V3_1_1, Version::V5] {
        let mut pair = Pair::usual(version);
        pair.send(Packet::Unsubscribe(Unsubscribe {
            packet_id: id(11),
            filters: vec![Ok(filter("a/+")), TopicFilter::from_utf8(text("bad#"))],
            beyond: Default::default(),
            user_properties: UserProperties::default(),
        }));
        let [ConnectionCommand::Unsubscribe(command)] = pair.proposed.as_slice() else {
            panic!("{:?}", pair.proposed)
        };
        assert_eq!(command.filters, [text("a/+"), text("bad#")]);
        assert!(pair.received.is_empty());
        pair.deliver(ServerPacket::UnsubAck(
            id(11),
            vec![ReasonCode::Success, ReasonCode::NoSubscriptionExisted],
        ));
        let written = pair.written.concat();
        let on_wire: &[u8] =
            if version.is_v5() { b"\xb0\x05\x00\x0b\x00\x00\x11" } else { b"\xb0\x02\x00\x0b" };
        assert_eq!(written, on_wire);
    }
}

/// [MQTT-3.8.4-6], [MQTT-3.11.3-2]: every filter gets a code, including those that are not processed. UNSUBACK of 3.1.1 has no codes, so
/// too many filters in an UNSUBSCRIBE end a 3.1.1 connection.
#[test]
fn filters_over_the_per_packet_limit_get_error_codes() {
    let count = MAX_FILTERS + 2;
    let packet = |first: u8, head: &[u8], one: &[u8]| {
        let body = [head, &one.repeat(count)].concat();
        let length = [0, 7, 14].map(|shift| u8::try_from(body.len() >> shift & 0x7f).expect("seven bits"));
        [&[first, length[0] | 0x80, length[1] | 0x80, length[2]][..], &body].concat()
    };
    for version in [Version::V3_1_1, Version::V5] {
        let head: &[u8] = if version.is_v5() { &[0, 10, 0] } else { &[0, 10] };
        let mut pair = Pair::usual(version);
        pair.bytes(&packet(0x82, head, b"\0\x01t\0"));
        let [ConnectionCommand::Subscribe(command)] = pair.proposed.as_slice() else {
            panic!("no subscribe")
        };
        assert_eq!((command.filters.len(), pair.filters_unread), (MAX_FILTERS, 1));
        pair.deliver(ServerPacket::SubAck(id(10), vec![ReasonCode::Success; MAX_FILTERS]));
        let Some(Packet::SubAck(suback)) = pair.received.last() else { panic!("no suback") };
        let refused = if version.is_v5() { ReasonCode::QuotaExceeded } else { ReasonCode::UnspecifiedError };
        assert_eq!(suback.reasons[MAX_FILTERS..], [refused; 2]);

        pair.forget();
        pair.bytes(&packet(0xa2, head, b"\0\x01t"));
        if !version.is_v5() {
            assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::TooManyFilters)));
            continue;
        }
        pair.deliver(ServerPacket::UnsubAck(id(10), vec![ReasonCode::Success; MAX_FILTERS]));
        let Some(Packet::UnsubAck(unsuback)) = pair.received.last() else { panic!("no unsuback") };
        assert_eq!(unsuback.reasons[MAX_FILTERS..], [ReasonCode::ImplementationSpecificError; 2]);
    }
}

/// A Mosquitto bridge gets both options implicitly, except that No Local is not allowed on a shared subscription [MQTT-3.8.3-4].
#[test]
fn a_bridge_subscribes_with_no_local_and_retain_as_published() {
    for version in [Version::V3_1, Version::V3_1_1] {
        let connect = Connect { bridge: true, ..client(version) };
        let mut pair = Pair::connected(version, Config::default(), connect);
        pair.send(subscribe(&["a/#", "$share/g/a"], None));
        let [ConnectionCommand::Subscribe(command)] = pair.proposed.as_slice() else {
            panic!("{:?}", pair.proposed)
        };
        let options = |no_local| SubscriptionOptions {
            no_local,
            retain_as_published: true,
            ..SubscriptionOptions::new(QoS::ExactlyOnce)
        };
        let expected = [
            FilterRequest::Admit(filter("a/#"), options(true)),
            FilterRequest::Admit(filter("$share/g/a"), options(false)),
        ];
        assert_eq!(command.filters, expected);
    }
}
