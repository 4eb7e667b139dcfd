//! Tests of a `Bridge` while the other broker, or this cluster, has no room for a message.

use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{
    ConnectionId, Credit, LineTurn, LogIndex, Message, ServerPacket, SessionSlot, Timestamp,
};
use quartet_link::error::BridgeError;
use quartet_link::mqtt::{Bridge, BridgeCommand, BridgeHistory, HeldAccount, Incoming};
use quartet_link::{LinkPlan, Record, SessionEvent, TargetPlan};
use quartet_packet::{Disconnect, Packet, PingResp, PubAck, Publish, QoS, ReasonCode, SubAck};
use serde_json::json;

use crate::bridge::{ample_account, charged, continued, output, resumed};
use crate::{Outcome, id, plan, record};

fn outgoing(history: BridgeHistory, records: impl IntoIterator<Item = Record>) -> Bridge {
    let mut bridge = continued(json!({ "maximum_qos": 1 }), resumed(), &[], history);
    for record in records {
        bridge.session_event(SessionEvent::Record(record));
    }
    bridge
}

fn two_records() -> [Record; 2] {
    [record(1, "one"), record(2, "two")]
}

fn answer_ping(bridge: &mut Bridge) -> Result<(), BridgeError> {
    bridge.ping();
    assert_eq!(output(bridge), "PINGREQ");
    bridge.packet(Packet::PingResp(PingResp))
}

#[test]
fn link_waits_only_once_a_ping_behind_its_message_is_answered() -> Outcome {
    let mut bridge = outgoing(BridgeHistory::default(), two_records());
    bridge.ping();
    assert_eq!(output(&mut bridge), "PINGREQ, PUBLISH, PUBLISH");
    bridge.packet(Packet::PingResp(PingResp))?;
    assert!(!bridge.is_made_to_wait());
    answer_ping(&mut bridge)?;
    assert!(bridge.is_made_to_wait());
    bridge.packet(Packet::PubAck(PubAck::new(id(1))))?;
    assert!(!bridge.is_made_to_wait());
    Ok(())
}

#[test]
fn connections_that_end_during_a_wait_count_against_no_message() -> Outcome {
    let mut history = BridgeHistory::default();
    for connection in 0..20 {
        let mut bridge = outgoing(history, two_records());
        assert_eq!(output(&mut bridge), "PUBLISH, PUBLISH", "a suspect would be sent alone");
        if connection < 10 {
            answer_ping(&mut bridge)?;
        } else {
            assert!(
                bridge.packet(Packet::Disconnect(Disconnect::new(ReasonCode::ServerShuttingDown))).is_err()
            );
        }
        history = bridge.into_history(true);
    }
    Ok(())
}

#[test]
fn only_a_deletion_may_pass_a_message_that_waits() -> Outcome {
    for is_deletion in [true, false] {
        let mut second = record(2, "");
        second.message = Message { retain: is_deletion, ..Message::clone(&second.message) }.into();
        let mut bridge = outgoing(BridgeHistory::default(), [record(1, "one"), second]);
        assert_eq!(output(&mut bridge), "PUBLISH, PUBLISH");
        answer_ping(&mut bridge)?;
        bridge.packet(Packet::PubAck(PubAck::new(id(2))))?;
        assert_eq!(bridge.is_made_to_wait(), is_deletion);
    }
    Ok(())
}

#[test]
fn unanswered_bytes_are_bounded_but_one_large_message_always_goes() -> Outcome {
    let sizes = [3 << 20, 900 << 10, 900 << 10, 900 << 10];
    let records = (1..).zip(sizes).map(|(position, size)| record(position, &"x".repeat(size)));
    let mut bridge = outgoing(BridgeHistory::default(), records);
    let sent = |bridge: &mut Bridge| (0..5).map(|_| output(bridge).matches("PUBLISH").count()).sum::<usize>();
    assert_eq!(sent(&mut bridge), 1);
    bridge.packet(Packet::PubAck(PubAck::new(id(1))))?;
    assert_eq!(sent(&mut bridge), 2);
    bridge.packet(Packet::PubAck(PubAck::new(id(2))))?;
    assert_eq!(sent(&mut bridge), 1);
    Ok(())
}

fn of_tenant(position: u16, topic: &str) -> Outcome<Record> {
    let plain = record(position, "x");
    let message = Message { topic: topic.try_into()?, ..Message::clone(&plain.message) };
    Ok(Record { message: message.into(), tenant_since: Some(Timestamp(0)), ..plain })
}

fn shared_by_tenants(order: Option<&str>) -> Outcome<Bridge> {
    let mut link = plan("mqtt://a", json!({ "order": order, "maximum_qos": 1 }))?;
    link.added_as("test", LogIndex(1), 9);
    let LinkPlan { target: TargetPlan::Mqtt(plan), shape, .. } = link else { panic!("MQTT") };
    let history = BridgeHistory::default();
    Ok(Bridge::new(
        plan,
        shape,
        resumed(),
        Vec::new(),
        id(100),
        Default::default(),
        history,
        &ample_account(),
    ))
}

