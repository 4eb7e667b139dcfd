//! A bridge against simulated brokers with the habits of real ones, while connections break and runners change.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use quartet_broker::{AckKind, ServerPacket};
use quartet_link::mqtt::{Bridge, BridgeCommand, BridgeHistory, Terms};
use quartet_link::{LinkPlan, SessionEvent, TargetPlan};
use quartet_packet::{
    ConnAck, Disconnect, Packet, PacketId, PingResp, PubAck, PubComp, PubRec, Publish, QoS, ReasonCode,
};
use serde_json::json;

use crate::bridge::{ample_account, resumed};
use crate::{Dice, holds_for_all_seeds, id, plan, record};

const MESSAGES: u16 = 400;
const WINDOW: u16 = 20;
const STEP: Duration = Duration::from_millis(10);
/// What a broker with a limit takes in a second, and at once.
const RATE: f64 = 40.0;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Habit {
    KeepsToTheStandard,
    /// EMQX before 6.2.
    AnswersResendWithInUse,
    /// EMQX 6.2.0 to 6.2.3.
    DiscardsUnknownResend,
    /// It holds identifiers of an earlier client.
    HasStaleIdentifiers,
    RefusesAboveItsRate,
    /// TBMQ.
    DisconnectsAboveItsRate,
    /// AWS IoT.
    DiscardsAboveItsRate,
}

struct Broker {
    habit: Habit,
    held: BTreeSet<PacketId>,
    tokens: f64,
    taken: Vec<u16>,
}

impl Broker {
    fn answer(&mut self, packet: Packet) -> Option<Packet> {
        match packet {
            Packet::Publish(publish) => self.take(&publish),
            Packet::PubRel(release) => {
                self.held.remove(&release.packet_id);
                Some(Packet::PubComp(PubComp::new(release.packet_id)))
            }
            Packet::PingReq(_) => Some(Packet::PingResp(PingResp)),
            other => panic!("{other:?}"),
        }
    }

    fn take(&mut self, publish: &Publish) -> Option<Packet> {
        let packet_id = publish.packet_id.expect("QoS 1 or 2");
        let answer = |code| match publish.qos {
            QoS::ExactlyOnce => Packet::PubRec(PubRec::with_reason(packet_id, code)),
            _ => Packet::PubAck(PubAck::with_reason(packet_id, code)),
        };
        let (is_held, is_too_fast) = (self.held.contains(&packet_id), self.tokens < 1.0);
        match self.habit {
            Habit::AnswersResendWithInUse | Habit::HasStaleIdentifiers if is_held => {
                return Some(answer(ReasonCode::PacketIdentifierInUse));
            }
            _ if is_held => return Some(answer(ReasonCode::Success)),
            Habit::DiscardsUnknownResend if publish.dup && publish.qos == QoS::ExactlyOnce => {
                return Some(answer(ReasonCode::Success));
            }
            Habit::RefusesAboveItsRate if is_too_fast => return Some(answer(ReasonCode::QuotaExceeded)),
            Habit::DisconnectsAboveItsRate if is_too_fast => {
                return Some(Packet::Disconnect(Disconnect::new(ReasonCode::MessageRateTooHigh)));
            }
            Habit::DiscardsAboveItsRate if is_too_fast => return None,
            _ => {}
        }
        self.tokens -= 1.0;
        self.taken.push(packet_id.get());
        self.held.extend((publish.qos == QoS::ExactlyOnce).then_some(packet_id));
        Some(answer(ReasonCode::Success))
    }
}

/// The link's session, with a window that has all messages. The value says whether PUBREL is due.
struct Session {
    open: BTreeMap<u16, bool>,
    has_sent: bool,
    reserved: u64,
}

struct Run {
    plan: LinkPlan,
    broker: Broker,
    session: Session,
    history: BridgeHistory,
    now: Duration,
    connections: u32,
}

