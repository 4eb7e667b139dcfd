//! Tests which last packet is sent, and which commands are proposed, when a connection ends (MQTT 5.0 sections 3.14 and 4.13).

use core::num::NonZeroU32;
use core::time::Duration;

use quartet_broker::{CloseReason, ConnectionCommand, Limit};
use quartet_connection::{Config, DisconnectReason, Error, Input, Reading, StopReason};
use quartet_packet::{Disconnect, Packet, PingReq, PubAck, ReasonCode, Version};

use crate::pair::{Pair, client, connack, id, publish, text};

fn disconnect(reason: ReasonCode, session_expiry: Option<u32>) -> Packet {
    Packet::Disconnect(Disconnect { session_expiry, ..Disconnect::new(reason) })
}

/// [MQTT-3.14.4-3]: after a normal DISCONNECT the will is not published; after any other reason it is.
#[test]
fn only_a_normal_disconnect_suppresses_the_will() {
    for (version, reason, will_due) in [
        (Version::V3_1_1, ReasonCode::Success, false),
        (Version::V5, ReasonCode::Success, false),
        (Version::V5, ReasonCode::DisconnectWithWillMessage, true),
        (Version::V5, ReasonCode::UnspecifiedError, true),
    ] {
        let mut pair = Pair::usual(version);
        pair.send(disconnect(reason, None));
        assert_eq!(pair.disconnects(), [(None, will_due)]);
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Disconnected(reason)));
        assert!(pair.written.is_empty() && pair.connection.is_over());
        assert_eq!(pair.connection.reading(), Reading::Closed);
    }
}

/// Section 3.14.2.2.2: DISCONNECT may change the session expiry, but not raise it from 0.
#[test]
fn disconnect_may_change_session_expiry_but_not_raise_it_from_zero() {
    for (of_connect, of_disconnect, allowed) in [
        (Some(60), 0, true),
        (Some(60), u32::MAX, true),
        (None, 0, true),
        (None, 10, false),
        (Some(0), 10, false),
    ] {
        let mut connect = client(Version::V5);
        connect.session_expiry = of_connect;
        let mut pair = Pair::connected(Version::V5, Config::default(), connect);
        pair.send(disconnect(ReasonCode::Success, Some(of_disconnect)));
        if allowed {
            assert_eq!(pair.disconnects(), [(Some(of_disconnect), false)]);
        } else {
            assert_eq!(pair.disconnects(), [(None, true)]);
            assert_eq!(pair.disconnect_code(), Some(0x82));
        }
    }
}

/// [MQTT-3.14.2-1]: reasons that only servers may use.
#[test]
fn client_disconnect_with_server_only_reason_is_a_protocol_error() {
    for code in [ReasonCode::SessionTakenOver, ReasonCode::ServerShuttingDown, ReasonCode::KeepAliveTimeout] {
        let mut pair = Pair::usual(Version::V5);
        pair.send(disconnect(code, None));
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::DisconnectReason(code))));
        assert_eq!(pair.disconnect_code(), Some(0x82));
    }
}

/// Data after DISCONNECT is ignored; packets before it are processed.
#[test]
fn packets_after_disconnect_are_ignored() {
    let mut pair = Pair::usual(Version::V5);
    let mut bytes = bytes::BytesMut::new();
    for packet in [
        Packet::PubAck(PubAck::new(id(1))),
        publish(1, 2, "t"),
        disconnect(ReasonCode::Success, None),
        publish(1, 3, "t"),
    ] {
        quartet_packet::encode(&packet, Version::V5, &mut bytes).expect("encodes");
    }
    pair.bytes(&bytes);
    assert!(matches!(
        pair.proposed.as_slice(),
        [ConnectionCommand::Acknowledge(_), ConnectionCommand::Publish(_), ConnectionCommand::Disconnect(_)]
    ));
}

/// A lost socket ends the session's connection once, and the will is published.
#[test]
fn lost_socket_proposes_exactly_one_disconnect_with_the_will_due() {
    let mut pair = Pair::usual(Version::V5);
    pair.input(Input::PeerClosed);
    pair.input(Input::PeerClosed);
    pair.input(Input::Stop(StopReason::ServerStopping));
    pair.input(Input::Timer { drained: true });
    assert_eq!(pair.disconnects(), [(None, true)]);
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::PeerClosed));
}

/// After a session takeover [MQTT-3.1.4-3] or any other close by the broker, the replicated state has already ended the connection, so no
/// Disconnect is proposed.
#[test]
fn close_by_the_broker_sends_its_reason_code_and_proposes_nothing() {
    for (reason, code) in [
        (CloseReason::SessionTakenOver, Some(0x8E)),
        (CloseReason::AdministrativeAction, Some(0x98)),
        (CloseReason::NotAuthorized, Some(0x87)),
        (CloseReason::QuotaExceeded(Limit::Sessions), Some(0x97)),
        (CloseReason::Poisoned, Some(0x83)),
        (CloseReason::ProtocolError, Some(0x82)),
        (CloseReason::Superseded, None),
    ] {
        for version in [Version::V3_1_1, Version::V5] {
            let mut pair = Pair::usual(version);
            pair.input(Input::Closed(reason));
            assert_eq!(pair.disconnect_code(), code.filter(|_| version.is_v5()));
            assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Closed(reason)));
            assert!(pair.proposed.is_empty() && pair.connection.is_over());
        }
    }
}