#[test]
fn tenant_for_which_the_broker_stays_full_gets_dead_letters_only_on_request() -> Outcome {
    for (order, gives_up) in [(Some("tenant"), true), (Some("link"), false), (None, false)] {
        let mut bridge = shared_by_tenants(order)?;
        bridge.session_event(SessionEvent::Record(of_tenant(1, "acme/a")?));
        let mut has_given_up = false;
        for second in 2..60 {
            bridge.session_event(SessionEvent::Record(of_tenant(second, "bolt/a")?));
            bridge.set_time(Duration::from_secs(second.into()));
            bridge.publish_waiting();
            let output = bridge.take_output();
            has_given_up |= !output.dead_letters.is_empty();
            for packet in output.packets {
                let Packet::Publish(Publish { packet_id: Some(packet_id), .. }) = packet else { continue };
                let code = if packet_id == id(1) { ReasonCode::QuotaExceeded } else { ReasonCode::Success };
                bridge.packet(Packet::PubAck(PubAck::with_reason(packet_id, code)))?;
            }
        }
        assert_eq!(has_given_up, gives_up, "{order:?}");
    }
    Ok(())
}

#[test]
fn link_asks_for_refusals_only_on_request_and_when_another_tenant_waits_behind_a_full_one() -> Outcome {
    for (order, asks) in [(Some("tenant"), true), (Some("link"), false), (None, false)] {
        let mut bridge = shared_by_tenants(order)?;
        bridge.session_event(SessionEvent::Record(of_tenant(1, "acme/a")?));
        assert_eq!(output(&mut bridge), "PUBLISH");
        answer_ping(&mut bridge)?;
        bridge.spare_other_tenants(&[of_tenant(2, "acme/b")?])?;
        assert_eq!(bridge.spare_other_tenants(&[of_tenant(3, "bolt/a")?]).is_err(), asks);
        assert_eq!(bridge.into_history(false).asks_for_refusals(), asks);
    }
    Ok(())
}

/// A bridge that brings messages in, with the messages that it has proposed and that have no answer yet.
struct Inbound {
    bridge: Bridge,
    proposed: Vec<Incoming>,
}

impl Inbound {
    fn new() -> Outcome<Self> {
        Self::with_account(&ample_account())
    }

    fn with_account(account: &Arc<HeldAccount>) -> Outcome<Self> {
        let mut bridge =
            charged(json!({ "remote_filters": ["#"] }), resumed(), &[], BridgeHistory::default(), account);
        bridge.packet(Packet::SubAck(SubAck::new(id(100), vec![ReasonCode::Success])))?;
        bridge.take_output();
        Ok(Self { bridge, proposed: Vec::new() })
    }

    fn receive(&mut self, number: u16, topic: &str, change: impl FnOnce(&mut Publish)) -> Outcome {
        let mut publish = Publish::new(topic.try_into()?, "x".into());
        publish.qos = QoS::AtLeastOnce;
        publish.packet_id = Some(id(number));
        change(&mut publish);
        Ok(self.bridge.packet(Packet::Publish(publish))?)
    }

    /// Describes the packets and commands since the last call.
    fn output(&mut self) -> String {
        let output = self.bridge.take_output();
        let mut words =
            Vec::from_iter(output.packets.iter().map(|packet| packet.packet_type().name().to_uppercase()));
        for command in output.commands {
            match command {
                BridgeCommand::Publish(incoming) => {
                    let Incoming { message, marks, .. } = &incoming;
                    let turn = if marks.turn == LineTurn::None {
                        String::new()
                    } else {
                        format!(" {:?}", marks.turn)
                    };
                    let expired = if marks.has_expired { " expired" } else { "" };
                    let outdated = if marks.is_outdated { " outdated" } else { "" };
                    words.push(format!("{}{turn}{expired}{outdated}", message.topic));
                    self.proposed.extend(incoming.packet_id.is_some().then_some(incoming));
                }
                BridgeCommand::AwaitRoom { next, .. } => {
                    words.push(next.map_or("no wait".to_owned(), |next| format!("wait {}", next.topic)));
                }
                BridgeCommand::Acknowledge(_) => {}
            }
        }
        words.join(", ")
    }

    /// The cluster takes the first `taken` of the proposed messages, and gives the others back.
    fn apply(&mut self, taken: usize) {
        for (place, incoming) in std::mem::take(&mut self.proposed).into_iter().enumerate() {
            let answer = if place < taken {
                ServerPacket::PubAck(incoming.packet_id.expect("QoS 1"), ReasonCode::Success)
            } else {
                let connection =
                    ConnectionId { node: Default::default(), boot: Default::default(), serial: 1 };
                ServerPacket::Held(Box::new(incoming.into_command(connection, SessionSlot(0))))
            };
            self.bridge.session_event(SessionEvent::Answer(answer));
        }
    }

    fn call(&mut self, messages: u32) {
        self.bridge
            .session_event(SessionEvent::Answer(ServerPacket::Room(Credit { messages, ..Credit::ANY })));
    }
}

