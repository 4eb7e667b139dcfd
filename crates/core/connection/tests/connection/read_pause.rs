//! Tests that reading pauses when a client exceeds its publish rate, or a node is short of memory.

use std::time::Duration;

use quartet_broker::{ConnectionCommand, Publish};
use quartet_connection::{Config, DisconnectReason, Error, ExcessAction, NodeFacts, PublishRate, Reading};
use quartet_packet::{Packet, PingReq, Version};

use crate::pair::{Pair, client, id, publish};

fn limited(version: Version, rate: PublishRate) -> Pair {
    let mut connect = client(version);
    connect.keep_alive = 10;
    Pair::connected(version, Config { publish_rate: rate, ..Config::default() }, connect)
}

fn published(pair: &Pair) -> Vec<&Publish> {
    let mut published = Vec::new();
    for command in &pair.proposed {
        if let ConnectionCommand::Publish(publish) = command {
            published.push(publish);
        }
    }
    published
}

/// A client above its rate is not read for a while. Nothing is lost, and its keep alive does not expire.
#[test]
fn publisher_over_its_message_rate_is_paused_without_losing_messages() {
    for version in [Version::V5, Version::V3_1_1] {
        let rate = PublishRate { messages: 1, ..PublishRate::default() };
        let mut pair = limited(version, rate);
        for number in 1..=30 {
            pair.send(publish(1, number, "t"));
        }
        pair.send(Packet::PingReq(PingReq));
        assert_eq!((published(&pair).len(), pair.connection.reading()), (2, Reading::Paused));
        pair.pass(Duration::from_secs(9));
        assert_eq!(published(&pair).len(), 11);
        pair.pass(Duration::from_secs(25));
        let ids: Vec<_> = published(&pair).iter().map(|publish| publish.packet_id).collect();
        assert_eq!(ids, (1..=30).map(|number| Some(id(number))).collect::<Vec<_>>(), "all of them, in order");
        assert!(matches!(pair.received.first(), Some(Packet::PingResp(_))), "{:?}", pair.received);
        assert_eq!((pair.slowed, pair.disconnect_reason), (29, None));
    }
}

/// A limit in bytes per second also pauses reading, even for QoS 0 messages.
#[test]
fn publisher_over_its_byte_rate_is_paused_without_losing_messages() {
    let rate = PublishRate { bytes: 100, ..PublishRate::default() };
    let mut pair = limited(Version::V5, rate);
    for _ in 0..40 {
        pair.send(publish(0, 0, "t"));
    }
    let at_once = pair.routed.len();
    assert!(at_once > 1 && at_once < 40, "{at_once}");
    pair.pass(Duration::from_secs(9));
    assert_eq!(pair.routed.len(), 40);
}

/// With `ExcessAction::Disconnect`, a client that exceeds its publish rate gets DISCONNECT 0x96.
#[test]
fn publisher_over_its_rate_is_disconnected_if_configured() {
    let rate = PublishRate { messages: 1, excess: ExcessAction::Disconnect, ..PublishRate::default() };
    let mut pair = limited(Version::V5, rate);
    for number in 1..=3 {
        pair.send(publish(1, number, "t"));
    }
    assert_eq!(published(&pair).len(), 1);
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::PublishRate)));
    assert_eq!(pair.disconnect_code(), Some(0x96));
}

#[test]
fn publishers_are_slowed_while_a_node_is_short_of_memory() {
    let mut pair = Pair::usual(Version::V5);
    pair.connection.set_facts(NodeFacts { is_short_of_memory: true, ..NodeFacts::default() });
    (1..=20).for_each(|number| pair.send(publish(1, number, "t")));
    pair.pass(Duration::from_millis(95));
    assert_eq!(published(&pair).len(), 10);
}
