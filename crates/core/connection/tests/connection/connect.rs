//! Tests the handling of CONNECT and CONNACK (MQTT 5.0 sections 3.1 and 3.2).

use std::num::{NonZeroU16, NonZeroU32};
use std::time::Duration;

use quartet_broker::{CloseReason, Connect, ConnectionCommand, Limit, Principal, ServerPacket};
use quartet_connection::{
    CONNECT_PATIENCE, Config, ConnectRefusal, DisconnectReason, Error, Input, Reading, StopReason,
};
use quartet_packet::{Packet, PingReq, QoS, Utf8String, Version, Will};

use crate::pair::{APPLIED, ID, Pair, SESSION, client, connack, publish, text, topic};

const ALL: [Version; 3] = [Version::V3_1, Version::V3_1_1, Version::V5];

fn will(retain: bool) -> Will {
    Will {
        qos: QoS::AtLeastOnce,
        retain,
        topic: topic("w"),
        payload: "gone".into(),
        delay_interval: 0,
        message_expiry: None,
        properties: quartet_packet::PublishProperties::default(),
    }
}

/// Invariant 1: CONNECT is proposed, and CONNACK follows when it is applied.
#[test]
fn connack_is_sent_only_after_the_proposed_connect_is_applied() {
    for version in ALL {
        let mut pair = Pair::new(version, Config::default());
        pair.send(Packet::Connect(client(version).into()));
        let expected = Connect {
            connection: ID,
            read_at: APPLIED,
            client_id: text("c"),
            principal: Principal(Utf8String::default()),
            version,
            clean_start: false,
            session_expiry: if version.is_v5() { 300 } else { u32::MAX },
            receive_maximum: 65_535,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Default::default(),
            grants: Default::default(),
            certificate: None,
        };
        assert_eq!(pair.proposed, [ConnectionCommand::Connect(expected)]);
        assert!(pair.received.is_empty());
        assert_eq!(pair.connection.reading(), Reading::Ahead);
        pair.deliver(connack(if version.is_v5() { 300 } else { u32::MAX }));
        assert_eq!(pair.connack_code(), Some(0));
        assert!(pair.connection.is_connected());
    }
}

/// [MQTT-3.2.2-13], [MQTT-3.2.2-15], [MQTT-3.2.2-21], section 3.2.2.3: CONNACK contains the limits of this server.
#[test]
fn connack_announces_the_servers_limits() {
    let config = Config { maximum_keep_alive: 60, ..Config::default() };
    let mut pair = Pair::new(Version::V5, config.clone());
    let mut connect = client(Version::V5);
    connect.keep_alive = 600;
    pair.send(Packet::Connect(connect.into()));
    pair.deliver(ServerPacket::ConnAck {
        session: SESSION,
        session_present: true,
        session_expiry: 200,
        unreleased: Vec::new(),
        releases: 0,
        follows_reader: false,
        habits: Default::default(),
        era: None,
    });
    let Some(Packet::ConnAck(connack)) = pair.received.last() else { panic!("{:?}", pair.received) };
    assert!(connack.session_present);
    assert_eq!(connack.session_expiry, Some(200), "it was lowered");
    assert_eq!(connack.receive_maximum, Some(config.receive_maximum));
    assert_eq!(connack.maximum_packet_size, NonZeroU32::new(config.maximum_packet_size));
    assert_eq!(connack.topic_alias_maximum, Some(0), "its session outlasts the connection");
    assert_eq!(connack.maximum_qos, QoS::ExactlyOnce);
    assert_eq!(connack.server_keep_alive, Some(60));
    assert_eq!(connack.assigned_client_identifier, None, "[MQTT-3.2.2-16]");
    assert!(connack.retain_available && connack.shared_subscription_available);
    assert!(connack.wildcard_subscription_available && connack.subscription_identifiers_available);
}

/// CONNACK contains the session expiry only if it differs from the client's.
#[test]
fn connack_omits_session_expiry_and_keep_alive_if_unchanged() {
    let mut pair = Pair::new(Version::V5, Config::default());
    pair.send(Packet::Connect(client(Version::V5).into()));
    pair.deliver(connack(300));
    let Some(Packet::ConnAck(connack)) = pair.received.last() else { panic!("{:?}", pair.received) };
    assert_eq!((connack.session_expiry, connack.server_keep_alive), (None, None));
}

