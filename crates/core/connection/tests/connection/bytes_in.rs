//! Tests that the result does not depend on how the input is split into reads, and that no input makes a connection panic.

use std::num::NonZeroU16;

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;
use quartet_broker::{Ack, CloseReason, ConnectionCommand, Message, Principal, ServerPacket};
use quartet_connection::{AuthenticationResult, Config, DisconnectReason, Input, StopReason};
use quartet_packet::{
    Auth, Disconnect, Packet, PingReq, PubAck, PubComp, PubRec, PubRel, Publish, QoS, ReasonCode, Subscribe,
    SubscriptionOptions, SubscriptionRequest, TopicFilter, UserProperties, Utf8String, Version, encode,
};

use crate::pair::{Pair, clean_client, client, connack, delivery, id, message, publish, text, topic};

/// Everything that a connection output for a client's bytes. Acknowledgements are flattened into one list, because their batching depends
/// on how the input was split.
#[derive(Debug, PartialEq)]
struct Outcome {
    commands: Vec<ConnectionCommand>,
    acks: Vec<Ack>,
    routed: Vec<Message>,
    written: Vec<u8>,
    disconnect_reason: Option<DisconnectReason>,
}

fn script(version: Version) -> BytesMut {
    let mut aliased = Publish::new(topic("t"), Bytes::from_static(b"x"));
    if version.is_v5() {
        aliased.topic_alias = NonZeroU16::new(1);
    }
    let mut by_alias = aliased.clone();
    by_alias.qos = QoS::AtLeastOnce;
    by_alias.packet_id = Some(id(3));
    if version.is_v5() {
        by_alias.topic = None;
    }
    let request = |filter: &str| SubscriptionRequest {
        filter: TopicFilter::from_utf8(text(filter)),
        options: SubscriptionOptions::new(QoS::AtLeastOnce),
    };
    let subscribe = Subscribe {
        packet_id: id(8),
        subscription_identifier: version.is_v5().then_some(300),
        filters: vec![request("a/#"), request("#/bad"), request("$share/g/a")],
        beyond: Default::default(),
        user_properties: UserProperties::default(),
    };
    let packets = [
        Packet::Connect(clean_client(version).into()),
        Packet::Subscribe(subscribe),
        Packet::Publish(aliased),
        publish(2, 2, "a/b"),
        Packet::Publish(by_alias),
        Packet::PingReq(PingReq),
        Packet::PubRel(PubRel::new(id(2))),
        Packet::PubAck(PubAck::new(id(20))),
        Packet::PubRec(PubRec::new(id(21))),
        Packet::PubComp(PubComp::new(id(22))),
        Packet::Disconnect(Disconnect::new(ReasonCode::Success)),
    ];
    let mut bytes = BytesMut::new();
    for packet in packets {
        encode(&packet, version, &mut bytes).expect("encodes");
    }
    bytes
}

/// Feeds `pieces` to a new connection one by one. CONNACK is delivered `late` pieces after the CONNECT was proposed.
fn play(version: Version, pieces: &[&[u8]], late: usize) -> Outcome {
    let mut pair = Pair::new(version, Config::default());
    let mut wait = None;
    for piece in pieces {
        pair.bytes(piece);
        if wait.is_none() && matches!(pair.proposed.as_slice(), [ConnectionCommand::Connect(_)]) {
            wait = Some(late);
        }
        wait = match wait {
            Some(0) if !pair.connection.is_connected() => {
                pair.deliver(connack(300));
                Some(0)
            }
            Some(more) => Some(more.saturating_sub(1)),
            None => None,
        };
    }
    if !pair.connection.is_connected() {
        pair.deliver(connack(300));
    }
    let mut acks = pair.acks();
    // Whether the client is behind depends on when its bytes arrive.
    acks.retain(|ack| ack.kind != quartet_broker::AckKind::Behind);
    let commands = pair
        .proposed
        .into_iter()
        .filter(|command| !matches!(command, ConnectionCommand::Acknowledge(_)))
        .collect();
    Outcome {
        commands,
        acks,
        routed: pair.routed,
        written: pair.written.concat(),
        disconnect_reason: pair.disconnect_reason,
    }
}

/// Split at every offset, byte by byte, and with CONNACK early and late: the result is the same.
#[test]
fn outputs_do_not_depend_on_how_the_input_is_split() {
    for version in [Version::V3_1_1, Version::V5] {
        let bytes = script(version);
        let whole = play(version, &[&bytes], 0);
        assert_eq!(whole.disconnect_reason, Some(DisconnectReason::Disconnected(ReasonCode::Success)));
        assert_eq!((whole.commands.len(), whole.acks.len(), whole.routed.len()), (6, 4, 0));
        for offset in 0..=bytes.len() {
            let (front, back) = bytes.split_at(offset);
            for late in 0..=1 {
                assert_eq!(
                    play(version, &[front, back], late),
                    whole,
                    "split at {offset}, connack {late} late"
                );
            }
        }
        let single: Vec<&[u8]> = bytes.chunks(1).collect();
        for late in [0, 1, 40, 1000] {
            assert_eq!(play(version, &single, late), whole);
        }
    }
}

