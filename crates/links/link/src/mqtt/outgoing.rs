//! The messages that go to another broker on one connection, and whose fault it is if one does not arrive (`search.rs`).
//!
//! `verdict.rs` says what an answer means. A broker may also just close the connection. If it does that twice at the same message, the
//! link sends messages one at a time. A message at which it then closes twice more counts as rejected.
//!
//! A broker that answers pings and leaves a message unanswered has no room for it, or has discarded it. That is nobody's fault.

mod silence;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{Ack, AckKind, LinkMarks, Undelivered};
use quartet_connection::MESSAGE_OVERHEAD;
use quartet_packet::{Packet, PacketId, PacketType, PubRel, Publish, QoS, ReasonCode, Utf8String};

use super::pace::Objection;
use super::publish::publish_of;
use super::terms::{NO_RETAIN, Terms, WINDOW_BEFORE_V5};
use super::verdict::{Reply, Verdict};
use super::{BridgeHistory, BridgeOutput, MqttPlan, Transit};
use crate::error::Stall;
use crate::{Hint, Record, Refusal, RefusalReason, Rejection, Shape};

/// The most bytes of unanswered messages, unless there is only one. Another Quartet holds them while it has no room, and reads the pings
/// behind them. It lets one connection hold 3.75 % of its `limits.memory_mark`.
const WINDOW_BYTES: u64 = 2 << 20;

/// How many connections in a row must end at one message before the message is suspected. A single end may be the network's fault.
const ENDS: u32 = 2;

/// An open outgoing handshake, and the packet that it waits for. `PubRel` comes from the local session, and the others from the other
/// broker.
#[derive(Debug)]
struct Handshake {
    awaits: AckKind,
    /// The message, kept until the broker has received it.
    sent: Option<Sent>,
}

#[derive(Debug)]
struct Sent {
    record: Record,
    at: Duration,
    /// The round of the pace in which it was sent.
    round: u32,
    is_resend: bool,
    /// Whether it was sent alone, after a pause that the broker had asked for.
    is_probe: bool,
}

impl Handshake {
    fn record(&self) -> Option<&Record> {
        self.sent.as_ref().map(|sent| &sent.record)
    }

    fn unanswered_bytes(&self) -> u64 {
        self.record().map_or(0, held_bytes)
    }
}

fn held_bytes(record: &Record) -> u64 {
    u64::from(record.message.size()) + MESSAGE_OVERHEAD
}

#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) plan: MqttPlan,
    shape: Shape,
    pub(super) terms: Terms,
    marks: Arc<LinkMarks>,
    /// Records that wait for a free slot in the other broker's window. The session's window bounds both this queue and `suspects`.
    pub(super) waiting: VecDeque<Record>,
    pub(super) waiting_bytes: usize,
    suspects: BTreeMap<u64, Record>,
    open: BTreeMap<PacketId, Handshake>,
    unanswered_bytes: u64,
    /// The highest position that the broker has received on this connection. Deletions of retained values are left out, since they pass
    /// the messages that wait.
    received: u64,
    pub(super) transit: Transit,
    /// The position of the oldest unanswered message when the last ping was sent.
    pinged: u64,
    /// The same for the last ping that was answered. The broker has read that message.
    read: u64,
    /// The unanswered messages that are sent again on this connection.
    resends: VecDeque<PacketId>,
    /// The positions whose stale identifier the link has freed, until they are answered again.
    freed: BTreeSet<u64>,
    /// How many of those await their PUBCOMP.
    freeing: usize,
    /// Why the broker takes no message, and since when.
    objection: Option<(Reply, Duration)>,
    /// Whether the next message would lose its guarantee.
    awaits_consent: bool,
    has_lowered_qos: bool,
    has_cleared_retain: bool,
    /// Whether retained messages wait for the end of a meeting.
    pub(super) holds_retained: bool,
    /// The broker's DISCONNECT.
    pub(super) disconnect: Option<Reply>,
    pub(super) is_moving: bool,
    pub(super) history: BridgeHistory,
}