impl Run {
    fn new(habit: Habit, url: &str, qos: u8, rate: Option<u32>) -> Self {
        let held =
            (1..=30).filter(|_| habit == Habit::HasStaleIdentifiers).map(|number| id(number * 3)).collect();
        Self {
            plan: plan(url, json!({ "maximum_qos": qos, "rate": rate })).expect("a link"),
            broker: Broker { habit, held, tokens: RATE, taken: Vec::new() },
            session: Session {
                open: (1..=MESSAGES).map(|number| (number, false)).collect(),
                has_sent: false,
                reserved: 0,
            },
            history: BridgeHistory::default(),
            now: Duration::ZERO,
            connections: 0,
        }
    }

    fn connect(&mut self) -> Bridge {
        let TargetPlan::Mqtt(plan) = self.plan.target.clone() else { panic!("MQTT") };
        let connack = ConnAck { receive_maximum: WINDOW.try_into().ok(), ..resumed() };
        assert!(Terms::new(plan.version, &connack).session_window() >= MESSAGES);
        let mut history = std::mem::take(&mut self.history);
        history.inherit(if self.session.has_sent { MESSAGES.into() } else { 0 }, Some(self.session.reserved));
        let shape = self.plan.shape.clone();
        let mut bridge = Bridge::new(
            plan,
            shape,
            connack,
            Vec::new(),
            id(9999),
            Default::default(),
            history,
            &ample_account(),
        );
        for (number, is_released) in &self.session.open {
            let mut record = record(*number, "x");
            record.delivery.dup = self.session.has_sent;
            let release = SessionEvent::Answer(ServerPacket::PubRel(id(*number), ReasonCode::Success));
            bridge.session_event(if *is_released { release } else { SessionEvent::Record(record) });
        }
        self.session.has_sent = true;
        self.connections += 1;
        bridge
    }

    /// Runs one connection. After `cut` steps the broker's answers are lost, and then it breaks.
    fn carry(&mut self, cut: u64) {
        let (mut bridge, mut answers, mut has_closed) = (self.connect(), VecDeque::new(), false);
        for step in 0..=cut {
            self.now += STEP;
            self.broker.tokens = RATE.min(self.broker.tokens + RATE * STEP.as_secs_f64());
            bridge.set_time(self.now);
            has_closed = answers.drain(..).any(|answer| bridge.packet(answer).is_err());
            if step % 500 == 499 {
                if bridge.resend_if_overdue().is_err() {
                    break;
                }
                bridge.ping();
            }
            if !has_closed {
                bridge.publish_waiting();
                while let Some(until) = bridge.wanted_reservation() {
                    self.session.reserved = until;
                    bridge.note_reservation(until);
                    bridge.publish_waiting();
                }
            }
            let output = bridge.take_output();
            assert!(output.dead_letters.is_empty(), "{:?}", output.dead_letters);
            for command in output.commands {
                let BridgeCommand::Acknowledge(acks) = command else { panic!("{command:?}") };
                for ack in acks {
                    if ack.kind == AckKind::PubRec {
                        self.session.open.insert(ack.packet_id.get(), true);
                        bridge.session_event(SessionEvent::Answer(ServerPacket::PubRel(
                            ack.packet_id,
                            ReasonCode::Success,
                        )));
                    } else {
                        self.session.open.remove(&ack.packet_id.get());
                    }
                }
            }
            if has_closed || self.session.open.is_empty() {
                break;
            }
            for packet in output.packets {
                if !matches!(answers.back(), Some(Packet::Disconnect(_))) {
                    answers.extend(self.broker.answer(packet));
                }
            }
        }
        self.history = bridge.into_history(has_closed);
    }

    fn finish(&mut self) {
        while !self.session.open.is_empty() {
            assert!(self.now < Duration::from_mins(5), "{} messages are left", self.session.open.len());
            self.carry(30_000);
        }
    }

    /// How many messages came after a later one.
    fn overtaken(&self) -> usize {
        let taken = &self.broker.taken;
        (0..taken.len()).filter(|nth| taken[..*nth].iter().any(|earlier| *earlier > taken[*nth])).count()
    }
}

