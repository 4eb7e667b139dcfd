//! What a bridge does where another broker grants less than the link's definition asks for.

use std::time::Duration;

use quartet_broker::{LogIndex, Message, MessageHandle};
use quartet_link::mqtt::{Bridge, BridgeHistory, Meeting, NewSession};
use quartet_link::{LinkPlan, Record, SessionEvent, TargetPlan};
use quartet_packet::{ConnAck, Packet, PubAck, QoS, ReasonCode, SubAck};
use serde_json::{Value, json};

use crate::bridge::{ample_account, bridge, continued, output, resumed};
use crate::{Outcome, id, plan, record};

fn added_in(cluster_version: u16, more: Value, connack: ConnAck) -> Outcome<Bridge> {
    let mut link = plan("mqtt://a", more)?;
    link.added_as("test", LogIndex(1), cluster_version);
    let LinkPlan { target: TargetPlan::Mqtt(plan), shape, .. } = link else { panic!("MQTT") };
    let history = BridgeHistory::default();
    Ok(Bridge::new(plan, shape, connack, Vec::new(), id(100), Default::default(), history, &ample_account()))
}

fn changed(position: u16, change: impl FnOnce(&mut Message)) -> SessionEvent {
    let plain = record(position, "x");
    let mut message = Message::clone(&plain.message);
    change(&mut message);
    SessionEvent::Record(Record { message: message.into(), ..plain })
}

#[test]
fn message_that_would_lose_its_guarantee_waits_unless_that_is_accepted_or_the_link_is_old() -> Outcome {
    for connack in [
        ConnAck { maximum_qos: QoS::AtLeastOnce, ..resumed() },
        ConnAck { session_expiry: Some(0), ..resumed() },
    ] {
        for (version, more, sent, waits, is_short) in [
            (9, json!({}), "PUBLISH", true, false),
            (9, json!({ "maximum_qos": 1 }), "PUBLISH, PUBLISH, PUBLISH", false, false),
            (8, json!({}), "PUBLISH, PUBLISH, PUBLISH", false, true),
        ] {
            let mut bridge = added_in(version, more, connack.clone())?;
            for (position, qos) in [(1, QoS::AtLeastOnce), (2, QoS::ExactlyOnce), (3, QoS::AtLeastOnce)] {
                bridge.session_event(changed(position, |message| message.qos = qos));
            }
            assert_eq!(output(&mut bridge), sent);
            let [obstacle, shortfall] = [bridge.obstacle(Duration::ZERO), bridge.shortfall()];
            assert_eq!((obstacle.is_some(), shortfall.is_some()), (waits, is_short));
            assert!(obstacle.or(shortfall).is_none_or(|text| text.contains("--maximum-qos 1")));
        }
    }
    Ok(())
}

#[test]
fn messages_behind_one_that_waits_count_as_unwritten_for_the_next_runner() {
    let (connack, mut reserved) = (ConnAck { maximum_qos: QoS::AtLeastOnce, ..resumed() }, 0);
    for (is_second, more, expected) in [
        (false, json!({}), vec![(b'1', false)]),
        (true, json!({ "maximum_qos": 1 }), vec![(b'2', false), (b'3', false)]),
    ] {
        let mut history = BridgeHistory::default();
        history.inherit(if is_second { 3 } else { 0 }, Some(reserved));
        let mut bridge = continued(more, connack.clone(), &[], history);
        for (position, qos) in [(1, QoS::AtMostOnce), (2, QoS::ExactlyOnce), (3, QoS::AtMostOnce)] {
            let mut record = record(position, &position.to_string());
            record.message = Message { qos, ..Message::clone(&record.message) }.into();
            record.delivery.dup = is_second;
            bridge.session_event(SessionEvent::Record(record));
        }
        bridge.publish_waiting();
        while let Some(until) = bridge.wanted_reservation() {
            reserved = until;
            bridge.note_reservation(until);
            bridge.publish_waiting();
        }
        let sent = bridge.take_output().packets.into_iter().map(|packet| match packet {
            Packet::Publish(publish) => (publish.payload[0], publish.dup),
            other => panic!("{other:?}"),
        });
        assert_eq!(Vec::from_iter(sent), expected);
    }
}

