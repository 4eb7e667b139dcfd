//! Tests of `Bridge`, the state machine for a link's MQTT handshakes with another broker.

use std::sync::Arc;

use quartet_broker::{PublishVerdict, ServerPacket};
use quartet_link::error::BridgeError;
use quartet_link::mqtt::{Bridge, BridgeCommand, BridgeHistory, HeldAccount, Incoming};
use quartet_link::{LinkPlan, SessionEvent, TargetPlan};
use quartet_packet::{ConnAck, Packet, PubAck, PubComp, PubRec, Publish, QoS, ReasonCode, SubAck};
use serde_json::{Value, json};

use crate::{id, plan, record};

pub(crate) fn bridge(more: Value, connack: ConnAck, held: &[u16]) -> Bridge {
    continued(more, connack, held, BridgeHistory::default())
}

pub(crate) fn continued(more: Value, connack: ConnAck, held: &[u16], history: BridgeHistory) -> Bridge {
    charged(more, connack, held, history, &ample_account())
}

pub(crate) fn ample_account() -> Arc<HeldAccount> {
    Arc::new(HeldAccount::new(64 << 20))
}

pub(crate) fn charged(
    more: Value,
    connack: ConnAck,
    held: &[u16],
    history: BridgeHistory,
    account: &Arc<HeldAccount>,
) -> Bridge {
    let LinkPlan { target: TargetPlan::Mqtt(plan), shape, .. } = plan("mqtt://a", more).expect("a link")
    else {
        panic!("MQTT")
    };
    Bridge::new(
        plan,
        shape,
        connack,
        held.iter().copied().map(id).collect(),
        id(100),
        Default::default(),
        history,
        account,
    )
}

pub(crate) fn resumed() -> ConnAck {
    ConnAck { session_present: true, ..ConnAck::new(ReasonCode::Success) }
}

/// Describes the bridge's packets, commands and dead letters since the last call, as comma-separated text.
pub(crate) fn output(bridge: &mut Bridge) -> String {
    bridge.publish_waiting();
    let output = bridge.take_output();
    output.dead_letters.iter().for_each(|(record, _)| bridge.dead_letter(record));
    let dead_letters =
        output.dead_letters.iter().map(|(record, _)| format!("set aside {}", record.position()));
    let packets = output.packets.iter().map(|packet| packet.packet_type().name().to_uppercase());
    let commands = output.commands.iter().flat_map(|command| match command {
        BridgeCommand::Acknowledge(acks) => {
            acks.iter().map(|ack| format!("{:?} {}", ack.kind, ack.packet_id)).collect()
        }
        BridgeCommand::Publish(Incoming { message, verdict: PublishVerdict::Admit, .. }) => {
            vec![format!("publish {}", message.topic)]
        }
        BridgeCommand::Publish(_) => vec!["drop".to_owned()],
        BridgeCommand::AwaitRoom { .. } => vec!["await room".to_owned()],
    });
    packets.chain(commands).chain(dead_letters).collect::<Vec<_>>().join(", ")
}

#[test]
fn pubrel_waits_for_the_commit_and_receive_maximum_is_respected() -> Result<(), BridgeError> {
    let mut bridge = bridge(json!({}), ConnAck { receive_maximum: 1.try_into().ok(), ..resumed() }, &[]);
    (1..=2).for_each(|position| bridge.session_event(SessionEvent::Record(record(position, ""))));
    assert_eq!(output(&mut bridge), "PUBLISH");
    (0..2).try_for_each(|_| bridge.packet(Packet::PubRec(PubRec::new(id(1)))))?;
    assert_eq!(output(&mut bridge), "PubRec 1");
    bridge.session_event(SessionEvent::Answer(ServerPacket::PubRel(id(1), ReasonCode::Success)));
    assert_eq!(output(&mut bridge), "PUBREL");
    bridge.packet(Packet::PubComp(PubComp::new(id(1))))?;
    assert_eq!(output(&mut bridge), "PUBLISH, Discard 1");
    Ok(())
}

#[test]
fn packet_ids_that_the_other_broker_has_forgotten_are_released_for_new_messages() -> Result<(), BridgeError> {
    let inbound = json!({ "remote_filters": ["r/#"], "remote_prefix": "r/" });
    let mut forgotten = bridge(inbound.clone(), ConnAck::new(ReasonCode::Success), &[1, 2]);
    assert_eq!(output(&mut forgotten), "SUBSCRIBE, PubRel 1, PubRel 2");
    forgotten.session_event(SessionEvent::Answer(ServerPacket::PubComp(id(2), ReasonCode::Success)));
    assert_eq!(output(&mut forgotten), "");
    let mut bridge = bridge(inbound, resumed(), &[1, 2]);
    for (topic, number, dup) in
        [("r/old", 1, true), ("r/new", 2, false), ("r/$SYS/forged", 3, false), ("unasked", 4, false)]
    {
        let plain = Publish::new(topic.try_into().expect("a topic"), "".into());
        bridge.packet(Packet::Publish(Publish {
            qos: QoS::ExactlyOnce,
            packet_id: Some(id(number)),
            dup,
            ..plain
        }))?;
    }
    assert_eq!(
        output(&mut bridge),
        "SUBSCRIBE, publish old, publish new, drop, drop",
        "the session knows a resend, with or without DUP"
    );
    Ok(())
}

#[test]
fn resent_message_that_is_now_too_large_is_dead_lettered_and_frees_its_packet_id() {
    let mut bridge = bridge(json!({}), ConnAck { maximum_packet_size: 5.try_into().ok(), ..resumed() }, &[]);
    let mut repeated = record(1, "too large");
    repeated.delivery.dup = true;
    bridge.session_event(SessionEvent::Record(repeated));
    bridge.session_event(SessionEvent::Record(record(2, "too large")));
    assert_eq!(output(&mut bridge), "set aside 1, set aside 2");
    assert_eq!(output(&mut bridge), "LeftOut 1, Discard 2");
}