#[test]
fn every_message_at_qos_2_arrives_once_whatever_the_habit_and_the_breaks() {
    holds_for_all_seeds(|seed| {
        use Habit::*;
        let mut dice = Dice(seed);
        let habits = [
            KeepsToTheStandard,
            AnswersResendWithInUse,
            DiscardsUnknownResend,
            RefusesAboveItsRate,
            DisconnectsAboveItsRate,
            DiscardsAboveItsRate,
        ];
        let habit = habits[dice.below(6) as usize];
        let is_old = habit == DiscardsAboveItsRate && dice.below(2) == 0;
        let mut run = Run::new(habit, if is_old { "mqtt://a?version=3.1.1" } else { "mqtt://a" }, 2, None);
        for _ in 0..dice.below(6) {
            run.carry(dice.below(12));
            // A new runner cannot know which messages of the first window were written. That broker would discard the others.
            if habit != DiscardsUnknownResend && dice.below(3) == 0 {
                run.history = BridgeHistory::default();
            }
        }
        run.finish();
        run.broker.taken.sort_unstable();
        let is_right = run.broker.taken.iter().copied().eq(1..=MESSAGES);
        is_right
            .then_some(())
            .ok_or_else(|| format!("seed {seed}, {habit:?}: {} arrive", run.broker.taken.len()))
    });
}

#[test]
fn new_runner_marks_only_one_window_as_resent() {
    let mut run = Run::new(Habit::DiscardsUnknownResend, "mqtt://a", 2, None);
    run.carry(0);
    assert_eq!(run.broker.taken.len(), usize::from(WINDOW));
    run.history = BridgeHistory::default();
    run.finish();
    assert!(run.broker.taken.iter().copied().eq(1..=MESSAGES));
}

#[test]
fn stale_identifiers_are_freed_and_their_messages_sent_again() {
    for qos in [1, 2] {
        let mut run = Run::new(Habit::HasStaleIdentifiers, "mqtt://a", qos, None);
        run.finish();
        run.broker.taken.sort_unstable();
        assert!(run.broker.taken.iter().copied().eq(1..=MESSAGES) && run.connections == 1);
    }
}

#[test]
fn link_finds_the_rate_of_a_broker_and_keeps_most_of_the_order() {
    for (habit, url, most_connections) in [
        (Habit::RefusesAboveItsRate, "mqtt://a", 1),
        (Habit::DisconnectsAboveItsRate, "mqtt://a", 4),
        (Habit::DiscardsAboveItsRate, "mqtt://a", 2),
        (Habit::DiscardsAboveItsRate, "mqtt://a?version=3.1.1", 1),
    ] {
        let mut run = Run::new(habit, url, 1, None);
        run.finish();
        let found = (run.now.as_secs(), run.connections, run.overtaken(), run.broker.taken.len());
        assert!(
            found.0 <= 30 && found.1 <= most_connections && found.2 <= WINDOW.into(),
            "{habit:?}, {url}: {found:?}"
        );
        assert_eq!(found.3, usize::from(MESSAGES));
    }
}

#[test]
fn link_with_a_rate_is_never_too_fast() {
    let mut run = Run::new(Habit::DiscardsAboveItsRate, "mqtt://a", 1, Some(40));
    run.finish();
    assert!(run.broker.taken.iter().copied().eq(1..=MESSAGES) && run.connections == 1);
    assert!((9..=12).contains(&run.now.as_secs()), "{:?}", run.now);
}

#[test]
fn link_is_fast_again_soon_after_a_broker_was_full() {
    let mut run = Run::new(Habit::RefusesAboveItsRate, "mqtt://a", 1, None);
    run.broker.tokens = -20.0 * RATE;
    run.carry(1900);
    assert!(run.broker.taken.is_empty());
    run.broker.habit = Habit::KeepsToTheStandard;
    run.finish();
    assert!(run.broker.taken.iter().copied().eq(1..=MESSAGES) && run.now.as_secs() <= 25, "{:?}", run.now);
}
