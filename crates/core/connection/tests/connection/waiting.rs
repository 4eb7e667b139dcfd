//! Tests the waiting line of a connection: what it proposes and when, and how far it reads.

use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{
    AckKind, AwaitRoom, ConnectionCommand, Credit, LineTurn, Publish, PublishVerdict, ServerPacket,
};
use quartet_connection::{Config, DisconnectReason, Error, HeldAccount, NodeFacts, Reading};
use quartet_packet::{Disconnect, Packet, PingReq, PubAck, PubRel, ReasonCode, UserProperties, Version};

use crate::pair::{Pair, client, delivery, id, message, publish, text};

const ONE: Credit = Credit { messages: 1, bytes: u64::MAX };
const OLDER_CLUSTER: NodeFacts =
    NodeFacts { cluster_version: 8, uses_keys: false, is_short_of_disk: false, is_short_of_memory: false };

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn changed(packet: Packet, change: impl FnOnce(&mut quartet_packet::Publish)) -> Packet {
    let Packet::Publish(mut publish) = packet else { unreachable!("a PUBLISH") };
    change(&mut publish);
    Packet::Publish(publish)
}

fn saying(qos: u8, packet_id: u16, payload: &str) -> Packet {
    changed(publish(qos, packet_id, "t"), |publish| publish.payload = payload.to_owned().into())
}

fn resent(packet: Packet) -> Packet {
    changed(packet, |publish| publish.dup = true)
}

fn retained(qos: u8, packet_id: u16, to: &str, payload: &str) -> Packet {
    changed(publish(qos, packet_id, to), |publish| {
        publish.retain = true;
        publish.payload = payload.to_owned().into();
    })
}

fn published(pair: &Pair) -> Vec<Publish> {
    let mut published = Vec::new();
    for command in &pair.proposed {
        if let ConnectionCommand::Publish(publish) = command {
            published.push(publish.clone());
        }
    }
    published
}

fn ids(pair: &Pair) -> Vec<u16> {
    published(pair).iter().filter_map(|publish| publish.packet_id).map(|id| id.get()).collect()
}

fn asked(pair: &Pair) -> Vec<&AwaitRoom> {
    let mut asked = Vec::new();
    for command in &pair.proposed {
        if let ConnectionCommand::AwaitRoom(one) = command {
            asked.push(one);
        }
    }
    asked
}

/// Gives all proposed messages back.
fn hold(pair: &mut Pair) {
    let all = published(pair);
    pair.forget();
    for publish in all {
        pair.deliver(ServerPacket::Held(Box::new(publish)));
    }
}

/// Acknowledges all proposed messages, and returns them.
fn accept(pair: &mut Pair) -> Vec<Publish> {
    let all = published(pair);
    pair.forget();
    for publish in &all {
        let packet_id = publish.packet_id.expect("QoS 1 or 2");
        pair.deliver(match publish.message.qos {
            quartet_packet::QoS::ExactlyOnce => ServerPacket::PubRec(packet_id, ReasonCode::Success),
            _ => ServerPacket::PubAck(packet_id, ReasonCode::Success),
        });
    }
    all
}

/// Gives turns until nothing waits, and returns the payloads in the order in which they got in.
fn drain(pair: &mut Pair) -> Vec<String> {
    let mut payloads = Vec::new();
    while pair.connection.held().is_some() {
        pair.deliver(ServerPacket::Room(Credit::ANY));
        let turn = accept(pair);
        assert!(!turn.is_empty(), "a call without a turn");
        payloads.extend(turn.iter().map(|one| String::from_utf8_lossy(&one.message.payload).into_owned()));
    }
    payloads
}

fn with_keep_alive(keep_alive: u16, account: &Arc<HeldAccount>) -> Pair {
    let mut connect = client(Version::V3_1_1);
    connect.keep_alive = keep_alive;
    let mut pair = Pair::connected(Version::V3_1_1, Config::default(), connect);
    pair.connection.set_held_account(Arc::clone(account));
    pair
}

