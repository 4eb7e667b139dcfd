//! Walks every reason code that the decoder admits in each packet of another broker, and checks what becomes of the message.

use std::time::Duration;

use quartet_link::SessionEvent;
use quartet_link::mqtt::{Bridge, BridgeHistory};
use quartet_packet::{
    ConnAck, Disconnect, Packet, PacketType, PubAck, PubComp, PubRec, ReasonCode, SubAck, UnsubAck,
    UserProperties,
};
use serde_json::json;

use crate::bridge::{bridge, continued, output, resumed};
use crate::{Outcome, id, record};

fn codes(packet: PacketType) -> impl Iterator<Item = ReasonCode> {
    (0..=u8::MAX).filter_map(ReasonCode::from_u8).filter(move |code| code.allowed_in(packet))
}

/// Runs a link whose first message always gets this answer, while new messages keep coming and pass. Returns the dead letter's text.
fn dead_letter_after(qos: u8, answer: &Packet) -> Option<String> {
    let (mut history, mut open, mut now) = (BridgeHistory::default(), vec![1], Duration::ZERO);
    for next in 2..30 {
        open.push(next);
        let mut bridge = continued(json!({ "maximum_qos": qos }), resumed(), &[], history);
        open.iter().for_each(|position| bridge.session_event(SessionEvent::Record(record(*position, "x"))));
        let mut has_closed = false;
        for _ in 0..20 {
            now += Duration::from_secs(3);
            bridge.set_time(now);
            bridge.publish_waiting();
            let output = bridge.take_output();
            if let Some((record, refusal)) = output.dead_letters.first() {
                assert_eq!(record.position(), 1);
                return Some(refusal.answer.clone());
            }
            has_closed = output.packets.into_iter().any(|packet| {
                let reply = match packet {
                    Packet::Publish(publish) if publish.packet_id == Some(id(1)) => answer.clone(),
                    Packet::Publish(publish) => {
                        let packet_id = publish.packet_id.expect("an identifier");
                        open.retain(|position| *position != packet_id.get());
                        if qos == 2 {
                            Packet::PubRec(PubRec::new(packet_id))
                        } else {
                            Packet::PubAck(PubAck::new(packet_id))
                        }
                    }
                    Packet::PubRel(release) => Packet::PubComp(PubComp::new(release.packet_id)),
                    other => panic!("{other:?}"),
                };
                bridge.packet(reply).is_err()
            });
            if has_closed {
                break;
            }
        }
        history = bridge.into_history(has_closed);
    }
    None
}

#[test]
fn only_a_bad_message_or_an_unknown_cause_makes_a_dead_letter_which_quotes_the_broker() -> Outcome {
    let words = Some("as\nit says".try_into()?);
    for (packet, blaming) in [
        (PacketType::PubAck, &[0x80, 0x83, 0x87, 0x90, 0x95, 0x99][..]),
        (PacketType::PubRec, &[0x80, 0x83, 0x87, 0x90, 0x95, 0x99]),
        (PacketType::Disconnect, &[0x80, 0x81, 0x82, 0x83, 0x87, 0x90, 0x95, 0x97, 0x99]),
    ] {
        for code in codes(packet) {
            let reason_string = words.clone();
            let letter = match packet {
                PacketType::PubAck => dead_letter_after(
                    1,
                    &Packet::PubAck(PubAck { reason_string, ..PubAck::with_reason(id(1), code) }),
                ),
                PacketType::PubRec => dead_letter_after(
                    2,
                    &Packet::PubRec(PubRec { reason_string, ..PubRec::with_reason(id(1), code) }),
                ),
                _ => dead_letter_after(
                    1,
                    &Packet::Disconnect(Disconnect { reason_string, ..Disconnect::new(code) }),
                ),
            };
            assert_eq!(letter.is_some(), blaming.contains(&code.value()), "{packet:?} {code:?}: {letter:?}");
            assert!(letter.is_none_or(|text| text.contains(&format!("{code:?} (\"as\\nit says\")"))));
        }
    }
    Ok(())
}

fn with_one_record(more: serde_json::Value, connack: ConnAck) -> Bridge {
    let mut bridge = bridge(more, connack, &[]);
    bridge.session_event(SessionEvent::Record(record(1, "x")));
    bridge
}