impl Outgoing {
    pub(super) fn new(
        plan: MqttPlan,
        shape: Shape,
        mut terms: Terms,
        marks: Arc<LinkMarks>,
        mut history: BridgeHistory,
    ) -> Self {
        if history.lacks_qos_2 {
            terms.qos_out = terms.qos_out.min(QoS::AtLeastOnce);
        }
        if history.search.is_round_over() {
            history.search.end_round();
        }
        let (waiting, suspects, open) = Default::default();
        Self {
            plan,
            shape,
            terms,
            marks,
            waiting,
            waiting_bytes: 0,
            suspects,
            open,
            unanswered_bytes: 0,
            received: 0,
            transit: Transit::default(),
            pinged: 0,
            read: 0,
            resends: VecDeque::new(),
            freed: BTreeSet::new(),
            freeing: 0,
            objection: None,
            awaits_consent: false,
            has_lowered_qos: false,
            has_cleared_retain: false,
            holds_retained: false,
            disconnect: None,
            is_moving: true,
            history,
        }
    }

    pub(super) fn push(&mut self, record: Record) {
        self.waiting_bytes += record.message.size() as usize;
        self.waiting.push_back(record);
    }

    /// Sends PUBREL. Called once the other broker's PUBREC is committed to the log.
    pub(super) fn release(&mut self, packet_id: PacketId, output: &mut BridgeOutput) {
        self.open.insert(packet_id, Handshake { awaits: AckKind::PubComp, sent: None });
        output.packets.push(Packet::PubRel(PubRel::new(packet_id)));
    }

    pub(super) fn next_size(&self) -> Option<usize> {
        Some(self.waiting.front()?.message.size() as usize)
    }

    pub(super) fn is_at_rest(&self) -> bool {
        self.open.is_empty()
    }

    /// When the pace lets the next message go, if it holds one back.
    pub(super) fn paced_until(&self) -> Option<Duration> {
        let has_next = !self.waiting.is_empty() || !self.resends.is_empty();
        Some(self.history.pace.next_at()).filter(|at| has_next && *at > self.history.now)
    }

    pub(super) fn wanted_reservation(&self) -> Option<u64> {
        let next = self.waiting.front().map(Record::position);
        self.history.written.wanted_reservation(next, self.awaits_consent, self.history.now)
    }

    /// Why no message leaves. An objection of the broker counts once it has lasted for `patience`.
    pub(super) fn obstacle(&self, patience: Duration) -> Option<String> {
        if self.awaits_consent {
            return Some(format!("a message waits, because {}", self.terms.lower_guarantee()));
        }
        let (reply, _) =
            self.objection.as_ref().filter(|(_, since)| *since + patience <= self.history.now)?;
        Some(format!(
            "the other broker does not take a message now: {reply}; look there for a full queue or a quota, or pass \
             the message with quartet link skip"
        ))
    }

    /// What outgoing messages have lost on this connection.
    pub(super) fn shortfall(&self) -> Option<String> {
        if self.has_lowered_qos {
            return Some(format!("outgoing messages lose their guarantee: {}", self.terms.lower_guarantee()));
        }
        self.has_cleared_retain.then(|| NO_RETAIN.to_owned())
    }

    fn may_send(&self, next: &Record) -> bool {
        let goes_alone = self.history.goes_alone(next.position()) || self.history.pace.is_probing();
        self.open.len() < if goes_alone { 1 } else { self.terms.window.into() }
            && self.resends.is_empty()
            && self.history.written.may_write(next.position())
            && self.freeing == 0
            && !self.awaits_consent
            && !(self.holds_retained && next.message.retain)
            && !self.history.search.is_round_over()
            && self.has_bytes_for(next)
    }

    /// Publishes waiting records, as far as the broker's window and the pace allow.
    pub(super) fn publish(&mut self, output: &mut BridgeOutput) {
        self.resend(output);
        while self.paced_until().is_none()
            && !output.is_full()
            && self.waiting.front().is_some_and(|next| self.may_send(next))
            && let Some(record) = self.waiting.pop_front()
        {
            let position = record.position();
            self.waiting_bytes = self.waiting_bytes.saturating_sub(record.message.size() as usize);
            if self.marks.dead_letters.contains(&position) {
                self.leave_out(&record, Undelivered::Refused.code(), output);
            } else if position <= self.marks.skipped {
                output.dead_letters.push((record, Refusal::skipped()));
            } else if let Some((_, refusal)) = self.history.at_fault.take_if(|(at, _)| *at == position) {
                output.dead_letters.push((record, refusal));
            } else if position <= self.history.search.round_resumes_after()
                && !self.history.search.is_on_last_try(position)
            {
                self.suspects.insert(position, record);
                self.is_moving = false;
            } else {
                self.send(record, output);
            }
        }
    }