#[test]
fn held_messages_are_proposed_only_when_called_and_within_the_credit() {
    for version in [Version::V3_1_1, Version::V5] {
        let mut pair = Pair::usual(version);
        (1..=2).for_each(|number| pair.send(publish(1, number, "t")));
        hold(&mut pair);
        pair.send(publish(1, 3, "t"));
        for _ in 0..100 {
            pair.send(Packet::PingReq(PingReq));
            pair.pass(seconds(5));
        }
        assert!(pair.proposed.is_empty(), "{:?}", pair.proposed);
        assert_eq!(pair.received.len(), 100, "each ping is answered, and nothing else");

        pair.deliver(ServerPacket::Room(ONE));
        assert_eq!(ids(&pair), [1]);
        assert_eq!(published(&pair)[0].marks.turn, LineTurn::First);
        assert!(asked(&pair)[0].next.is_some());
        accept(&mut pair);
        pair.deliver(ServerPacket::Room(Credit::ANY));
        assert_eq!(ids(&pair), [2, 3]);
        assert_eq!(asked(&pair)[0].next, None);
        accept(&mut pair);

        pair.send(publish(1, 4, "t"));
        assert_eq!(published(&pair)[0].marks.turn, LineTurn::None, "the line is open again");
    }
}

#[test]
fn order_is_kept_whatever_the_identifiers_are_and_however_often_a_turn_comes_back() {
    let mut pair = Pair::usual(Version::V3_1_1);
    (1..=3).for_each(|number| pair.send(saying(1, 1, &number.to_string())));
    let on_their_way = published(&pair);
    pair.forget();
    for (place, publish) in on_their_way.into_iter().enumerate() {
        pair.deliver(ServerPacket::Held(Box::new(publish)));
        pair.send(saying(1, 1, &(place + 4).to_string()));
    }
    pair.deliver(ServerPacket::Room(Credit::ANY));
    hold(&mut pair);
    assert_eq!(drain(&mut pair), ["1", "2", "3", "4", "5", "6"]);
}

#[test]
fn call_that_crosses_a_turn_is_not_taken_for_the_next() {
    let mut pair = Pair::usual(Version::V5);
    pair.send(changed(publish(1, 1, "t"), |publish| publish.message_expiry = Some(1)));
    pair.send(publish(1, 2, "t"));
    hold(&mut pair);
    pair.pass(seconds(1));
    assert_eq!(ids(&pair), [1]);
    pair.deliver(ServerPacket::Room(ONE));
    accept(&mut pair);
    assert_eq!(ids(&pair), [0; 0]);
}

#[test]
fn resend_of_a_waiting_message_is_no_second_message() {
    for qos in 1..=2 {
        let mut pair = Pair::usual(Version::V3_1_1);
        pair.send(saying(qos, 7, "a"));
        pair.send(resent(saying(qos, 7, "a")));
        pair.send(saying(qos, 8, "b"));
        hold(&mut pair);
        pair.send(resent(saying(qos, 7, "a")));
        pair.send(resent(saying(qos, 8, "b")));
        assert_eq!(drain(&mut pair), ["a", "b"]);
        assert!(pair.connection.faults().is_empty());
    }
}

#[test]
fn resend_of_an_accepted_message_is_proposed_before_its_pubrel() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.send(saying(2, 1, "in"));
    accept(&mut pair);
    pair.send(saying(2, 2, "waits"));
    hold(&mut pair);
    pair.send(resent(saying(2, 1, "in")));
    pair.send(Packet::PubRel(PubRel::new(id(1))));
    let [ConnectionCommand::Publish(_), ConnectionCommand::Acknowledge(_)] = &pair.proposed[..] else {
        panic!("{:?}", pair.proposed)
    };
}

#[test]
fn expiry_runs_while_a_message_waits() {
    let mut pair = Pair::usual(Version::V5);
    pair.send(changed(saying(1, 1, "brief"), |publish| publish.message_expiry = Some(3)));
    pair.send(changed(saying(1, 2, "long"), |publish| publish.message_expiry = Some(60)));
    hold(&mut pair);
    pair.pass(seconds(5));
    let [expired] = &accept(&mut pair)[..] else { panic!("only the first has expired") };
    assert!(expired.marks.has_expired && expired.message.payload.is_empty());
    pair.deliver(ServerPacket::Room(ONE));
    assert_eq!(published(&pair)[0].message.message_expiry, Some(55));
}