#[test]
fn puback_for_qos_2_shows_that_the_broker_lacks_it() -> Outcome {
    let mut first = bridge(json!({}), resumed(), &[]);
    first.session_event(SessionEvent::Record(record(1, "x")));
    assert_eq!(output(&mut first), "PUBLISH");
    first.packet(Packet::PubAck(PubAck::new(id(1))))?;
    assert_eq!(output(&mut first), "Discard 1");
    let mut second = continued(json!({}), resumed(), &[], first.into_history(false));
    second.session_event(SessionEvent::Record(record(2, "x")));
    assert_eq!(output(&mut second), "");
    assert!(second.obstacle(Duration::ZERO).is_some());
    Ok(())
}

#[test]
fn lost_retain_flag_is_reported_unless_that_is_accepted() -> Outcome {
    for no_retain in [false, true] {
        let mut bridge =
            bridge(json!({ "no_retain": no_retain }), ConnAck { retain_available: false, ..resumed() }, &[]);
        bridge.session_event(changed(1, |message| message.retain = true));
        assert_eq!(output(&mut bridge), "PUBLISH");
        assert_eq!(bridge.shortfall().is_some(), !no_retain);
        assert!(bridge.describe_terms().contains("without RETAIN"));
    }
    Ok(())
}

#[test]
fn subscribe_has_only_what_the_broker_can_take() -> Outcome {
    let filters = ["r/#".to_owned(), "a".repeat(30), "b".repeat(30), "c".repeat(60)];
    let connack = ConnAck {
        wildcard_subscription_available: false,
        maximum_packet_size: 50.try_into().ok(),
        ..resumed()
    };
    let mut bridge = bridge(json!({ "remote_filters": filters }), connack, &[]);
    for _ in 0..2 {
        assert!(
            matches!(&bridge.take_output().packets[..], [Packet::Subscribe(packet)] if packet.filters.len() == 1)
        );
        bridge.packet(Packet::SubAck(SubAck::new(id(100), vec![ReasonCode::GrantedQos2])))?;
    }
    assert!(
        bridge.is_subscribed()
            && bridge.obstacle(Duration::ZERO).is_some_and(|why| why.contains("no wildcards"))
    );
    Ok(())
}

#[test]
fn retained_messages_wait_while_new_topics_come_from_the_other_broker() -> Outcome {
    let mut bridge = bridge(json!({}), resumed(), &[]);
    bridge.hold_retained();
    bridge.session_event(changed(1, |_| {}));
    bridge.session_event(changed(2, |message| message.retain = true));
    assert_eq!(output(&mut bridge), "PUBLISH");
    bridge.release_retained(|_| {});
    assert_eq!(output(&mut bridge), "PUBLISH");

    let (mut meeting, topic) = (Meeting::new(&NewSession::default(), true, Duration::ZERO), "a".try_into()?);
    meeting.note_subscribed(Duration::from_millis(200));
    assert!(meeting.note_topic(&topic, Duration::from_millis(500)));
    assert!(!meeting.note_topic(&topic, Duration::from_millis(900)), "a live message");
    assert_eq!(meeting.ends_at(), Duration::from_millis(1700));
    Ok(())
}

#[test]
fn after_a_lost_session_only_a_value_that_still_waits_wins() {
    for (is_first, has_backlog, waiting, winners) in [
        (true, false, None, [true, true]),
        (false, false, None, [false, false]),
        (false, true, None, [true, true]),
        (false, true, Some(5), [false, true]),
    ] {
        let mut meeting =
            Meeting::new(&NewSession { is_first, resends: true, lookup: None }, has_backlog, Duration::ZERO);
        if let Some(number) = waiting {
            let mut oldest = record(1, "x");
            oldest.delivery.handle = MessageHandle(number);
            meeting.note_waiting(&oldest);
        }
        assert_eq!([4, 5].map(|number| meeting.is_winner(MessageHandle(number))), winners);
    }
}
