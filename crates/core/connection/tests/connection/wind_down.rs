//! A connection finishes its open handshakes before its node stops.

use std::time::Duration;

use quartet_broker::{AckKind, ServerPacket};
use quartet_connection::{Config, Input, NodeFacts, StopReason};
use quartet_packet::{Connect, Disconnect, Packet, PubAck, PubComp, PubRec, PubRel, ReasonCode, Version};

use crate::pair::{Pair, delivery, id, message, publish, text};

const SECOND: Duration = Duration::from_secs(1);

fn winding_down() -> Pair {
    let mut pair = Pair::usual(Version::V5);
    pair.input(Input::WindDown { timeout: 2 * SECOND, server_reference: None });
    assert_eq!(Vec::from_iter(pair.acks().iter().map(|ack| ack.kind)), [AckKind::CloseWindow]);
    pair.forget();
    pair
}

/// One open message has kept the client from being closed in a gap.
fn skipping() -> Pair {
    let mut pair = winding_down();
    pair.send(publish(2, 100, "open"));
    pair.deliver(ServerPacket::PubRec(id(100), ReasonCode::Success));
    pair.deliver(ServerPacket::WindowEmpty);
    pair.pass(SECOND / 2);
    pair.forget();
    pair
}

#[test]
fn accepted_messages_are_completed_and_later_ones_are_skipped() {
    let mut pair = winding_down();
    pair.send(publish(2, 1, "result"));
    pair.deliver(ServerPacket::WindowEmpty);
    pair.deliver(ServerPacket::PubRec(id(1), ReasonCode::Success));
    pair.pass(SECOND / 2);
    for (qos, packet_id) in [(0, 0), (1, 2), (2, 3), (0, 0)] {
        pair.send(publish(qos, packet_id, "late"));
    }
    assert_eq!((pair.proposed.len(), pair.routed.len()), (1, 2), "QoS 0 passes");
    pair.send(Packet::PubRel(PubRel::new(id(1))));
    assert_eq!(pair.disconnect_reason, None);
    pair.deliver(ServerPacket::PubComp(id(1), ReasonCode::Success));
    assert!(matches!(pair.received[..], [Packet::PubRec(_), Packet::PubComp(_), Packet::Disconnect(_)]));
    assert_eq!(pair.disconnect_code(), Some(0x8B));
}

#[test]
fn nothing_is_skipped_if_the_client_soon_has_no_handshake_open() {
    let mut pair = winding_down();
    pair.send(publish(1, 1, "t"));
    pair.deliver(ServerPacket::WindowEmpty);
    pair.pass(SECOND / 4);
    pair.send(publish(1, 2, "t"));
    pair.deliver(ServerPacket::PubAck(id(1), ReasonCode::Success));
    assert_eq!((pair.proposed.len(), pair.disconnect_reason), (2, None));
    pair.deliver(ServerPacket::PubAck(id(2), ReasonCode::Success));
    assert_eq!(pair.disconnect_code(), Some(0x8B));
}

#[test]
fn client_with_an_open_delivery_may_publish_until_the_time_out() {
    let mut pair = winding_down();
    pair.pass(SECOND * 19 / 10);
    pair.send(publish(1, 1, "result"));
    pair.deliver(ServerPacket::PubAck(id(1), ReasonCode::Success));
    assert_eq!((pair.proposed.len(), pair.disconnect_reason), (1, None));
    pair.pass(SECOND / 10);
    assert_eq!(pair.disconnect_code(), Some(0x8B));
}

#[test]
fn delivery_is_not_acknowledged_behind_a_skipped_result() {
    let mut pair = skipping();
    pair.send(publish(1, 1, "result"));
    pair.send(Packet::PubAck(PubAck::new(id(7))));
    pair.send(Packet::PubRec(PubRec::new(id(8))));
    pair.send(Packet::PubComp(PubComp::new(id(9))));
    assert_eq!((pair.proposed.len(), pair.disconnect_reason), (0, None));
}