    fn has_bytes_for(&self, record: &Record) -> bool {
        self.unanswered_bytes == 0 || self.unanswered_bytes + held_bytes(record) <= WINDOW_BYTES
    }

    fn send(&mut self, record: Record, output: &mut BridgeOutput) {
        let publish = match publish_of(&self.plan, &self.shape, &record) {
            Err(refusal) => return output.dead_letters.push((record, refusal)),
            Ok(None) => {
                output.filtered += 1;
                return self.leave_out(&record, Ack::FILTERED, output);
            }
            Ok(Some(publish)) => publish,
        };
        if publish.qos > self.terms.guarantee() {
            if self.plan.keeps_guarantees {
                self.awaits_consent = true;
                return self.put_in_order(record);
            }
            self.has_lowered_qos = true;
        }
        self.has_cleared_retain |= publish.retain && !self.terms.retains;
        let publish = self.within_terms(publish, &record);
        let (packet_id, qos, is_resend) = (record.delivery.packet_id, publish.qos, publish.dup);
        let packet = Packet::Publish(publish);
        if !self.terms.fits(&packet) {
            let why = "it is larger than the other broker's maximum packet size";
            return output.dead_letters.push((record, Refusal::new(RefusalReason::Refused, why)));
        }
        let BridgeHistory { now, pace, written, .. } = &mut self.history;
        if qos == QoS::AtMostOnce {
            output.acknowledge(AckKind::Discard, packet_id);
            // At most once: it may have been sent before.
            if record.message.qos == QoS::AtMostOnce && written.has(&record, qos) {
                return;
            }
            output.carried += 1;
            pace.note_answer(*now, pace.round());
        }
        written.note_write(record.position(), qos);
        pace.note_sent(*now, self.plan.rate);
        output.send(packet);
        if qos > QoS::AtMostOnce {
            let awaits = if qos == QoS::ExactlyOnce { AckKind::PubRec } else { AckKind::PubAck };
            self.unanswered_bytes += held_bytes(&record);
            let sent = Sent { record, at: *now, round: pace.round(), is_resend, is_probe: pace.is_probing() };
            self.open.insert(packet_id, Handshake { awaits, sent: Some(sent) });
        }
    }

    fn within_terms(&self, publish: Publish, record: &Record) -> Publish {
        let qos = publish.qos.min(self.terms.qos_out);
        Publish {
            qos,
            packet_id: publish.packet_id.filter(|_| qos > QoS::AtMostOnce),
            dup: qos > QoS::AtMostOnce && self.history.written.has(record, qos),
            retain: publish.retain && self.terms.retains,
            ..publish
        }
    }

    fn put_in_order(&mut self, record: Record) {
        self.waiting_bytes += record.message.size() as usize;
        let place = self.waiting.partition_point(|other| other.position() < record.position());
        self.waiting.insert(place, record);
    }

    /// Ends the handshake of a message that the broker will not get.
    pub(super) fn leave_out(&mut self, record: &Record, reason: ReasonCode, output: &mut BridgeOutput) {
        let packet_id = record.delivery.packet_id;
        self.history.search.restart_round_if_first_suspect_gone(|first| first == record.position());
        self.is_moving |= reason.is_error() && self.suspects.is_empty();
        // The broker may hold this identifier since an earlier connection. Only PUBREL frees it.
        if record.delivery.dup
            && record.message.qos.min(self.plan.maximum_qos).min(self.terms.qos_out) == QoS::ExactlyOnce
        {
            self.open.insert(packet_id, Handshake { awaits: AckKind::PubRel, sent: None });
            output.propose(Ack { kind: AckKind::LeftOut, packet_id, reason });
        } else {
            output.propose(Ack { kind: AckKind::Discard, packet_id, reason });
        }
    }

