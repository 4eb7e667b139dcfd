//! Tests the keep-alive timeout (MQTT 5.0 section 3.1.2.10).

use std::time::Duration;

use quartet_connection::{Config, DisconnectReason, Error, Input};
use quartet_packet::{Packet, PingReq, Version};

use crate::pair::{Pair, client, delivery, message};

fn with_keep_alive(version: Version, seconds: u16, config: Config) -> Pair {
    let mut connect = client(version);
    connect.keep_alive = seconds;
    Pair::connected(version, config, connect)
}

/// [MQTT-3.1.2-22], [MQTT3-3.1.2-24]: closed after one and a half times the interval, not earlier.
#[test]
fn silence_closes() {
    for version in [Version::V3_1_1, Version::V5] {
        let mut pair = with_keep_alive(version, 2, Config::default());
        pair.pass(Duration::from_millis(2_999));
        assert_eq!(pair.disconnect_reason, None);
        pair.pass(Duration::from_millis(1));
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::KeepAliveTimeout)));
        assert_eq!(pair.disconnect_code(), version.is_v5().then_some(0x8D));
        assert_eq!(pair.disconnects(), [(None, true)]);
    }
}

/// The timeout counts from the arrival of the last packet, not from the last time that the timer fired.
#[test]
fn each_packet_restarts_the_keep_alive_timeout() {
    let mut pair = with_keep_alive(Version::V5, 2, Config::default());
    for _ in 0..100 {
        pair.pass(Duration::from_millis(2_900));
        pair.send(Packet::PingReq(PingReq));
    }
    pair.pass(Duration::from_millis(2_999));
    assert_eq!(pair.disconnect_reason, None);
    pair.pass(Duration::from_millis(1));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::KeepAliveTimeout)));
}

/// A slow upload is not cut off while bytes come; bytes that the server sends do not count.
#[test]
fn bytes_of_an_incomplete_packet_restart_the_keep_alive_timeout() {
    let mut pair = with_keep_alive(Version::V5, 2, Config::default());
    for part in [b"\x30", b"\x09", b"\x00", b"\x01", b"t"] {
        pair.pass(Duration::from_millis(2_900));
        pair.bytes(part);
    }
    pair.input(Input::Arriving { bytes: 1 });
    pair.pass(Duration::from_millis(2_900));
    pair.deliver_message(delivery(0, 0), &message(vec![1]));
    assert_eq!(pair.disconnect_reason, None);
    pair.pass(Duration::from_millis(100));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::KeepAliveTimeout)));
}

/// A CONNECT with a large will may exceed the connect timeout, as long as it arrives at a kilobyte per second or more.
#[test]
fn slow_connect_times_out_only_below_a_kilobyte_per_second() {
    let config = Config { connect_timeout: Duration::from_secs(10), ..Config::default() };
    for (each, late) in [(2_000, false), (500, true)] {
        let mut pair = Pair::new(Version::V3_1_1, config.clone());
        pair.bytes(
            &[b"\x10\xe0\xd4\x03\x00\x04MQTT\x04\x06\x00\x00\x00\x01c\x00\x01t\xea\x60".as_slice()].concat(),
        );
        for _ in 0..25 {
            pair.pass(Duration::from_secs(1));
            if pair.disconnect_reason.is_none() {
                pair.bytes(&vec![0; each]);
            }
        }
        assert_eq!(
            pair.disconnect_reason,
            late.then_some(DisconnectReason::Broken(Error::ConnectTimeout)),
            "{each} bytes a second"
        );
    }
}

/// [MQTT-3.2.2-21]: the server's limit holds for 5.0 clients, which are told; 3.1.1 clients keep their own value.
#[test]
fn server_keep_alive() {
    let config = Config { maximum_keep_alive: 10, ..Config::default() };
    for given in [0, 600] {
        let mut pair = with_keep_alive(Version::V5, given, config.clone());
        pair.pass(Duration::from_millis(14_999));
        assert_eq!(pair.disconnect_reason, None);
        pair.pass(Duration::from_millis(1));
        assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::KeepAliveTimeout)));
    }
    let mut pair = with_keep_alive(Version::V3_1_1, 600, config);
    pair.pass(Duration::from_millis(899_999));
    assert_eq!(pair.disconnect_reason, None);
}

/// Unread input may hold a PINGREQ, so the client must not be timed out while the server is behind with reading.
#[test]
fn keep_alive_does_not_expire_while_the_socket_has_unread_input() {
    let mut pair = with_keep_alive(Version::V5, 2, Config::default());
    pair.ring_undrained();
    assert_eq!(pair.disconnect_reason, None);
    pair.pass(Duration::from_millis(2_999));
    assert_eq!(pair.disconnect_reason, None);
    pair.pass(Duration::from_millis(1));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::KeepAliveTimeout)));
}