#[test]
fn refused_filter_is_reported_and_tried_again_while_messages_go_out() -> Outcome {
    for code in codes(PacketType::SubAck) {
        let mut bridge =
            with_one_record(json!({ "remote_filters": ["r"], "retired_filters": ["old"] }), resumed());
        assert_eq!(output(&mut bridge), "SUBSCRIBE");
        bridge.packet(Packet::SubAck(SubAck::new(id(100), vec![code])))?;
        assert_eq!(bridge.obstacle(Duration::ZERO).is_some(), code.is_error());
        assert_eq!(bridge.shortfall().is_some(), code.value() < 2, "{code:?}");
        if code.is_error() {
            assert_eq!(output(&mut bridge), "PUBLISH", "the old subscription stays");
            bridge.retry_filters(id(101));
            assert_eq!(output(&mut bridge), "SUBSCRIBE");
            bridge.packet(Packet::SubAck(SubAck::new(id(101), vec![ReasonCode::GrantedQos2])))?;
            assert_eq!(bridge.obstacle(Duration::ZERO), None);
        }
        assert_eq!(output(&mut bridge), "UNSUBSCRIBE");
    }
    Ok(())
}

#[test]
fn subscription_that_does_not_end_is_reported() -> Outcome {
    for code in codes(PacketType::UnsubAck) {
        let mut bridge = with_one_record(json!({ "retired_filters": ["old"] }), resumed());
        assert_eq!(output(&mut bridge), "UNSUBSCRIBE");
        bridge.packet(Packet::UnsubAck(UnsubAck::new(id(100), vec![code])))?;
        assert_eq!(
            (bridge.shortfall().is_some(), output(&mut bridge)),
            (code.is_error(), "PUBLISH".to_owned())
        );
    }
    Ok(())
}

#[test]
fn every_pubcomp_ends_its_handshake() -> Outcome {
    for code in codes(PacketType::PubComp) {
        let mut bridge = bridge(json!({}), resumed(), &[]);
        bridge.session_event(SessionEvent::Answer(quartet_broker::ServerPacket::PubRel(
            id(1),
            ReasonCode::Success,
        )));
        bridge.packet(Packet::PubComp(PubComp::with_reason(id(1), code)))?;
        assert_eq!(output(&mut bridge), "PUBREL, Discard 1");
    }
    Ok(())
}

#[test]
fn no_refused_connection_blames_a_message() {
    use quartet_link::mqtt::{Verdict, verdict};
    for code in codes(PacketType::ConnAck).filter(|code| code.is_error()) {
        let found = verdict(PacketType::ConnAck, code, false);
        assert!(matches!(found, Verdict::ThisLink(_) | Verdict::SlowDown | Verdict::Reconnect), "{code:?}");
    }
}

#[test]
fn silence_with_answered_pings_makes_no_dead_letter_and_no_resend_to_a_broker_that_holds() -> Outcome {
    for holds in [false, true] {
        let (mut history, mut resends) = (BridgeHistory::default(), 0);
        let echo = holds.then_some(("when-full".try_into()?, "wait".try_into()?));
        let connack = ConnAck { user_properties: UserProperties::new(echo).unwrap_or_default(), ..resumed() };
        for connection in 1..20 {
            let mut bridge = continued(json!({ "maximum_qos": 1 }), connack.clone(), &[], history);
            for position in [1, connection + 1] {
                bridge.session_event(SessionEvent::Record(record(position, "x")));
            }
            for minute in 0..10 {
                bridge.set_time(Duration::from_mins(u64::from(connection * 10 + minute)));
                assert!(!output(&mut bridge).contains("set aside"));
                bridge.packet(Packet::PubAck(PubAck::new(id(connection + 1))))?;
                bridge.ping();
                bridge.packet(Packet::PingResp(quartet_packet::PingResp))?;
                if bridge.resend_if_overdue().is_err() {
                    resends += 1;
                    break;
                }
            }
            history = bridge.into_history(connection % 2 == 0);
        }
        assert_eq!(resends, if holds { 0 } else { 19 });
    }
    Ok(())
}