/// [MQTT-3.1.3-6], [MQTT-3.1.3-7], [MQTT3-3.1.3-7], [MQTT3-3.1.3-8]: a client without an identifier.
#[test]
fn empty_client_id_is_assigned_only_where_the_mqtt_version_allows() {
    for (version, clean, code) in [
        (Version::V5, true, None),
        (Version::V5, false, None),
        (Version::V3_1_1, true, None),
        (Version::V3_1_1, false, Some(0x85)),
        (Version::V3_1, true, Some(0x85)),
    ] {
        let mut pair = Pair::new(version, Config::default());
        let mut connect = client(version);
        connect.client_id = Utf8String::default();
        connect.clean_start = clean;
        pair.send(Packet::Connect(connect.into()));
        if code.is_some() {
            assert_eq!(pair.connack_code(), code, "return code 2 reads as 0x85");
            assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::NoClientId)));
            assert!(pair.proposed.is_empty() && pair.connection.is_over());
            continue;
        }
        let [ConnectionCommand::Connect(proposed)] = pair.proposed.as_slice() else {
            panic!("{:?}", pair.proposed)
        };
        assert_eq!(proposed.client_id, text("assigned-1"));
        pair.deliver(connack(0));
        let Some(Packet::ConnAck(connack)) = pair.received.last() else { panic!("{:?}", pair.received) };
        let told = connack.assigned_client_identifier.as_ref();
        assert_eq!(told, version.is_v5().then(|| text("assigned-1")).as_ref());
    }
}

/// [MQTT-3.1.4-6], [MQTT-3.2.2-7]: unsupported features are refused, and later bytes are ignored.
#[test]
fn connect_with_unknown_auth_method_or_reserved_will_topic_is_rejected() {
    let method = |connect: &mut quartet_packet::Connect| connect.authentication_method = Some(text("SCRAM"));
    let dollar_will = |connect: &mut quartet_packet::Connect| {
        connect.will = Some(Will { topic: topic("$SYS/c"), ..will(false) });
    };
    type Change<'a> = &'a dyn Fn(&mut quartet_packet::Connect);
    let cases: [(Version, Change<'_>, u8); 2] =
        [(Version::V5, &method, 0x8C), (Version::V5, &dollar_will, 0x90)];
    for (version, change, code) in cases {
        let mut pair = Pair::new(version, Config::default());
        let mut connect = client(version);
        change(&mut connect);
        pair.send(Packet::Connect(connect.into()));
        pair.send(publish(1, 1, "t"));
        assert_eq!(pair.connack_code(), Some(code), "{version:?}");
        assert_eq!(pair.received.len(), 1, "[MQTT-3.14.0-1], [MQTT-3.2.0-2]");
        assert!(pair.proposed.is_empty() && pair.connection.is_over());
        let Some(Packet::ConnAck(connack)) = pair.received.last() else { panic!() };
        assert!(!connack.session_present, "[MQTT-3.2.2-6]");
        assert_eq!(connack.reason_string.is_some(), version.is_v5());
    }
}

/// [MQTT-3.1.2-7], [MQTT-3.1.2-8]: the will is proposed with its CONNECT, and is published unless DISCONNECT has 0x00.
#[test]
fn a_will_is_proposed_with_its_connect() {
    for (version, retain) in ALL.into_iter().zip([true, false].into_iter().cycle()) {
        let mut pair = Pair::new(version, Config::default());
        let mut connect = client(version);
        let mut sent = will(retain);
        if version.is_v5() {
            sent.delay_interval = 7;
            sent.message_expiry = Some(60);
            let indicator = quartet_packet::PublishProperty::PayloadFormatIndicator(true);
            sent.properties = quartet_packet::PublishProperties::new([indicator]).expect("one property");
        }
        connect.will = Some(sent.clone());
        pair.send(Packet::Connect(connect.into()));
        let Some(ConnectionCommand::Connect(Connect { will: Some(will), .. })) = pair.proposed.last() else {
            panic!()
        };
        assert_eq!(will.delay_interval, sent.delay_interval);
        assert_eq!((&will.message.topic, will.message.qos), (&sent.topic, sent.qos));
        assert_eq!((will.message.retain, will.message.message_expiry), (retain, sent.message_expiry));
        assert_eq!((&will.message.properties, &will.message.payload), (&sent.properties, &sent.payload));
        pair.deliver(connack(if version.is_v5() { 300 } else { u32::MAX }));
        pair.input(Input::PeerClosed);
        assert_eq!(pair.disconnects(), [(None, true)], "{version:?}");
    }
}

/// MQTT 3.1.1 has no CONNACK code for an invalid will topic. Return code 5 (not authorized) is the closest.
#[test]
fn will_on_reserved_topic_gets_return_code_5_in_mqtt_3() {
    let mut pair = Pair::new(Version::V3_1_1, Config::default());
    let mut connect = client(Version::V3_1_1);
    connect.will = Some(Will { topic: topic("$SYS/c"), ..will(false) });
    pair.send(Packet::Connect(connect.into()));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::DollarTopic)));
    assert_eq!(pair.written.concat(), [0x20, 2, 0, 5]);
    assert!(pair.proposed.is_empty());
}