/// When the node ends a connection, MQTT 5.0 clients get a DISCONNECT only for some reasons, and none for temporary problems. A Disconnect
/// command is proposed unless the cluster has declared the node dead (`BootEnded`).
#[test]
fn stop_reason_decides_whether_disconnect_is_sent_and_proposed() {
    for (stop, code, proposed) in [
        (StopReason::ServerStopping, Some(0x8B), 1),
        (StopReason::NotServing, None, 1),
        (StopReason::Sick, None, 1),
        (StopReason::BootEnded, None, 0),
        (StopReason::SnapshotInstalled, None, 1),
        (StopReason::SlowPeer, None, 1),
        (StopReason::HalfOpen, None, 1),
        (StopReason::Administrative, Some(0x98), 1),
    ] {
        for version in [Version::V3_1_1, Version::V5] {
            let mut pair = Pair::usual(version);
            pair.input(Input::Stop(stop));
            assert_eq!(pair.disconnect_code(), code.filter(|_| version.is_v5()));
            assert_eq!(pair.disconnects().len(), proposed);
            assert!(pair.connection.is_over());
        }
    }
}

/// A stopping node sends a Server Reference in DISCONNECT, if it fits the client's Maximum Packet Size (MQTT 5.0, 4.11).
#[test]
fn stopping_node_redirects_mqtt_5_clients_to_another_server() {
    let elsewhere = text("b.example:1883 c.example");
    for version in [Version::V3_1_1, Version::V5] {
        let mut pair = Pair::usual(version);
        pair.input(Input::UseAnother(&elsewhere));
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Stopped(StopReason::ServerStopping)));
        assert_eq!(pair.disconnects(), [(None, true)]);
        match pair.received.last() {
            Some(Packet::Disconnect(disconnect)) => {
                assert!(version.is_v5());
                assert_eq!(disconnect.reason.value(), 0x9C);
                assert_eq!(disconnect.server_reference, Some(elsewhere.clone()));
            }
            _ => assert!(!version.is_v5()),
        }
    }
    let mut small = client(Version::V5);
    small.maximum_packet_size = NonZeroU32::new(20);
    let mut pair = Pair::connected(Version::V5, Config::default(), small);
    pair.input(Input::UseAnother(&elsewhere));
    assert_eq!(pair.disconnect_code(), Some(0x9C));
    let Some(Packet::Disconnect(disconnect)) = pair.received.last() else { panic!("{:?}", pair.received) };
    assert_eq!(disconnect.server_reference, None, "it would not fit");
}

/// A CONNECT that comes while the process stops is answered with another server, if one is configured; a silent socket is closed soon.
#[test]
fn connect_during_shutdown_is_redirected_or_closed() {
    let elsewhere = text("b.example");
    for (version, reference, code) in [
        (Version::V5, Some(&elsewhere), Some(0x9C)),
        (Version::V5, None, None),
        (Version::V3_1_1, Some(&elsewhere), None),
        (Version::V3_1_1, None, None),
    ] {
        let stop = || reference.map_or(Input::Stop(StopReason::ServerStopping), Input::UseAnother);
        let mut pair = Pair::new(version, Config::default());
        pair.input(stop());
        assert_eq!(pair.disconnect_reason, None);
        pair.send(Packet::Connect(client(version).into()));
        assert_eq!(pair.connack_code(), code);
        assert!(pair.connection.is_over() && pair.proposed.is_empty());
        let mut awaiting = Pair::new(version, Config::default());
        awaiting.send(Packet::Connect(client(version).into()));
        awaiting.input(stop());
        assert_eq!(awaiting.connack_code(), code);
        let mut silent = Pair::new(version, Config::default());
        silent.input(stop());
        silent.pass(Duration::from_secs(1));
        assert_eq!(silent.disconnect_reason, Some(DisconnectReason::Stopped(StopReason::ServerStopping)));
        assert!(silent.written.is_empty());
    }
}

/// When the cluster declares the node dead (`BootEnded`), connections that await CONNACK close too, because their CONNECT will never be
/// applied.
#[test]
fn pending_connection_ends_without_disconnect_when_its_node_is_declared_dead() {
    for peer_closed_first in [false, true] {
        let mut pair = Pair::new(Version::V5, Config::default());
        pair.send(Packet::Connect(client(Version::V5).into()));
        if peer_closed_first {
            pair.input(Input::PeerClosed);
        }
        pair.input(Input::Stop(StopReason::BootEnded));
        assert!(pair.connection.is_over());
        pair.deliver(connack(300));
        assert!(pair.disconnects().is_empty());
    }
}

/// [MQTT-3.14.2-2]: the server's DISCONNECT has no session expiry, and a text if the client accepts one.
#[test]
fn our_disconnect() {
    let mut pair = Pair::usual(Version::V5);
    pair.input(Input::Stop(StopReason::ServerStopping));
    let Some(Packet::Disconnect(disconnect)) = pair.received.last() else { panic!("{:?}", pair.received) };
    assert_eq!(disconnect.session_expiry, None);
    assert!(disconnect.reason_string.is_some());
}

/// [MQTT-3.12.4-1]: one PINGRESP for each PINGREQ, at once.
#[test]
fn pings() {
    for version in [Version::V3_1, Version::V3_1_1, Version::V5] {
        let mut pair = Pair::usual(version);
        pair.bytes(&b"\xc0\x00".repeat(1000));
        assert_eq!(pair.received.len(), 1000);
        assert!(pair.proposed.is_empty());
        pair.send(Packet::PingReq(PingReq));
        assert_eq!(pair.received.len(), 1001);
    }
}

/// [MQTT-4.12.0-7]: AUTH without a method in CONNECT.
#[test]
fn unexpected_auth() {
    let mut pair = Pair::usual(Version::V5);
    pair.bytes(b"\xf0\x00");
    assert_eq!(pair.disconnect_code(), Some(0x82));
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.bytes(b"\xf0\x00");
    assert!(pair.disconnect_reason.is_some() && pair.written.is_empty());
}
