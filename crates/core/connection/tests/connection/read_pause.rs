//! Tests that reading pauses when a client exceeds its publish rate, when disk space is short, or when a queue is full.

use std::time::Duration;

use quartet_broker::{ConnectionCommand, Publish, PublishVerdict, ServerPacket};
use quartet_connection::{Config, DisconnectReason, Error, ExcessAction, NodeFacts, PublishRate, Reading};
use quartet_packet::{Packet, PingReq, ReasonCode, Version};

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

/// While disk space is short, the message of an MQTT 5.0 client is rejected, and proposed without its payload. That of a 3.x client stays
/// unread until there is space.
#[test]
fn short_of_disk() {
    let mut pair = Pair::usual(Version::V5);
    pair.connection.set_facts(NodeFacts { is_short_of_disk: true, ..NodeFacts::default() });
    pair.send(publish(2, 1, "t"));
    let [refused] = published(&pair)[..] else { panic!("{:?}", pair.proposed) };
    assert_eq!(refused.verdict, PublishVerdict::Refuse(ReasonCode::QuotaExceeded));
    assert!(refused.message.payload.is_empty());
    pair.deliver(ServerPacket::PubRec(id(1), ReasonCode::QuotaExceeded));
    assert_eq!(pair.disconnect_reason, None);

    let mut pair = Pair::usual(Version::V3_1_1);
    pair.connection.set_facts(NodeFacts { is_short_of_disk: true, ..NodeFacts::default() });
    pair.send(publish(0, 0, "t"));
    pair.send(publish(1, 1, "t"));
    pair.pass(Duration::from_secs(100));
    assert_eq!((pair.routed.len(), published(&pair).len(), pair.disconnect_reason), (1, 0, None));
    pair.connection.set_facts(NodeFacts::default());
    pair.pass(Duration::from_secs(1));
    assert_eq!(published(&pair).len(), 1);
    assert_eq!(published(&pair)[0].verdict, PublishVerdict::Admit);
}

/// In MQTT 3.x, a message that hit a full queue is acknowledged as a success, and the next QoS 1 or 2 message stays unread for a second.
/// Other packets before that message are still read.
#[test]
fn full_queue_pauses_mqtt_3_publishers_but_not_mqtt_5_ones() {
    let mut pair = Pair::usual(Version::V5);
    pair.send(publish(2, 1, "t"));
    pair.deliver(ServerPacket::PubRec(id(1), ReasonCode::QuotaExceeded));
    pair.send(publish(2, 2, "t"));
    assert_eq!(
        (published(&pair).len(), pair.connection.reading()),
        (2, Reading::Open),
        "a 5.0 client gets the code"
    );

    let mut pair = Pair::usual(Version::V3_1_1);
    pair.send(publish(1, 1, "t"));
    pair.deliver(ServerPacket::PubAck(id(1), ReasonCode::QuotaExceeded));
    assert_eq!((pair.received.len(), pair.disconnect_reason), (1, None), "{:?}", pair.received);
    pair.send(Packet::PingReq(PingReq));
    pair.send(publish(0, 0, "t"));
    assert_eq!((pair.received.len(), pair.routed.len()), (2, 1), "PINGREQ and QoS 0 are processed");
    pair.send(publish(1, 2, "t"));
    assert_eq!((published(&pair).len(), pair.connection.reading()), (1, Reading::Paused));
    pair.pass(Duration::from_secs(1));
    assert_eq!((published(&pair).len(), pair.connection.reading()), (2, Reading::Open));
}

/// Returns all proposed messages to the connection as `Deferred`, as the broker does for a full queue with the policy `keep`.
fn defer(pair: &mut Pair) {
    let all: Vec<Publish> = published(pair).into_iter().cloned().collect();
    pair.forget();
    for (at, publish) in all.into_iter().enumerate() {
        pair.deliver(ServerPacket::Deferred { publish: Box::new(publish), is_first: at == 0 });
    }
}

fn proposed_ids(pair: &Pair) -> Vec<u16> {
    published(pair).iter().filter_map(|publish| publish.packet_id).map(|id| id.get()).collect()
}

#[test]
fn deferred_messages_get_no_answer_and_are_proposed_again_in_order() {
    let mut pair = Pair::usual(Version::V3_1_1);
    (1..=3).for_each(|number| pair.send(publish(1, number, "t")));
    defer(&mut pair);
    pair.send(Packet::PingReq(PingReq));
    assert!(matches!(pair.received[..], [Packet::PingResp(_)]), "it is still read: {:?}", pair.received);
    pair.pass(Duration::from_secs(1));
    assert_eq!(proposed_ids(&pair), [1], "only the first is tried");
    defer(&mut pair);
    pair.pass(Duration::from_secs(1));
    pair.send(publish(1, 4, "t"));
    assert_eq!(
        (proposed_ids(&pair), pair.connection.reading()),
        (vec![1], Reading::Paused),
        "4 would overtake"
    );
    pair.deliver(ServerPacket::PubAck(id(1), ReasonCode::Success));
    assert_eq!(
        (proposed_ids(&pair), pair.received.len(), pair.disconnect_reason),
        (vec![1, 2, 3, 4], 1, None)
    );
}

fn resent(packet_id: u16) -> Packet {
    let Packet::Publish(first) = publish(2, packet_id, "t") else { unreachable!("a PUBLISH") };
    Packet::Publish(quartet_packet::Publish { dup: true, ..first })
}

#[test]
fn resends_of_a_deferred_message_get_its_pubrec_and_are_not_proposed_again() {
    let mut pair = Pair::usual(Version::V3_1_1);
    [publish(2, 1, "t"), publish(2, 2, "t"), resent(2)].into_iter().for_each(|packet| pair.send(packet));
    defer(&mut pair);
    pair.send(resent(2));
    pair.pass(Duration::from_secs(1));
    (1..=2).for_each(|number| pair.deliver(ServerPacket::PubRec(id(number), ReasonCode::Success)));
    assert_eq!(proposed_ids(&pair), [1, 2]);
    assert_eq!(
        pair.received,
        [1, 2, 2, 2].map(|number| Packet::PubRec(quartet_packet::PubRec::new(id(number))))
    );
}

#[test]
fn deferred_message_whose_resend_finds_room_is_proposed_before_its_pubrel_can_come() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.send(publish(2, 1, "t"));
    let original = Box::new(published(&pair)[0].clone());
    pair.send(resent(1));
    pair.forget();
    pair.deliver(ServerPacket::Deferred { publish: original, is_first: true });
    pair.deliver(ServerPacket::PubRec(id(1), ReasonCode::Success));
    assert_eq!(proposed_ids(&pair), [1]);
}

#[test]
fn publishers_are_slowed_while_a_node_is_short_of_memory() {
    let mut pair = Pair::usual(Version::V5);
    pair.connection.set_facts(NodeFacts { is_short_of_memory: true, ..NodeFacts::default() });
    (1..=20).for_each(|number| pair.send(publish(1, number, "t")));
    pair.pass(Duration::from_millis(95));
    assert_eq!(published(&pair).len(), 10);
}