    /// Handles PUBACK, PUBREC or PUBCOMP from the other broker, and ignores duplicates.
    pub(super) fn note_answer(
        &mut self,
        (kind, packet_id): (AckKind, PacketId),
        (code, words): (ReasonCode, Option<&Utf8String>),
        output: &mut BridgeOutput,
    ) {
        let Some(awaits) = self.open.get(&packet_id).map(|handshake| handshake.awaits) else { return };
        if (awaits, kind) == (AckKind::PubRec, AckKind::PubAck) {
            (self.history.lacks_qos_2, self.has_lowered_qos) = (true, true);
            self.terms.qos_out = QoS::AtLeastOnce;
        } else if awaits != kind {
            return;
        }
        let Some(handshake) = self.open.remove(&packet_id) else { return };
        self.unanswered_bytes -= handshake.unanswered_bytes();
        if let Some(sent) = handshake.sent {
            if kind == AckKind::PubComp {
                self.freeing -= 1;
                return self.put_in_order(sent.record);
            }
            let packet = if kind == AckKind::PubRec { PacketType::PubRec } else { PacketType::PubAck };
            let reply = Reply::new(packet, code, sent.is_resend, words);
            if reply.verdict != Verdict::Taken {
                return self.note_refusal(sent, reply, output);
            }
            self.note_pace_kept(&sent);
            self.history.note_success(&sent.record);
            self.succeeded(&sent.record);
        }
        if kind == AckKind::PubRec {
            self.open.insert(packet_id, Handshake { awaits: AckKind::PubRel, sent: None });
            output.acknowledge(AckKind::PubRec, packet_id);
        } else {
            output.carried += 1;
            // `Discard` ends the session's handshake at any QoS. The QoS towards the other broker may be lower than the session's.
            output.acknowledge(AckKind::Discard, packet_id);
        }
    }

    fn note_pace_kept(&mut self, sent: &Sent) {
        self.note_time_to_answer(sent);
        self.history.pace.note_answer(self.history.now, sent.round);
        self.freed.remove(&sent.record.position());
        if !self.history.pace.is_probing() {
            self.objection = None;
        }
    }

    fn note_refusal(&mut self, sent: Sent, reply: Reply, output: &mut BridgeOutput) {
        let (position, packet_id) = (sent.record.position(), sent.record.delivery.packet_id);
        self.history.written.note_refusal(position);
        let hint = match reply.verdict {
            Verdict::StaleIdentifier if self.freed.insert(position) => {
                self.freeing += 1;
                self.unanswered_bytes += held_bytes(&sent.record);
                self.open.insert(packet_id, Handshake { awaits: AckKind::PubComp, sent: Some(sent) });
                return output.packets.push(Packet::PubRel(PubRel::new(packet_id)));
            }
            Verdict::SlowDown
                if self.plan.spares_other_tenants && self.history.note_full_and_check_hold(&sent.record) =>
            {
                self.history.pace.lift_limit();
                Hint::Open
            }
            Verdict::ThisMessage => Hint::Message,
            Verdict::Unknown => Hint::Open,
            Verdict::SlowDown
            | Verdict::StaleIdentifier
            | Verdict::ThisLink(_)
            | Verdict::Reconnect
            | Verdict::Taken => {
                let now = self.history.now;
                self.history.pace.slow_down(now, sent.round, Objection::Refusal);
                self.objection = Some((reply, self.objection.take().map_or(now, |(_, since)| since)));
                self.freed.remove(&position);
                return self.put_in_order(sent.record);
            }
        };
        self.note_pace_kept(&sent);
        let mut record = sent.record;
        // The rejection has freed the packet identifier at the other broker.
        (record.delivery.dup, self.is_moving) = (false, false);
        match self
            .history
            .rejected(position, Rejection::new(hint, format!("the other broker answers {reply}")))
        {
            Some(refusal) => output.dead_letters.push((record, refusal)),
            None => self.suspects.extend([(position, record)]),
        }
    }

    fn succeeded(&mut self, record: &Record) {
        if !record.message.retain || !record.message.payload.is_empty() {
            self.received = self.received.max(record.position());
        }
        self.is_moving = true;
        self.history.search.note_success(record.position());
        self.put_back();
    }

