//! Tests of the client's `SessionState`: the reply and the event for each packet of the QoS 1 and QoS 2 handshakes.

use bytes::Bytes;
use quartet_packet::{SubAck, Topic};

use super::*;

fn id(value: u16) -> PacketId {
    PacketId::new(value).expect("not zero")
}

fn message(qos: QoS, payload: &'static str) -> Publish {
    let topic = Topic::try_from("a/b").expect("a topic");
    Publish { qos, ..Publish::new(topic, Bytes::from_static(payload.as_bytes())) }
}

/// Publishes a QoS 2 message.
fn publish(session: &mut SessionState) -> String {
    brief(&[session.publish(message(QoS::ExactlyOnce, "x"))])
}

/// A QoS 2 message from the broker.
fn incoming(packet_id: u16, payload: &'static str) -> Packet {
    Packet::Publish(Publish { packet_id: Some(id(packet_id)), ..message(QoS::ExactlyOnce, payload) })
}

/// Summarizes packets as text with their type, identifier and DUP flag, such as `PUBLISH 1 dup`.
fn brief<'a>(packets: impl IntoIterator<Item = &'a Packet>) -> String {
    let one = |packet: &Packet| match packet {
        Packet::Publish(p) => {
            format!("PUBLISH {}{}", p.packet_id.map_or(0, PacketId::get), if p.dup { " dup" } else { "" })
        }
        Packet::PubRel(p) => format!("PUBREL {}", p.packet_id),
        Packet::PubRec(p) => format!("PUBREC {}", p.packet_id),
        Packet::PubComp(p) => format!("PUBCOMP {}", p.packet_id),
        Packet::PubAck(p) => format!("PUBACK {}", p.packet_id),
        Packet::Subscribe(p) => format!("SUBSCRIBE {}", p.packet_id),
        other => other.packet_type().name().to_owned(),
    };
    packets.into_iter().map(one).collect::<Vec<_>>().join(", ")
}

/// Feeds `packet` to the session. Returns the reply as text, and the reason code if the packet completed an outgoing handshake.
fn received(session: &mut SessionState, packet: Packet) -> (String, Option<ReasonCode>) {
    let Received { reply, event } = session.receive(packet);
    let reason = event.map(|event| match event {
        SessionEvent::Acknowledged(publish, reason) if publish.payload == "x" => reason,
        other => panic!("{other:?}"),
    });
    (brief(&reply), reason)
}

#[test]
fn resumed_qos_2_handshake_resends_publish_before_pubrec_and_pubrel_after() {
    let mut session = SessionState::default();
    assert_eq!(publish(&mut session), "PUBLISH 1");
    assert_eq!(brief(&session.resume(true)), "PUBLISH 1 dup");
    let pubrec = || Packet::PubRec(PubRec::new(id(1)));
    assert_eq!(received(&mut session, pubrec()), ("PUBREL 1".to_owned(), None));
    assert_eq!(brief(&session.resume(true)), "PUBREL 1", "after PUBREC the message is never sent again");
    let pubcomp = || Packet::PubComp(PubComp::new(id(1)));
    assert_eq!(received(&mut session, pubcomp()), (String::new(), Some(ReasonCode::Success)));
    assert_eq!(session.in_flight(), 0);
    assert_eq!(brief(&session.resume(true)), "");
    assert_eq!(received(&mut session, pubcomp()), (String::new(), None), "acknowledged once");
}

#[test]
fn a_published_qos_1_message_is_acknowledged_once() {
    let mut session = SessionState::default();
    session.publish(message(QoS::AtLeastOnce, "x"));
    let puback = || Packet::PubAck(PubAck::new(id(1)));
    assert_eq!(received(&mut session, puback()), (String::new(), Some(ReasonCode::Success)));
    assert_eq!(session.receive(puback()).event, Some(SessionEvent::Unexpected("PUBACK")));
}

#[test]
fn resumed_packets_keep_their_order() {
    let mut session = SessionState::default();
    for qos in [QoS::ExactlyOnce, QoS::AtLeastOnce, QoS::ExactlyOnce, QoS::ExactlyOnce] {
        session.publish(message(qos, "x"));
    }
    session.receive(Packet::PubRec(PubRec::new(id(3))));
    session.receive(Packet::PubRec(PubRec::new(id(1))));
    assert_eq!(brief(&session.resume(true)), "PUBREL 3, PUBREL 1, PUBLISH 2 dup, PUBLISH 4 dup");
    // The broker has lost the session: unacknowledged messages are new to it, those with PUBREC are done.
    assert_eq!(brief(&session.resume(false)), "PUBLISH 2, PUBLISH 4");
}

#[test]
fn pubcomp_before_pubrec_leaves_the_message_in_flight() {
    let mut session = SessionState::default();
    publish(&mut session);
    assert_eq!(received(&mut session, Packet::PubComp(PubComp::new(id(1)))), (String::new(), None));
    assert_eq!(session.in_flight(), 1);
}