#[test]
fn rejected_message_is_dead_lettered_if_it_fails_again_after_a_later_success() -> Result<(), BridgeError> {
    let mut bridge = bridge(json!({ "maximum_qos": 1 }), resumed(), &[]);
    let reject = |bridge: &mut Bridge| {
        bridge.packet(Packet::PubAck(PubAck::with_reason(id(1), ReasonCode::UnspecifiedError)))
    };
    bridge.session_event(SessionEvent::Record(record(1, "")));
    assert_eq!(output(&mut bridge), "PUBLISH");
    reject(&mut bridge)?;
    assert!(
        bridge.is_in_doubt()
            && bridge
                .no_later_message()
                .is_some_and(|why| why.to_string().contains("UnspecifiedError (position 1)"))
    );
    bridge.session_event(SessionEvent::Record(record(2, "")));
    assert_eq!(output(&mut bridge), "PUBLISH");
    bridge.packet(Packet::PubAck(PubAck::new(id(2))))?;
    assert_eq!(output(&mut bridge), "PUBLISH, Discard 2");
    reject(&mut bridge)?;
    assert_eq!([output(&mut bridge), output(&mut bridge)], ["set aside 1", "Discard 1"]);
    Ok(())
}

/// Sends five messages to a simulated broker that closes the connection at each bad one. Returns the positions that were delivered, and
/// those that became dead letters.
fn with_closing_broker(connections: usize, is_bad: impl Fn(u16) -> bool) -> (Vec<u16>, Vec<u16>) {
    let (mut history, mut arrived, mut dead_letters) = (BridgeHistory::default(), Vec::new(), Vec::new());
    for _ in 0..connections {
        let mut bridge = continued(json!({ "maximum_qos": 1 }), resumed(), &[], history);
        let open = (1..=5).filter(|position| !arrived.contains(position) && !dead_letters.contains(position));
        open.for_each(|position| bridge.session_event(SessionEvent::Record(record(position, ""))));
        'connection: for _ in 0..10 {
            bridge.publish_waiting();
            let output = bridge.take_output();
            dead_letters
                .extend(output.dead_letters.iter().map(|(record, _)| record.delivery.packet_id.get()));
            for packet in output.packets {
                let Packet::Publish(Publish { packet_id: Some(packet_id), .. }) = packet else {
                    panic!("{packet:?}")
                };
                if is_bad(packet_id.get()) {
                    break 'connection;
                }
                arrived.push(packet_id.get());
                bridge.packet(Packet::PubAck(PubAck::new(packet_id))).expect("an answer");
            }
        }
        history = bridge.into_history(true);
    }
    (arrived, dead_letters)
}

#[test]
fn message_that_makes_the_broker_disconnect_is_dead_lettered_unless_all_do() {
    assert_eq!(with_closing_broker(6, |position| position == 2), (vec![1, 3, 4, 5], vec![2]));
    assert_eq!(with_closing_broker(100, |_| true), (vec![], vec![]));
}

#[test]
fn bridge_publishes_its_state_and_subscribes_to_eight_filters_per_packet() -> Result<(), BridgeError> {
    let filters: Vec<_> = (0..9).map(|number| format!("r/{number}")).collect();
    let mut bridge = bridge(json!({ "remote_filters": filters, "state_topic": "up" }), resumed(), &[]);
    assert_eq!(output(&mut bridge), "PUBLISH, SUBSCRIBE");
    for (count, next) in [(8, "SUBSCRIBE"), (1, "")] {
        assert!(bridge.awaited().is_some() && !bridge.is_subscribed());
        bridge.packet(Packet::SubAck(SubAck::new(id(100), vec![ReasonCode::Success; count])))?;
        assert_eq!(output(&mut bridge), next);
    }
    assert!(bridge.is_subscribed());
    Ok(())
}

#[test]
fn good_message_gets_past_any_number_of_refused_ones_after_an_outage_too() -> Result<(), BridgeError> {
    for (bad, outage, window) in [(1, 0, 1), (3000, 0, 20), (3000, 0, 1024), (300, 5000, 20)] {
        let connack =
            ConnAck { maximum_qos: QoS::AtLeastOnce, receive_maximum: window.try_into().ok(), ..resumed() };
        let (mut bridge, mut tries, mut set_aside) =
            (bridge(json!({ "maximum_qos": 1 }), connack, &[]), 0, Vec::new());
        (1..=bad + 1).for_each(|position| bridge.session_event(SessionEvent::Record(record(position, ""))));
        for step in 0.. {
            assert!(step < 100_000 && tries <= outage + 3 * bad, "{tries} tries for {bad}");
            bridge.publish_waiting();
            let output = bridge.take_output();
            output.dead_letters.iter().for_each(|(record, _)| bridge.dead_letter(record));
            set_aside.extend(output.dead_letters.iter().map(|(record, _)| record.position()));
            if set_aside.len() >= bad.into() {
                break;
            }
            if bridge.is_in_doubt() && bridge.no_later_message().is_some() {
                bridge.try_again();
            }
            for packet in output.packets {
                let Packet::Publish(Publish { packet_id: Some(id), .. }) = packet else { continue };
                tries += 1;
                let reason = if id.get() > bad && tries > outage {
                    ReasonCode::Success
                } else {
                    ReasonCode::NotAuthorized
                };
                bridge.packet(Packet::PubAck(PubAck::with_reason(id, reason)))?;
            }
        }
        assert!(set_aside.into_iter().eq(1..=bad.into()));
    }
    Ok(())
}