/// [MQTT-3.1.2-2], [MQTT3-3.1.2-2]: unknown levels get a CONNACK, unknown protocol names do not.
#[test]
fn unknown_versions() {
    for (bytes, answer) in [
        (&b"\x10\x0d\x00\x04MQTT\x00\x02\x00\x00\x00\x01c"[..], &b"\x20\x02\x00\x01"[..]),
        (&b"\x10\x0d\x00\x04MQTT\x06\x02\x00\x00\x00\x01c"[..], &b"\x20\x02\x00\x01"[..]),
        (&b"\x10\x0d\x00\x04MQTT\x03\x02\x00\x00\x00\x01c"[..], &b"\x20\x02\x00\x01"[..]),
        (&b"\x10\x0d\x00\x04MQTt\x04\x02\x00\x00\x00\x01c"[..], &b""[..]),
    ] {
        let mut pair = Pair::new(Version::V3_1_1, Config::default());
        pair.bytes(bytes);
        let written: Vec<u8> = pair.written.concat();
        assert_eq!(written, answer);
        assert!(matches!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::Packet(_)))));
        assert!(pair.connection.is_over());
    }
}

/// [MQTT-3.1.0-1]: after any other first packet the socket is closed without a packet.
#[test]
fn first_packet_other_than_connect_closes_the_socket_silently() {
    for bytes in
        [&b"\xc0\x00"[..], b"\x30\x03\x00\x01t", b"\x82\x06\x00\x01\x00\x01t\x00", b"\xe0\x00", b"\xf0\x00"]
    {
        let mut pair = Pair::new(Version::V3_1_1, Config::default());
        pair.bytes(bytes);
        assert!(pair.disconnect_reason.is_some() && pair.written.is_empty() && pair.proposed.is_empty());
    }
}

/// [MQTT-3.1.0-2]: a second CONNECT is a protocol error, and the will is published.
#[test]
fn second_connect() {
    for version in ALL {
        let mut pair = Pair::usual(version);
        pair.send(Packet::Connect(client(version).into()));
        assert_eq!(pair.disconnect_code(), version.is_v5().then_some(0x82));
        assert_eq!(pair.disconnects(), [(None, true)]);
    }
}

/// A client that sends nothing, or part of a CONNECT, is closed after the time limit; a connected one is not.
#[test]
fn connect_timeout() {
    let mut pair = Pair::new(Version::V5, Config::default());
    pair.bytes(b"\x10\x0d\x00\x04MQ");
    // Each of the six bytes received extends the 10-second connect timeout by a millisecond.
    pair.pass(Duration::from_millis(10_005));
    assert_eq!(pair.disconnect_reason, None);
    pair.pass(Duration::from_millis(1));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::ConnectTimeout)));
    assert!(pair.written.is_empty());

    let mut pair = Pair::usual(Version::V5);
    pair.pass(Duration::from_secs(86_400));
    assert_eq!(pair.disconnect_reason, None, "keep alive is off");
}

/// [MQTT-3.2.0-1], invariant 8: packets sent before CONNACK wait for it and are then processed in order.
#[test]
fn packets_pipelined_after_connect_are_processed_only_after_connack() {
    let mut pair = Pair::new(Version::V5, Config::default());
    pair.send(Packet::Connect(client(Version::V5).into()));
    pair.send(publish(2, 1, "t"));
    pair.send(Packet::PingReq(PingReq));
    assert_eq!(pair.proposed.len(), 1);
    assert!(pair.received.is_empty());
    pair.deliver(connack(300));
    assert!(matches!(
        pair.proposed.as_slice(),
        [ConnectionCommand::Connect(_), ConnectionCommand::Publish(_)]
    ));
    assert!(matches!(pair.received.as_slice(), [Packet::ConnAck(_), Packet::PingResp(_)]));
}