#[test]
fn deletion_passes_the_line_unless_its_topic_waits() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.send(retained(1, 1, "new", "1"));
    pair.send(retained(1, 2, "old/1", ""));
    hold(&mut pair);
    assert_eq!((ids(&pair), published(&pair)[0].marks.turn), (vec![2], LineTurn::Aside));
    accept(&mut pair);
    pair.send(retained(1, 3, "new", ""));
    pair.send(retained(1, 4, "old/2", ""));
    assert_eq!(ids(&pair), [4]);
    hold(&mut pair);
    assert_eq!(ids(&pair), [0; 0], "one that finds a full queue waits in its place");
    pair.deliver(ServerPacket::Room(ONE));
    assert_eq!(accept(&mut pair)[0].packet_id, Some(id(1)));
    pair.deliver(ServerPacket::Room(Credit::ANY));
    assert_eq!(ids(&pair), [3, 4]);
}

#[test]
fn qos_0_never_waits_and_its_retained_value_stays_the_newest() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.send(retained(1, 1, "lamp", "on"));
    hold(&mut pair);
    pair.send(publish(0, 0, "t"));
    pair.send(retained(0, 0, "lamp", "off"));
    assert_eq!((pair.routed.len(), published(&pair).len()), (1, 1));
    pair.forget();
    pair.deliver(ServerPacket::Room(ONE));
    assert!(published(&pair)[0].marks.is_outdated);
}

#[test]
fn retained_qos_0_also_stays_newer_than_a_value_that_was_on_its_way() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.send(retained(1, 1, "lamp", "on"));
    pair.send(retained(1, 2, "door", "open"));
    pair.send(retained(0, 0, "lamp", "off"));
    pair.send(retained(1, 3, "lamp", "dim"));
    pair.proposed.remove(2);
    hold(&mut pair);
    let mut outdated = Vec::new();
    for _ in 0..3 {
        pair.deliver(ServerPacket::Room(ONE));
        outdated.push(accept(&mut pair)[0].marks.is_outdated);
    }
    assert_eq!(outdated, [true, false, false]);
}

#[test]
fn resend_that_lies_unread_until_its_original_is_acknowledged_is_no_second_message() {
    let account = Arc::new(HeldAccount::new(10_000));
    let mut pair = with_keep_alive(0, &account);
    let photo = "x".repeat(2_000);
    pair.send(saying(1, 1, &photo));
    hold(&mut pair);
    for _ in 0..15 {
        pair.send(resent(saying(1, 1, &photo)));
        pair.pass(seconds(1));
    }
    assert!(pair.connection.leaves_publish_unread());
    assert_eq!(drain(&mut pair), [photo.as_str()]);
    assert_eq!((ids(&pair).len(), pair.received.len(), pair.buffer.len()), (0, 1, 0));

    pair.send(saying(1, 1, &photo));
    assert_eq!(accept(&mut pair).len(), 1, "without DUP it is a new message");
    pair.pass(seconds(10));
    assert_eq!(account.bytes(), 0);
}

/// [MQTT-4.3.2-5]
#[test]
fn resend_after_the_puback_is_a_new_message_if_all_before_was_read() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.send(saying(1, 1, "a"));
    hold(&mut pair);
    assert_eq!(drain(&mut pair), ["a"]);
    pair.send(resent(saying(1, 1, "a")));
    assert_eq!(ids(&pair), [1]);
}

#[test]
fn acknowledgements_behind_unread_messages_are_read_before_the_connection_ends() {
    let account = Arc::new(HeldAccount::new(10_000));
    let mut pair = with_keep_alive(10, &account);
    pair.deliver_message(delivery(1, 1), &message(vec![1]));
    pair.send(saying(1, 1, "a"));
    hold(&mut pair);
    pair.send(saying(1, 2, &"x".repeat(10_000)));
    pair.send(Packet::PubAck(PubAck::new(id(1))));
    pair.pass(seconds(9));
    assert!(pair.acks().is_empty());
    pair.pass(seconds(4));
    assert!(pair.acks().iter().any(|ack| ack.kind == AckKind::PubAck), "{:?}", pair.proposed);
    assert_eq!(ids(&pair), [0; 0]);
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::WaitedUnheard)));
}