/// A randomly generated input for the connection under test.
#[derive(Debug, Clone)]
enum Event {
    Bytes(Vec<u8>),
    /// A well-formed packet, selected by this number, so that random sequences get past CONNECT.
    Sensible(u8),
    ConnAck,
    PubAck,
    /// A response of the authentication mechanism: this number selects continue, success or failure.
    Answer(u8),
    Message(u8, u16, usize),
    Closed,
    Stop,
    PeerClosed,
    Pass(u64),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => proptest::collection::vec(any::<u8>(), 0..200).prop_map(Event::Bytes),
        8 => any::<u8>().prop_map(Event::Sensible),
        4 => Just(Event::ConnAck),
        2 => Just(Event::PubAck),
        4 => (0..5_u8).prop_map(Event::Answer),
        2 => (0..=2_u8, 1..50_u16, 0..3000_usize).prop_map(|(qos, id, size)| Event::Message(qos, id, size)),
        1 => Just(Event::Closed),
        1 => Just(Event::Stop),
        1 => Just(Event::PeerClosed),
        2 => (0..20_000_u64).prop_map(Event::Pass),
    ]
}

fn perform(pair: &mut Pair, event: Event) {
    match event {
        Event::Bytes(bytes) => pair.bytes(&bytes),
        Event::Sensible(choice) => {
            let version = pair.version;
            let packet = match choice % 12 {
                0 | 1 => Packet::Connect(client(version).into()),
                8 | 9 if version.is_v5() => {
                    let mut connect = client(version);
                    connect.authentication_method = Some(text("M"));
                    Packet::Connect(connect.into())
                }
                10 | 11 if version.is_v5() => {
                    let again = choice % 12 == 11;
                    let reason =
                        if again { ReasonCode::ReAuthenticate } else { ReasonCode::ContinueAuthentication };
                    let authentication_method = Some(text("M"));
                    Packet::Auth(Box::new(Auth { reason, authentication_method, ..Auth::default() }))
                }
                2 => publish(0, 0, "t"),
                3 => publish(1, u16::from(choice) + 1, "t"),
                4 => publish(2, u16::from(choice) + 1, "$queue/t"),
                5 => Packet::PubRel(PubRel::new(id(u16::from(choice) + 1))),
                6 => Packet::PubRec(PubRec::new(id(u16::from(choice) + 1))),
                _ => Packet::PingReq(PingReq),
            };
            pair.send(packet);
        }
        Event::ConnAck => {
            let awaits = !pair.proposed.is_empty() && !pair.connection.is_connected();
            if awaits {
                pair.deliver(connack(300));
            }
        }
        Event::Answer(choice) => pair.input(Input::AuthenticationResult(match choice {
            0 | 1 => AuthenticationResult::Continue { data: None },
            2 | 3 => AuthenticationResult::Success { identity: Principal(text("alice")).into(), data: None },
            _ => AuthenticationResult::Failure(ReasonCode::NotAuthorized),
        })),
        Event::PubAck => {
            let answered = pair.received.iter().filter(|packet| matches!(packet, Packet::PubAck(_))).count();
            let mut asked = pair.proposed.iter().filter_map(|command| match command {
                ConnectionCommand::Publish(publish) if publish.message.qos == QoS::AtLeastOnce => {
                    publish.packet_id
                }
                _ => None,
            });
            let next = asked.nth(answered);
            if let Some(packet_id) = next {
                pair.deliver(ServerPacket::PubAck(packet_id, ReasonCode::Success));
            }
        }
        Event::Message(qos, packet_id, size)
            if pair.connection.is_connected() || pair.disconnect_reason.is_some() =>
        {
            pair.deliver_message(
                delivery(qos, if qos == 0 { 0 } else { packet_id }),
                &message(vec![0; size]),
            );
        }
        Event::Message(..) => {}
        Event::Closed => pair.input(Input::Closed(CloseReason::SessionTakenOver)),
        Event::Stop => pair.input(Input::Stop(StopReason::ServerStopping)),
        Event::PeerClosed => pair.input(Input::PeerClosed),
        Event::Pass(milliseconds) => pair.pass(std::time::Duration::from_millis(milliseconds)),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

    /// For any sequence of bytes and events, a connection does not panic, closes at most once (`Pair` checks that), and proposes at most
    /// one Connect, never before authentication succeeds. When it is over, it has proposed one Disconnect exactly if it owned a session
    /// that the broker did not take away.
    #[test]
    fn random_events_yield_at_most_one_connect_and_a_matching_disconnect(v5: bool, events in proptest::collection::vec(event(), 0..40)) {
        let version = if v5 { Version::V5 } else { Version::V3_1_1 };
        let config = Config { authentication_methods: vec![text("M")], ..Config::default() };
        let mut pair = Pair::new(version, config);
        let mut is_allowed = false;
        let mut owned = false;
        for event in events {
            let gives = matches!(event, Event::ConnAck) && pair.proposed.len() == 1 && !pair.connection.is_over();
            is_allowed |= matches!(event, Event::Answer(2 | 3)) && !pair.steps.is_empty();
            perform(&mut pair, event);
            owned |= gives;
            if let Some(ConnectionCommand::Connect(connect)) = pair.proposed.first() {
                let is_anonymous = connect.principal == Principal(Utf8String::default());
                prop_assert_eq!(is_anonymous, pair.steps.is_empty());
                prop_assert!(is_anonymous || is_allowed);
            }
        }
        let connects = pair.proposed.iter().filter(|command| matches!(command, ConnectionCommand::Connect(_))).count();
        prop_assert!(connects <= 1);
        let disconnects = pair.disconnects().len();
        let taken = matches!(pair.disconnect_reason, Some(DisconnectReason::Closed(_)));
        if pair.connection.is_over() && owned && !taken {
            prop_assert_eq!(disconnects, 1);
            prop_assert!(matches!(pair.proposed.last(), Some(ConnectionCommand::Disconnect(_))));
        } else {
            prop_assert_eq!(disconnects, 0);
        }
    }
}