/// Invariant 8: packets pipelined after CONNECT are ignored if the connection ends before CONNACK. A Disconnect is proposed as soon as the
/// session is known.
#[test]
fn socket_closed_before_connack_proposes_disconnect_once_connect_is_applied() {
    let mut pair = Pair::new(Version::V5, Config::default());
    pair.send(Packet::Connect(client(Version::V5).into()));
    pair.send(publish(2, 1, "t"));
    pair.input(Input::PeerClosed);
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::PeerClosed));
    assert!(!pair.connection.is_over(), "its CONNECT is proposed");
    assert_eq!(pair.proposed.len(), 1);
    pair.deliver(connack(300));
    assert_eq!(pair.disconnects(), [(None, true)]);
    assert_eq!(pair.proposed.len(), 2);
    assert!(pair.connection.is_over() && pair.received.is_empty());
}

/// If the broker rejects the CONNECT after its socket has closed, no Disconnect is proposed.
#[test]
fn rejected_connect_of_a_closed_socket_proposes_no_disconnect() {
    let mut pair = Pair::new(Version::V5, Config::default());
    pair.send(Packet::Connect(client(Version::V5).into()));
    pair.input(Input::PeerClosed);
    pair.input(Input::Closed(CloseReason::Superseded));
    assert!(pair.connection.is_over());
    assert!(pair.disconnects().is_empty());
}

/// Checks the CONNACK code, per MQTT version, for each reason for which the broker rejects a CONNECT (section 3.2.2.2, [MQTT3-3.2.2-6]).
#[test]
fn connect_rejected_by_the_broker_gets_the_matching_connack_code() {
    for (reason, v5, v3) in [
        (CloseReason::NotAuthorized, Some(0x87), Some(0x87)),
        (CloseReason::WillNotAuthorized, Some(0x87), Some(0x87)),
        (CloseReason::QuotaExceeded(Limit::UserSessions), Some(0x97), Some(0x88)),
        (CloseReason::Poisoned, Some(0x83), Some(0x88)),
        (CloseReason::Superseded, None, None),
    ] {
        for (version, code) in [(Version::V5, v5), (Version::V3_1_1, v3)] {
            let mut pair = Pair::new(version, Config::default());
            pair.send(Packet::Connect(client(version).into()));
            pair.input(Input::Closed(reason));
            assert_eq!(pair.connack_code(), code, "{reason:?} {version:?}");
            assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Closed(reason)));
            assert!(pair.connection.is_over() && pair.disconnects().is_empty());
        }
    }
}

/// A CONNECT that the node rejects itself (invariant 10, rate limits) was never proposed, so it needs no Disconnect. A temporary problem
/// gets no CONNACK, because many clients do not reconnect after an error code.
#[test]
fn connect_rejected_by_the_node_gets_no_connack_if_the_problem_is_temporary() {
    let refusals = [
        (ConnectRefusal::NotServing, None),
        (ConnectRefusal::ConnectionRateExceeded, None),
        (ConnectRefusal::TakenOverTooOften, None),
        (ConnectRefusal::NodeRateExceeded, None),
        (ConnectRefusal::Memory, None),
        (ConnectRefusal::AddressFull, Some(0x97)),
    ];
    for (refusal, v5) in refusals {
        for (version, code) in [(Version::V5, v5), (Version::V3_1_1, v5.map(|_| 0x88))] {
            for held in [false, true] {
                let mut pair = Pair::new(version, Config::default());
                pair.send(Packet::Connect(client(version).into()));
                if held {
                    pair.input(Input::ConnectDeferred);
                }
                pair.input(Input::ConnectRefused(refusal));
                assert_eq!(pair.connack_code(), code);
                assert!(pair.connection.is_over() && pair.disconnects().is_empty());
            }
        }
    }
}

/// A deferred CONNECT is not proposed yet. So its connection survives temporary outages that close other connections, and needs no
/// Disconnect if the client leaves.
#[test]
fn deferred_connect_survives_temporary_outages_and_needs_no_disconnect() {
    for stop in [StopReason::NotServing, StopReason::BootEnded, StopReason::SnapshotInstalled] {
        let mut pair = Pair::new(Version::V5, Config::default());
        pair.send(Packet::Connect(client(Version::V5).into()));
        pair.input(Input::ConnectDeferred);
        pair.input(Input::Stop(stop));
        assert_eq!((pair.disconnect_reason, pair.connection.reading()), (None, Reading::Ahead));
        pair.send(publish(2, 1, "t"));
        pair.input(Input::ConnectProposed);
        pair.deliver(connack(300));
        assert!(matches!(
            pair.proposed.as_slice(),
            [ConnectionCommand::Connect(_), ConnectionCommand::Publish(_)]
        ));
    }
    let mut pair = Pair::new(Version::V5, Config::default());
    pair.send(Packet::Connect(client(Version::V5).into()));
    pair.input(Input::ConnectDeferred);
    pair.input(Input::PeerClosed);
    assert!(pair.connection.is_over() && pair.received.is_empty() && pair.disconnects().is_empty());
}