#[test]
fn short_disk_stops_the_line_before_anything_is_written() {
    let short = NodeFacts { is_short_of_disk: true, ..NodeFacts::default() };
    for version in [Version::V3_1_1, Version::V5] {
        let mut pair = Pair::usual(version);
        pair.connection.set_facts(short);
        pair.send(saying(1, 1, "a"));
        pair.send(Packet::PingReq(PingReq));
        assert_eq!((ids(&pair).len(), asked(&pair).len(), pair.received.len()), (0, 1, 1));
        pair.forget();
        pair.connection.set_facts(NodeFacts::default());
        assert_eq!(drain(&mut pair), ["a"]);
    }

    let mut connect = client(Version::V5);
    connect.user_properties =
        UserProperties::new([(text("when-full"), text("refuse"))]).expect("a short pair");
    let mut pair = Pair::connected(Version::V5, Config::default(), connect);
    pair.connection.set_facts(short);
    pair.send(saying(2, 1, "a"));
    let [refused] = &published(&pair)[..] else { panic!("{:?}", pair.proposed) };
    assert_eq!(refused.verdict, PublishVerdict::Refuse(ReasonCode::QuotaExceeded));
    assert!(refused.message.payload.is_empty() && refused.marks.is_refused_when_full);
}

#[test]
fn reading_stops_at_the_bound_and_the_connection_ends_only_if_nothing_gets_in() {
    let account = Arc::new(HeldAccount::new(100_000));
    let mut pair = with_keep_alive(10, &account);
    let photo = "x".repeat(10_000);
    pair.send(saying(1, 1, &photo));
    hold(&mut pair);
    (2..=20).for_each(|number| pair.send(saying(1, number, &photo)));
    assert_eq!(pair.connection.reading(), Reading::Paused);
    assert!(account.bytes() <= account.limit() / 2, "{account:?}");
    for number in 1..=5 {
        pair.pass(seconds(9));
        pair.deliver(ServerPacket::Room(ONE));
        assert_eq!(accept(&mut pair)[0].packet_id, Some(id(number)));
    }
    assert_eq!(pair.disconnect_reason, None);
    pair.pass(seconds(11));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::WaitedUnheard)));
    assert_eq!((account.bytes(), account.messages()), (0, 0));
}

#[test]
fn end_of_the_socket_is_reached_behind_unread_messages() {
    let account = Arc::new(HeldAccount::new(10_000));
    let mut pair = with_keep_alive(0, &account);
    pair.send(saying(1, 1, "a"));
    hold(&mut pair);
    pair.send(saying(1, 2, &"x".repeat(10_000)));
    pair.send(Packet::Disconnect(Disconnect::new(ReasonCode::Success)));
    assert!(pair.connection.leaves_publish_unread());
    pair.connection.skip_unread_publishes();
    pair.pass(seconds(1));
    assert_eq!((ids(&pair).len(), pair.disconnects()), (0, vec![(None, false)]));
}

#[test]
fn while_the_account_is_full_a_message_is_read_only_when_there_is_room_for_it() {
    let account = Arc::new(HeldAccount::new(10_000));
    let mut first = with_keep_alive(0, &account);
    first.send(saying(1, 1, &"x".repeat(10_000)));
    hold(&mut first);
    let held = account.bytes();

    let mut second = with_keep_alive(0, &account);
    let photo = "y".repeat(20_000);
    second.send(saying(1, 1, &photo));
    let outline = asked(&second)[0].next.clone().expect("an outline");
    assert_eq!(
        (outline.topic.as_str(), outline.size, ids(&second).len(), account.bytes()),
        ("t", 20_001, 0, held)
    );
    second.forget();
    assert_eq!(drain(&mut second), [photo]);
    // For a while, the line remembers the message, in case a resend lay unread behind it.
    second.pass(seconds(5));
    assert_eq!((account.bytes(), account.messages_ever()), (held, 1));
}

#[test]
fn fleet_that_publishes_at_once_proposes_no_more_than_the_account_could_take_back() {
    let account = Arc::new(HeldAccount::new(1 << 20));
    let mut photo = bytes::BytesMut::new();
    quartet_packet::encode(&saying(1, 1, &"x".repeat(100_000)), Version::V3_1_1, &mut photo)
        .expect("a packet");
    let mut fleet = Vec::from_iter((0..200).map(|_| with_keep_alive(0, &account)));
    // All have begun before the first is complete.
    for part in [&photo[..80_000], &photo[80_000..]] {
        for device in &mut fleet {
            device.bytes(part);
        }
    }
    for device in &mut fleet {
        assert_eq!(ids(device).len() + asked(device).len(), 1);
        hold(device);
    }
    assert!((1..=account.limit()).contains(&account.bytes()), "{account:?}");

    drop(fleet);
    let mut next = with_keep_alive(0, &account);
    next.bytes(&photo);
    assert_eq!(ids(&next), [1]);
}