#[test]
fn release_is_read_behind_a_publish_that_waits_for_disk() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.send(publish(2, 1, "t"));
    pair.deliver(ServerPacket::PubRec(id(1), ReasonCode::Success));
    pair.connection.set_facts(NodeFacts { is_short_of_disk: true, ..NodeFacts::default() });
    pair.send(publish(2, 2, "t"));
    pair.send(Packet::PubRel(PubRel::new(id(1))));
    assert_eq!(pair.acks().last().map(|ack| ack.kind), Some(AckKind::PubRel));
    pair.input(Input::WindDown { timeout: 2 * SECOND, server_reference: None });
    pair.deliver(ServerPacket::WindowEmpty);
    assert_eq!(pair.disconnect_reason, None);
    pair.deliver(ServerPacket::PubComp(id(1), ReasonCode::Success));
    assert!(pair.disconnect_reason.is_some(), "the waiting message is left to the next connection");
}

#[test]
fn client_is_sent_to_the_other_server_even_if_the_majority_is_gone() {
    let mut pair = Pair::usual(Version::V5);
    pair.input(Input::WindDown { timeout: 2 * SECOND, server_reference: Some(&text("other")) });
    pair.input(Input::Stop(StopReason::NotServing));
    assert_eq!(pair.disconnect_code(), Some(0x9C));
}

#[test]
fn skipped_message_sets_its_alias_and_keeps_the_will() {
    let mut pair = Pair::with_aliases();
    pair.input(Input::WindDown { timeout: 2 * SECOND, server_reference: None });
    pair.send(publish(2, 100, "open"));
    pair.deliver(ServerPacket::PubRec(id(100), ReasonCode::Success));
    pair.deliver(ServerPacket::WindowEmpty);
    pair.pass(SECOND * 19 / 10);
    pair.forget();
    for (qos, packet_id) in [(1, 1), (0, 0)] {
        let Packet::Publish(mut aliased) = publish(qos, packet_id, "state") else { unreachable!() };
        aliased.topic_alias = std::num::NonZeroU16::new(1);
        aliased.topic.take_if(|_| qos == 0);
        pair.send(Packet::Publish(aliased));
    }
    assert_eq!(pair.routed[0].topic.as_str(), "state");
    pair.send(Packet::Disconnect(Disconnect::new(ReasonCode::Success)));
    assert_eq!(pair.disconnects(), [(None, true)]);
}

#[test]
fn clean_session_is_served_until_nothing_is_open_or_nearly_to_the_end() {
    for answers in [true, false] {
        let mut pair = Pair::connected(Version::V5, Config::default(), Connect::new(Version::V5, text("c")));
        pair.input(Input::WindDown { timeout: 2 * SECOND, server_reference: None });
        pair.deliver_message(delivery(1, 7), &message(Vec::new()));
        pair.deliver(ServerPacket::WindowEmpty);
        pair.pass(SECOND * 18 / 10);
        pair.forget();
        pair.send(publish(1, 1, "t"));
        pair.deliver(ServerPacket::PubAck(id(1), ReasonCode::Success));
        assert_eq!((pair.proposed.len(), pair.disconnect_reason), (1, None));
        match answers {
            true => pair.send(Packet::PubAck(PubAck::new(id(7)))),
            false => pair.pass(SECOND / 5),
        }
        assert_eq!(pair.disconnect_code(), Some(0x8B));
    }
}

#[test]
fn distant_publisher_of_a_clean_session_has_the_time_for_its_last_pubrel() {
    let (step, round_trip) = (SECOND / 20, 6);
    let mut pair = Pair::connected(Version::V5, Config::default(), Connect::new(Version::V5, text("c")));
    pair.input(Input::WindDown { timeout: 2 * SECOND, server_reference: None });
    let mut accepted = Vec::new();
    for time in 1..40 {
        pair.forget();
        pair.send(publish(2, time, "t"));
        if !pair.proposed.is_empty() {
            pair.deliver(ServerPacket::PubRec(id(time), ReasonCode::Success));
            accepted.push(time);
        }
        if time == 1 {
            pair.deliver(ServerPacket::WindowEmpty);
        }
        if accepted.first().is_some_and(|first| first + round_trip == time) {
            let released = id(accepted.remove(0));
            pair.send(Packet::PubRel(PubRel::new(released)));
            pair.deliver(ServerPacket::PubComp(released, ReasonCode::Success));
        }
        assert!(time > 20 || pair.disconnect_reason.is_none(), "it is served as long as possible");
        pair.pass(step);
    }
    assert_eq!((accepted, pair.disconnect_reason.is_some()), (Vec::new(), true));
}