#[test]
fn incoming_messages_wait_in_order_and_are_proposed_only_in_turns() -> Outcome {
    let mut link = Inbound::new()?;
    for (number, topic) in (1..).zip(["a", "b", "c"]) {
        link.receive(number, topic, |_| {})?;
    }
    assert_eq!(link.output(), "a, b, c");
    link.apply(1);
    link.receive(4, "d", |_| {})?;
    link.receive(2, "b", |resend| resend.dup = true)?;
    assert_eq!(link.output(), "PUBACK");
    assert_eq!((link.bridge.unanswered(), link.bridge.disconnect_reason()), (0, None));
    assert_eq!(link.bridge.incoming_wait().map(|(topic, _)| topic.as_str()), Some("b"));

    link.call(2);
    assert_eq!(link.output(), "b First, c Next, wait d");
    link.receive(5, "e", |_| {})?;
    link.apply(1);
    assert_eq!(link.output(), "PUBACK");
    link.call(1);
    assert_eq!(link.output(), "c First, wait d");
    link.apply(1);
    link.call(100);
    assert_eq!(link.output(), "PUBACK, d First, e Next, no wait");
    link.apply(2);
    link.receive(1, "f", |_| {})?;
    assert_eq!(link.output(), "PUBACK, PUBACK, f");
    Ok(())
}

#[test]
fn deletion_and_qos_0_pass_the_line_but_replace_no_value_in_the_wrong_order() -> Outcome {
    let delete = |publish: &mut Publish| (publish.retain, publish.payload) = (true, "".into());
    let mut link = Inbound::new()?;
    link.receive(1, "a", |publish| publish.retain = true)?;
    link.output();
    link.apply(0);
    link.receive(2, "a", delete)?;
    link.receive(3, "b", delete)?;
    assert_eq!(link.output(), "b Aside");
    link.apply(0);
    assert_eq!(link.output(), "", "it is tried only once");
    link.receive(4, "a", |publish| {
        (publish.qos, publish.packet_id, publish.retain) = (QoS::AtMostOnce, None, true)
    })?;
    assert_eq!(link.output(), "a");
    link.call(100);
    assert_eq!(link.output(), "a First outdated, a Next outdated, wait b");
    Ok(())
}

#[test]
fn incoming_message_expires_while_it_waits() -> Outcome {
    let mut link = Inbound::new()?;
    link.receive(1, "a", |publish| publish.message_expiry = Some(10))?;
    link.receive(2, "b", |publish| publish.message_expiry = Some(60))?;
    link.output();
    link.apply(0);
    link.bridge.set_time(Duration::from_secs(9));
    assert_eq!(link.output(), "");
    link.bridge.set_time(Duration::from_secs(10));
    assert_eq!(link.output(), "a First expired, wait b");
    // This call was meant for the first message.
    link.call(1);
    link.apply(1);
    assert_eq!(link.output(), "PUBACK");
    link.call(1);
    link.output();
    assert_eq!(link.proposed[0].message.message_expiry, Some(50));
    Ok(())
}

#[test]
fn value_that_comes_back_is_not_overtaken_by_its_deletion_and_replaces_no_newer_one() -> Outcome {
    let mut link = Inbound::new()?;
    for (number, topic) in (1..).zip(["a", "b", "c"]) {
        link.receive(number, topic, |publish| publish.retain = true)?;
    }
    link.receive(4, "b", |publish| {
        (publish.qos, publish.packet_id, publish.retain) = (QoS::AtMostOnce, None, true)
    })?;
    link.output();
    link.apply(0);
    link.call(2);
    assert_eq!(link.output(), "a First, b Next outdated, wait c");
    link.receive(5, "a", |publish| (publish.retain, publish.payload) = (true, "".into()))?;
    link.apply(0);
    assert_eq!(link.output(), "");
    Ok(())
}

#[test]
fn incoming_messages_of_all_links_are_bounded_by_the_account_of_the_node() -> Outcome {
    let account = Arc::new(HeldAccount::new(32 << 20));
    let mut links = Vec::new();
    for _ in 0..4 {
        let mut link = Inbound::with_account(&account)?;
        let mut number = 0;
        while !link.bridge.is_line_full() {
            number += 1;
            link.receive(number, "a", |publish| publish.payload = vec![0; 1 << 20].into())?;
            link.output();
            link.apply(0);
        }
        assert!(number > 0, "each link may wait");
        links.push(link);
    }
    assert!((8 << 20..24 << 20).contains(&account.bytes()), "{account:?}");
    drop(links);
    assert_eq!(account.bytes(), 0);
    Ok(())
}

#[test]
fn resend_that_lay_unread_behind_a_full_line_is_no_second_message() -> Outcome {
    let mut link = Inbound::with_account(&Arc::new(HeldAccount::new(1000)))?;
    link.receive(1, "a", |_| {})?;
    link.output();
    link.apply(0);
    assert!(link.bridge.is_line_full());
    link.bridge.set_time(Duration::from_secs(60));
    link.call(1);
    link.output();
    link.apply(1);
    link.bridge.set_time(Duration::from_secs(61));
    link.receive(1, "a", |resend| resend.dup = true)?;
    assert_eq!(link.output(), "PUBACK");
    link.receive(1, "a", |_| {})?;
    assert_eq!(link.output(), "a");
    Ok(())
}