#[test]
fn connections_end_if_so_many_were_told_of_the_same_room_that_the_account_is_overdrawn() {
    let account = Arc::new(HeldAccount::new(1 << 20));
    let photo = "x".repeat(20_000);
    let mut fleet = Vec::from_iter((0..200).map(|_| with_keep_alive(0, &account)));
    for device in &mut fleet {
        device.send(saying(1, 1, &photo));
        if !asked(device).is_empty() {
            device.deliver(ServerPacket::Room(Credit::ANY));
        }
    }
    for device in &mut fleet {
        hold(device);
        device.pass(seconds(0));
    }
    let waiting = fleet.iter().filter(|device| device.disconnect_reason.is_none()).count();
    assert_eq!((waiting, account.messages()), (103, 103));
    assert!(account.bytes() < 2 * account.limit() + 25_000, "{account:?}");
}

#[test]
fn client_that_acknowledges_nothing_while_it_waits_is_reported_as_stalled_once() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.deliver_message(delivery(1, 1), &message(vec![1]));
    pair.deliver_message(delivery(1, 2), &message(vec![2]));
    pair.send(saying(1, 1, "result"));
    hold(&mut pair);
    pair.pass(seconds(3));
    assert!(matches!(asked(&pair)[..], [AwaitRoom { is_stalled: true, .. }]));
    assert_eq!(drain(&mut pair), ["result"]);
    pair.send(saying(1, 2, "more"));
    hold(&mut pair);
    pair.pass(seconds(3));
    assert!(asked(&pair).is_empty(), "it has acknowledged nothing since");
    pair.send(Packet::PubAck(PubAck::new(id(1))));
    pair.pass(seconds(3));
    assert!(matches!(asked(&pair)[..], [AwaitRoom { is_stalled: true, .. }]));
}

#[test]
fn client_that_has_stalled_earns_one_quick_pass_for_each_delivery_that_it_finishes() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.deliver_message(delivery(1, 1), &message(vec![1]));
    pair.send(saying(1, 1, "result"));
    hold(&mut pair);
    pair.pass(seconds(2));
    assert_eq!(drain(&mut pair), ["result"]);

    pair.send(Packet::PubAck(PubAck::new(id(1))));
    pair.deliver_message(delivery(1, 2), &message(vec![2]));
    pair.send(saying(1, 2, "earned"));
    pair.send(saying(1, 3, "one too many"));
    hold(&mut pair);
    pair.pass(Duration::from_millis(10));
    assert!(matches!(asked(&pair)[..], [AwaitRoom { is_stalled: true, .. }]));
    pair.deliver(ServerPacket::Room(Credit::ANY));
    assert_eq!(ids(&pair), [2]);
    accept(&mut pair);
    pair.pass(seconds(1));
    assert!(asked(&pair).is_empty());
}

#[test]
fn clean_session_that_waits_is_reported_as_silent_once_it_was_freed_in_vain() {
    let mut connect = client(Version::V3_1_1);
    connect.keep_alive = 0;
    connect.clean_start = true;
    let mut pair = Pair::connected(Version::V3_1_1, Config::default(), connect);
    pair.deliver_message(delivery(1, 1), &message(vec![1]));
    pair.send(saying(1, 1, "heartbeat"));
    hold(&mut pair);
    pair.pass(seconds(3));
    drain(&mut pair);
    pair.send(saying(1, 2, "heartbeat"));
    hold(&mut pair);
    pair.pass(seconds(28));
    assert_eq!(Vec::from_iter(pair.acks().iter().map(|ack| ack.kind)), [AckKind::Silent]);
}