    /// Whether rejected messages are waiting, and no later message is in flight to test the broker.
    pub(super) fn is_in_doubt(&self) -> bool {
        !self.suspects.is_empty() && self.open.is_empty()
    }

    /// Called when no new message has arrived after a rejection. Makes the only rejected message a dead letter if its error allows that;
    /// otherwise returns why the link is stalled.
    pub(super) fn no_later_message(&mut self, output: &mut BridgeOutput) -> Option<Stall> {
        let (position, refusal) = match self.history.search.blame_only_suspect() {
            Some((position, rejection)) => (position, rejection.into_refusal()),
            None if let Some(why) = self.history.search.stall_reason() => return Some(why),
            None => {
                self.try_again();
                return None;
            }
        };
        output.dead_letters.extend(self.suspects.remove(&position).map(|record| (record, refusal)));
        None
    }

    /// Puts the rejected messages back at the front of the send queue.
    pub(super) fn try_again(&mut self) {
        self.history.search.end_round();
        self.put_back();
    }

    fn put_back(&mut self) {
        for record in std::mem::take(&mut self.suspects).into_values().rev() {
            self.waiting_bytes += record.message.size() as usize;
            self.waiting.push_front(record);
        }
    }

    /// Returns the oldest handshake that waits for the other broker: the message's position (0 once PUBREL is sent), the packet identifier,
    /// and the expected packet.
    pub(super) fn awaited(&self) -> Option<(u64, PacketId, AckKind)> {
        let of_broker = self.open.iter().filter(|(_, handshake)| handshake.awaits != AckKind::PubRel);
        of_broker
            .map(|(id, handshake)| (handshake.record().map_or(0, Record::position), *id, handshake.awaits))
            .min()
    }

    fn unanswered(&self) -> impl Iterator<Item = &Record> {
        self.open.values().filter_map(|handshake| handshake.record())
    }

    /// Returns the retry state for the next connection. If the broker `has_closed` this one, that may count against the first
    /// unacknowledged message.
    pub(super) fn into_history(self, has_closed: bool) -> BridgeHistory {
        let may_be_message = has_closed && self.may_have_ended_for_message();
        let range =
            self.unanswered().map(Record::position).min().zip(self.unanswered().map(Record::position).max());
        let Self { open, disconnect, mut history, .. } = self;
        history.left_open = Some(open.len() as u64);
        if disconnect.as_ref().is_some_and(|reply| reply.verdict == Verdict::SlowDown) {
            history.pace.slow_down(history.now, history.pace.round(), Objection::Refusal);
        }
        let Some((first, last)) = range.filter(|_| may_be_message) else { return history };
        let is_careful = first <= history.careful_until;
        let ends = if history.ended_at.0 == first { history.ended_at.1 + 1 } else { 1 };
        history.ended_at = (first, ends);
        if ends < ENDS && !(is_careful && history.search.is_on_last_try(first)) {
            return history;
        }
        history.ended_at = (0, 0);
        if is_careful && first == last {
            let answer = match disconnect {
                Some(reply) => format!("the other broker disconnects with {reply}"),
                None => "the other broker closes the connection".to_owned(),
            };
            history.at_fault =
                history.rejected(first, Rejection::new(Hint::Open, answer)).map(|refusal| (first, refusal));
        }
        // Also send the messages after the suspected one singly.
        history.careful_until = last + u64::from(WINDOW_BEFORE_V5);
        history
    }

    fn may_have_ended_for_message(&self) -> bool {
        if self.has_read_oldest() {
            return false;
        }
        let Some(Reply { verdict, code, .. }) = self.disconnect else { return true };
        match verdict {
            Verdict::ThisMessage | Verdict::Unknown => true,
            // AWS also says so of a payload that is too large.
            Verdict::SlowDown => {
                let is_probe =
                    |handshake: &Handshake| handshake.sent.as_ref().is_some_and(|sent| sent.is_probe);
                code == ReasonCode::QuotaExceeded
                    && !self.terms.holds_messages
                    && self.open.values().any(is_probe)
            }
            Verdict::Taken | Verdict::StaleIdentifier | Verdict::ThisLink(_) | Verdict::Reconnect => false,
        }
    }
}