#[test]
fn pubrec_with_an_error_code_ends_the_handshake_without_pubrel() {
    let mut session = SessionState::default();
    publish(&mut session);
    let refusal = Packet::PubRec(PubRec::with_reason(id(1), ReasonCode::QuotaExceeded));
    assert_eq!(received(&mut session, refusal), (String::new(), Some(ReasonCode::QuotaExceeded)));
    assert_eq!(session.in_flight(), 0);
}

#[test]
fn repeated_qos_2_publish_is_delivered_once_until_pubrel_frees_its_id() {
    let mut session = SessionState::default();
    let first = session.receive(incoming(9, "x"));
    assert!(matches!(first.event, Some(SessionEvent::Message(_))));
    assert_eq!(brief(&first.reply), "PUBREC 9");
    // The connection is lost, and the broker sends the message again on the next one.
    session.resume(true);
    assert_eq!(received(&mut session, incoming(9, "x")), ("PUBREC 9".to_owned(), None));
    assert_eq!(session.unreleased(), 1);
    let pubrel = || Packet::PubRel(PubRel::new(id(9)));
    assert_eq!(received(&mut session, pubrel()).0, "PUBCOMP 9");
    assert_eq!(session.unreleased(), 0);
    assert_eq!(received(&mut session, pubrel()).0, "PUBCOMP 9", "a repeated PUBREL is answered again");
    let next = session.receive(incoming(9, "x")).event;
    assert!(
        matches!(next, Some(SessionEvent::Message(_))),
        "the identifier was free: this is another message"
    );
}

#[test]
fn different_payload_under_an_open_packet_id_is_reported_as_id_reuse() {
    let mut session = SessionState::default();
    session.receive(incoming(9, "x"));
    for _ in 0..2 {
        let reused = session.receive(incoming(9, "y")).event;
        assert_eq!(reused, Some(SessionEvent::IdentifierReused(id(9))));
    }
}

#[test]
fn packet_ids_are_freed_when_the_broker_has_no_session() {
    let mut session = SessionState::default();
    session.receive(incoming(9, "x"));
    session.resume(false);
    assert!(matches!(session.receive(incoming(9, "x")).event, Some(SessionEvent::Message(_))));
    for _ in 0..3 {
        publish(&mut session);
    }
    session.receive(Packet::PubRec(PubRec::new(id(2))));
    let discarded: Vec<_> = session.discard().filter_map(|publish| publish.packet_id).collect();
    assert_eq!(discarded, [id(2), id(1), id(3)]);
    assert_eq!((session.in_flight(), session.unreleased()), (0, 0));
}

#[test]
fn new_packet_id_is_the_lowest_or_the_next_free_one_as_configured() {
    let mut lowest = SessionState::new(IdentifierOrder::Lowest);
    let mut next = SessionState::new(IdentifierOrder::Next);
    for session in [&mut lowest, &mut next] {
        publish(session);
        publish(session);
        session.receive(Packet::PubRec(PubRec::new(id(1))));
        session.receive(Packet::PubComp(PubComp::new(id(1))));
    }
    assert_eq!(publish(&mut lowest), "PUBLISH 1");
    assert_eq!(publish(&mut next), "PUBLISH 3");
    next.last_id = PacketId::MAX;
    assert_eq!(publish(&mut next), "PUBLISH 1");
    assert_eq!(publish(&mut next), "PUBLISH 4", "2 and 3 are in use");
}

#[test]
fn suback_is_accepted_only_for_the_latest_subscribe() {
    let mut session = SessionState::default();
    let filters = [TopicFilter::try_from("a/#").expect("a filter")];
    assert_eq!(brief(&[session.subscribe(&filters, QoS::ExactlyOnce)]), "SUBSCRIBE 1");
    session.subscribe(&filters, QoS::ExactlyOnce);
    let granted = vec![ReasonCode::GrantedQos2];
    let suback = |packet_id| Packet::SubAck(SubAck::new(id(packet_id), granted.clone()));
    assert_eq!(session.receive(suback(1)).event, Some(SessionEvent::Unexpected("SUBACK")));
    assert_eq!(session.receive(suback(2)).event, Some(SessionEvent::Subscribed(granted.clone())));
}

#[test]
fn random_packet_ids_are_free_and_come_from_the_whole_range() {
    let mut session = SessionState::new(IdentifierOrder::Random(1));
    (0..1000).for_each(|_| drop(publish(&mut session)));
    let mut ids = Vec::from_iter(session.unacknowledged.iter().filter_map(|publish| publish.packet_id));
    assert!(!ids.is_sorted());
    ids.sort();
    ids.dedup();
    assert!(ids.len() == 1000 && ids[0] < id(1000) && ids[999] > id(64_000), "{ids:?}");
}