#[test]
fn client_that_needs_several_answers_for_one_delivery_stalls_again_ever_later() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.deliver_message(delivery(1, 1), &message(vec![1]));
    for (packet_id, patience) in [(1, 2), (2, 4), (3, 8)] {
        pair.send(saying(1, packet_id, "result"));
        hold(&mut pair);
        pair.pass(seconds(patience - 1));
        assert!(asked(&pair).is_empty());
        pair.pass(seconds(2));
        assert!(matches!(asked(&pair)[..], [AwaitRoom { is_stalled: true, .. }]));
        assert_eq!(drain(&mut pair), ["result"]);
    }
}

#[test]
fn clean_session_that_lags_is_reported_unless_it_waits_for_us() {
    let reports = |is_clean: bool, waits: bool| {
        let mut connect = client(Version::V3_1_1);
        connect.keep_alive = 0;
        connect.clean_start = is_clean;
        let mut pair = Pair::connected(Version::V3_1_1, Config::default(), connect);
        if waits {
            pair.send(saying(1, 1, "result"));
            hold(&mut pair);
        }
        pair.deliver_message(delivery(1, 1), &message(vec![1]));
        pair.deliver_message(delivery(1, 2), &message(vec![2]));
        pair.pass(seconds(29));
        assert!(pair.acks().is_empty());
        pair.pass(seconds(2));
        pair.send(Packet::PubAck(PubAck::new(id(1))));
        Vec::from_iter(pair.acks().iter().map(|ack| ack.kind))
    };
    assert_eq!(reports(true, false), [AckKind::Silent, AckKind::Behind, AckKind::PubAck]);
    assert_eq!(reports(true, true), [AckKind::PubAck]);
    assert_eq!(reports(false, false), [AckKind::PubAck]);
}

/// Gives all proposed messages back, as a cluster before version 9 does.
fn defer(pair: &mut Pair) {
    let all = published(pair);
    pair.forget();
    let first = all.first().and_then(|first| first.packet_id);
    for publish in all {
        pair.deliver(ServerPacket::Deferred {
            is_first: publish.packet_id == first,
            publish: Box::new(publish),
        });
    }
}

#[test]
fn older_cluster_gets_a_try_of_the_first_message_every_two_seconds_and_nothing_new() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.connection.set_facts(OLDER_CLUSTER);
    (1..=4).for_each(|number| pair.send(saying(1, 1, &number.to_string())));
    defer(&mut pair);
    for _ in 0..3 {
        pair.pass(seconds(1));
        assert!(pair.proposed.is_empty());
        pair.pass(seconds(1));
        assert_eq!(pair.proposed.len(), 1);
        defer(&mut pair);
    }
    pair.pass(seconds(2));
    let mut all = Vec::new();
    while !pair.proposed.is_empty() {
        assert!(asked(&pair).is_empty());
        all.extend(accept(&mut pair));
    }
    assert!(all.iter().all(|publish| publish.marks == Default::default()));
    assert_eq!(
        Vec::from_iter(all.iter().map(|publish| &publish.message.payload[..])),
        [b"1", b"2", b"3", b"4"]
    );
}

#[test]
fn in_an_older_cluster_a_message_whose_resend_finds_room_is_proposed_before_its_pubrel_can_come() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.connection.set_facts(OLDER_CLUSTER);
    pair.send(publish(2, 1, "t"));
    let original = Box::new(published(&pair)[0].clone());
    pair.send(resent(publish(2, 1, "t")));
    pair.forget();
    pair.deliver(ServerPacket::Deferred { publish: original, is_first: true });
    pair.deliver(ServerPacket::PubRec(id(1), ReasonCode::Success));
    assert_eq!(ids(&pair), [1]);
}

/// There, 0x97 for an MQTT 3.x client says that a queue with the rule `refuse` has taken the message above its limit.
#[test]
fn older_cluster_can_slow_a_client_down() {
    let mut pair = Pair::usual(Version::V3_1_1);
    pair.connection.set_facts(OLDER_CLUSTER);
    pair.send(publish(1, 1, "t"));
    pair.forget();
    pair.deliver(ServerPacket::PubAck(id(1), ReasonCode::QuotaExceeded));
    pair.send(publish(1, 2, "t"));
    assert_eq!((pair.received.len(), ids(&pair).len(), pair.disconnect_reason), (1, 0, None));
    pair.pass(seconds(2));
    assert_eq!(ids(&pair), [2]);
}