/// Without a leader a client whose CONNECT is proposed waits some more seconds.
#[test]
fn proposed_connect_waits_a_limited_time_for_a_leader() {
    for comes_back in [true, false] {
        let mut pair = Pair::new(Version::V5, Config::default());
        pair.send(Packet::Connect(client(Version::V5).into()));
        pair.input(Input::Stop(StopReason::NotServing));
        pair.pass(CONNECT_PATIENCE - Duration::from_millis(1));
        assert_eq!(pair.disconnect_reason, None);
        if comes_back {
            pair.deliver(connack(300));
            assert_eq!(pair.connack_code(), Some(0));
        } else {
            pair.pass(Duration::from_millis(1));
            assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Stopped(StopReason::NotServing)));
            assert!(pair.received.is_empty());
        }
    }
}

/// On shutdown, a client that awaits CONNACK is closed without a packet. Its Disconnect is still proposed once the CONNECT is applied.
#[test]
fn shutdown_before_connack_closes_silently_and_still_proposes_disconnect() {
    let mut pair = Pair::new(Version::V5, Config::default());
    pair.send(Packet::Connect(client(Version::V5).into()));
    pair.input(Input::Stop(StopReason::ServerStopping));
    assert_eq!(pair.connack_code(), None);
    pair.deliver(connack(300));
    assert_eq!(pair.disconnects(), [(None, true)]);
    assert!(pair.connection.is_over());
}

/// [MQTT-3.1.2-24]: a CONNACK that does not fit is not sent, and the session is ended.
#[test]
fn connack_over_the_clients_maximum_packet_size_ends_the_connection() {
    let mut pair = Pair::new(Version::V5, Config::default());
    let mut connect = client(Version::V5);
    connect.maximum_packet_size = NonZeroU32::new(8);
    pair.send(Packet::Connect(connect.into()));
    pair.deliver(connack(300));
    assert!(pair.written.is_empty());
    assert!(matches!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::AnswerTooLarge { .. }))));
    assert_eq!(pair.disconnects(), [(None, true)]);
}

/// [MQTT-3.2.2-19]: a refusal fits the client's limit, if necessary without its text.
#[test]
fn error_connack_omits_its_reason_string_to_fit_the_maximum_packet_size() {
    let mut pair = Pair::new(Version::V5, Config::default());
    let mut connect = client(Version::V5);
    connect.maximum_packet_size = NonZeroU32::new(20);
    connect.authentication_method = Some(text("SCRAM"));
    pair.send(Packet::Connect(connect.into()));
    assert_eq!(pair.connack_code(), Some(0x8C));
    assert!(pair.written.concat().len() <= 20);
}

/// Clean Session of 3.x ends the session with its connection; the client's Receive Maximum is in the command.
#[test]
fn connect_command_carries_session_expiry_and_receive_maximum() {
    let mut connect = client(Version::V3_1_1);
    connect.clean_start = true;
    let mut pair = Pair::new(Version::V3_1_1, Config::default());
    pair.send(Packet::Connect(connect.into()));
    assert!(
        matches!(&pair.proposed[..], [ConnectionCommand::Connect(c)] if c.session_expiry == 0 && c.clean_start)
    );

    let mut connect = client(Version::V5);
    connect.session_expiry = None;
    connect.receive_maximum = NonZeroU16::new(5);
    let mut pair = Pair::new(Version::V5, Config::default());
    pair.send(Packet::Connect(connect.into()));
    assert!(
        matches!(&pair.proposed[..], [ConnectionCommand::Connect(c)] if c.session_expiry == 0 && c.receive_maximum == 5)
    );
}

#[test]
fn will_on_reserved_topic_is_dropped_if_configured() {
    for (to, is_kept) in [("$SYS/c", false), ("$aws/c", true)] {
        let mut pair = Pair::new(Version::V3_1_1, Config { drops_reserved_wills: true, ..Config::default() });
        let mut connect = client(Version::V3_1_1);
        connect.will = Some(Will { topic: topic(to), ..will(false) });
        pair.send(Packet::Connect(connect.into()));
        let [ConnectionCommand::Connect(proposed)] = pair.proposed.as_slice() else {
            panic!("{:?}", pair.disconnect_reason)
        };
        assert_eq!((proposed.will.is_some(), pair.dropped.is_empty()), (is_kept, is_kept), "{to}");
    }
}
