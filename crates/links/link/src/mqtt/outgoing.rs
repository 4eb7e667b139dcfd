//! The messages that go to another broker on one connection, and whose fault it is if one does not arrive (`search.rs`).
//!
//! An MQTT 5.0 broker rejects a message with a reason code. An older broker can only close the connection. If it does that twice at the
//! same message, the link sends messages one at a time. A message at which it then closes twice more counts as rejected.
//!
//! A broker that answers pings and leaves the oldest message unanswered has no room for it. That is nobody's fault, and the link waits.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{Ack, AckKind, IDEMPOTENCY_KEY, LinkMarks, Undelivered};
use quartet_connection::MESSAGE_OVERHEAD;
use quartet_packet::{ConnAck, Packet, PacketId, PubRel, Publish, QoS, ReasonCode, encoded_len};

use super::{BridgeOutput, MqttPlan};
use crate::content::keys::{Derive, with_key};
use crate::error::{BridgeError, Stall};
use crate::search::Search;
use crate::{Hint, Record, Refusal, RefusalReason, Rejection, Shape};

/// Maximum number of messages in flight before MQTT 5.0, where a broker cannot announce its limit. This is Mosquitto's default.
const WINDOW_BEFORE_V5: usize = 20;

/// The most bytes of unanswered messages, unless there is only one. Another Quartet holds them while it has no room, and reads the pings
/// behind them. It lets one connection hold 3.75 % of its `limits.memory_mark`.
const WINDOW_BYTES: u64 = 2 << 20;

/// How many connections in a row must end at one message before the message is suspected. A single end may be the network's fault.
const ENDS: u32 = 2;

/// How long all tenants wait while the other broker is full for one. After that its refusals count as those of bad messages.
const FULL_TENANT_HOLD: Duration = Duration::from_secs(10);

/// The retry state that is kept from one connection to the next.
#[derive(Clone, Debug, Default)]
pub struct BridgeHistory {
    search: Search,
    /// The position of the first unacknowledged message when the last connection ended, and how many connections in a row have ended there.
    ended_at: (u64, u32),
    /// Messages up to this position are sent one at a time.
    careful_until: u64,
    /// The position of a message whose last try has ended the connection. The next connection makes it a dead letter with this refusal.
    at_fault: Option<(u64, Refusal)>,
    /// Whether the broker has left a message unanswered while it answered later ones. Its silence is then no sign that it is full.
    ignores_messages: bool,
    /// The tenants for which the other broker is full, each with the time until which the others wait for it.
    full_tenants: BTreeMap<String, Duration>,
    asks_for_refusals: bool,
    /// When the present connection began, measured from the runner's start.
    now: Duration,
}

impl BridgeHistory {
    /// Whether all messages in the window have failed, so that only a wider window can show whether the broker works.
    #[must_use]
    pub fn wants_later_messages(&self) -> bool {
        self.search.has_run_out
    }

    /// The position up to which the search for a good message has come.
    #[must_use]
    pub fn searched(&self) -> u64 {
        self.search.last_suspect_position()
    }

    /// Whether the next connection asks for a refusal in place of a wait, because one tenant's message has held up the others.
    #[must_use]
    pub fn asks_for_refusals(&self) -> bool {
        self.asks_for_refusals
    }

    /// Sets the time at which a connection begins, measured from the runner's start.
    pub fn set_time(&mut self, now: Duration) {
        self.now = now;
    }

    /// Records that the other broker is full for this record, and returns whether it has long been so for the record's tenant.
    fn note_full_and_check_hold(&mut self, record: &Record) -> bool {
        let Some(tenant) = record.tenant() else { return false };
        self.now >= *self.full_tenants.entry(tenant.to_owned()).or_insert(self.now + FULL_TENANT_HOLD)
    }

    /// A success of a refused tenant shows that the other broker has room again, perhaps for all.
    fn note_success(&mut self, record: &Record) {
        if !self.full_tenants.is_empty()
            && record.tenant().is_some_and(|tenant| self.full_tenants.contains_key(tenant))
        {
            self.full_tenants.clear();
            self.asks_for_refusals = false;
        }
    }

    /// A suspect is sent alone, because its answer decides which one is next.
    fn goes_alone(&self, position: u64) -> bool {
        position <= self.careful_until
            || (self.search.is_suspect(position) && !self.search.is_on_last_try(position))
    }

    fn rejected(&mut self, position: u64, rejection: Rejection) -> Option<Refusal> {
        let refusal = self.search.note_rejection(position, rejection);
        if refusal.is_none() {
            self.search.advance_round_after_failure();
        }
        refusal
    }
}

/// An open outgoing handshake, and the packet that it waits for. `PubRel` comes from the local session, and the others from the other
/// broker.
#[derive(Debug)]
struct Handshake {
    awaits: AckKind,
    /// The record, kept until the broker has received it.
    record: Option<Record>,
}

impl Handshake {
    fn unanswered_bytes(&self) -> u64 {
        self.record.as_ref().map_or(0, held_bytes)
    }
}

fn held_bytes(record: &Record) -> u64 {
    u64::from(record.message.size()) + MESSAGE_OVERHEAD
}

#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) plan: MqttPlan,
    shape: Shape,
    pub(super) connack: ConnAck,
    marks: Arc<LinkMarks>,
    /// Records that wait for a free slot in the other broker's window. The session's window bounds both this queue and `suspects`.
    waiting: VecDeque<Record>,
    pub(super) waiting_bytes: usize,
    suspects: BTreeMap<u64, Record>,
    open: BTreeMap<PacketId, Handshake>,
    unanswered_bytes: u64,
    /// The highest position that the broker has received on this connection. Deletions of retained values are left out, since they pass
    /// the messages that wait.
    received: u64,
    open_pings: u32,
    /// The position of the oldest unanswered message when the last ping was sent.
    pinged: u64,
    /// The same for the last ping that was answered. The broker has read that message.
    read: u64,
    /// Whether the broker has ended the connection for lack of room.
    pub(super) is_ended_for_room: bool,
    pub(super) is_moving: bool,
    pub(super) history: BridgeHistory,
}

impl Outgoing {
    pub(super) fn new(
        plan: MqttPlan,
        shape: Shape,
        mut connack: ConnAck,
        marks: Arc<LinkMarks>,
        mut history: BridgeHistory,
    ) -> Self {
        connack.maximum_qos = connack.maximum_qos.min(plan.maximum_qos);
        if history.search.is_round_over() {
            history.search.end_round();
        }
        let (waiting, suspects, open) = Default::default();
        Self {
            plan,
            shape,
            connack,
            marks,
            waiting,
            waiting_bytes: 0,
            suspects,
            open,
            unanswered_bytes: 0,
            received: 0,
            open_pings: 0,
            pinged: 0,
            read: 0,
            is_ended_for_room: false,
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
        self.open.insert(packet_id, Handshake { awaits: AckKind::PubComp, record: None });
        output.packets.push(Packet::PubRel(PubRel::new(packet_id)));
    }

    pub(super) fn next_size(&self) -> Option<usize> {
        Some(self.waiting.front()?.message.size() as usize)
    }

    pub(super) fn is_at_rest(&self) -> bool {
        self.open.is_empty()
    }

    /// Publishes waiting records, as far as the broker's window allows.
    pub(super) fn publish(&mut self, output: &mut BridgeOutput) {
        let window = match self.connack.receive_maximum {
            Some(maximum) => maximum.get().into(),
            None if self.plan.version.is_v5() => usize::MAX,
            None => WINDOW_BEFORE_V5,
        };
        while let Some(position) = self.waiting.front().map(Record::position)
            && self.open.len() < if self.history.goes_alone(position) { 1 } else { window }
            && !self.history.search.is_round_over()
            && !output.is_full()
            && self.waiting.front().is_some_and(|next| self.has_bytes_for(next))
            && let Some(record) = self.waiting.pop_front()
        {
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
        let packet_id = record.delivery.packet_id;
        match self.packet(&record) {
            Err(refusal) => output.dead_letters.push((record, refusal)),
            Ok(None) => {
                output.filtered += 1;
                self.leave_out(&record, Ack::FILTERED, output);
            }
            Ok(Some(publish)) if publish.qos > QoS::AtMostOnce => {
                let awaits = if publish.qos == QoS::ExactlyOnce { AckKind::PubRec } else { AckKind::PubAck };
                self.unanswered_bytes += held_bytes(&record);
                self.open.insert(packet_id, Handshake { awaits, record: Some(record) });
                output.publish(publish);
            }
            Ok(Some(publish)) => {
                // Do not resend a redelivered QoS 0 message: an earlier runner may have sent it already.
                if !record.delivery.dup || record.message.qos > QoS::AtMostOnce {
                    output.carried += 1;
                    output.publish(publish);
                }
                output.acknowledge(AckKind::Discard, packet_id);
            }
        }
    }

    fn packet(&self, record: &Record) -> Result<Option<Publish>, Refusal> {
        let Some(message) = self.plan.message(&self.shape, record).map_err(Refusal::unreadable)? else {
            return Ok(None);
        };
        let (mut publish, qos) =
            (Publish::new(message.topic, message.payload), message.qos.min(self.connack.maximum_qos));
        publish.qos = qos;
        publish.packet_id = (qos > QoS::AtMostOnce).then_some(record.delivery.packet_id);
        publish.dup = record.delivery.dup && qos > QoS::AtMostOnce;
        publish.retain = message.retain && self.connack.retain_available;
        if self.plan.version.is_v5() {
            (publish.message_expiry, publish.properties) = (message.message_expiry, message.properties);
            // A link from before 0.7.0 makes the key unique in this way. The other broker sees the link as one user.
            if record.is_key_judged
                && self.shape.keys.derive == Derive::Never
                && publish.properties.last_user_property(IDEMPOTENCY_KEY).is_some()
                && let Some(id) = record.message.id
            {
                publish.properties = with_key(&publish.properties, &format!("{id}-{}", record.position()));
            } else if publish.retain
                && self.shape.keys.derive != Derive::Never
                && let Some(key) = publish.properties.last_user_property(IDEMPOTENCY_KEY)
            {
                // Each new session sends the retained messages again. The other broker must not drop them as duplicates.
                let key = format!("{key}-{}-{}", record.position(), record.delivery.time.0);
                publish.properties = with_key(&publish.properties, &key);
            }
        }
        let largest = self.connack.maximum_packet_size.map_or(usize::MAX, |size| size.get() as usize);
        match encoded_len(&Packet::Publish(publish.clone()), self.plan.version) {
            Ok(size) if size <= largest => Ok(Some(publish)),
            _ => Err(Refusal::new(
                RefusalReason::Refused,
                "it is larger than the other broker's maximum packet size",
            )),
        }
    }

    /// Ends the handshake of a message that the broker will not get.
    pub(super) fn leave_out(&mut self, record: &Record, reason: ReasonCode, output: &mut BridgeOutput) {
        let packet_id = record.delivery.packet_id;
        self.history.search.restart_round_if_first_suspect_gone(|first| first == record.position());
        self.is_moving |= reason.is_error() && self.suspects.is_empty();
        // The broker may hold this identifier since an earlier connection. Only PUBREL frees it.
        if record.delivery.dup && record.message.qos.min(self.connack.maximum_qos) == QoS::ExactlyOnce {
            self.open.insert(packet_id, Handshake { awaits: AckKind::PubRel, record: None });
            output.propose(Ack { kind: AckKind::LeftOut, packet_id, reason });
        } else {
            output.propose(Ack { kind: AckKind::Discard, packet_id, reason });
        }
    }

    /// Handles PUBACK, PUBREC or PUBCOMP from the other broker, and ignores duplicates. Returns an error that ends the connection if the
    /// broker cannot accept the message now.
    pub(super) fn answered(
        &mut self,
        kind: AckKind,
        packet_id: PacketId,
        reason: ReasonCode,
        output: &mut BridgeOutput,
    ) -> Option<BridgeError> {
        self.open.get(&packet_id).filter(|handshake| handshake.awaits == kind)?;
        let handshake = self.open.remove(&packet_id)?;
        self.unanswered_bytes -= handshake.unanswered_bytes();
        let record = handshake.record;
        let is_tenant_full = reason == ReasonCode::QuotaExceeded
            && self.plan.isolates_tenants
            && record.as_ref().is_some_and(|record| self.history.note_full_and_check_hold(record));
        match (reason, record) {
            (ReasonCode::QuotaExceeded | ReasonCode::PacketIdentifierInUse, _) if !is_tenant_full => {
                return Some(BridgeError::RemoteFull { reason });
            }
            (_, Some(record)) if reason.is_error() => {
                self.rejected(record, reason, output);
                return None;
            }
            (_, Some(record)) => {
                self.history.note_success(&record);
                self.succeeded(&record);
            }
            (_, None) => {}
        }
        if kind == AckKind::PubRec {
            self.open.insert(packet_id, Handshake { awaits: AckKind::PubRel, record: None });
            output.acknowledge(AckKind::PubRec, packet_id);
        } else {
            output.carried += 1;
            // `Discard` ends the session's handshake at any QoS. The QoS towards the other broker may be lower than the session's.
            output.acknowledge(AckKind::Discard, packet_id);
        }
        None
    }

    fn rejected(&mut self, mut record: Record, reason: ReasonCode, output: &mut BridgeOutput) {
        use ReasonCode::{NotAuthorized, PacketTooLarge, PayloadFormatInvalid, TopicNameInvalid};
        let is_specific =
            matches!(reason, NotAuthorized | TopicNameInvalid | PayloadFormatInvalid | PacketTooLarge);
        let rejection = Rejection::new(
            if is_specific { Hint::Message } else { Hint::Open },
            format!("the other broker answers {reason:?}"),
        );
        // The rejection has freed the packet identifier at the other broker, so a retry has no DUP flag.
        (record.delivery.dup, self.is_moving) = (false, false);
        match self.history.rejected(record.position(), rejection) {
            Some(refusal) => output.dead_letters.push((record, refusal)),
            None => self.suspects.extend([(record.position(), record)]),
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
            .map(|(id, handshake)| {
                (handshake.record.as_ref().map_or(0, Record::position), *id, handshake.awaits)
            })
            .min()
    }

    fn unanswered(&self) -> impl Iterator<Item = &Record> {
        self.open.values().filter_map(|handshake| handshake.record.as_ref())
    }

    pub(super) fn note_ping(&mut self) {
        self.open_pings += 1;
        self.pinged = self.unanswered().map(Record::position).min().unwrap_or(0);
    }

    pub(super) fn note_ping_answered(&mut self) {
        self.open_pings = self.open_pings.saturating_sub(1);
        if self.open_pings == 0 {
            self.read = self.pinged;
        }
    }

    /// The oldest unanswered message, if the broker has read it and has no room for it.
    pub(super) fn held(&self) -> Option<&Record> {
        let (position, packet_id, _) = self.awaited()?;
        let is_held = position == self.read && self.received < position && !self.history.ignores_messages;
        self.open.get(&packet_id)?.record.as_ref().filter(|_| is_held)
    }

    pub(super) fn held_tenant(&self) -> Option<&str> {
        self.held().filter(|_| self.plan.spares_other_tenants && self.plan.version.is_v5())?.tenant()
    }

    pub(super) fn spare_other_tenants(&mut self, queued: &[Record]) -> Result<(), BridgeError> {
        // A broker that makes the link wait although it has asked for refusals would do so again.
        let Some(tenant) = self.held_tenant().filter(|_| !self.history.asks_for_refusals) else {
            return Ok(());
        };
        if self.unanswered().chain(&self.waiting).chain(queued).all(|record| record.tenant() == Some(tenant))
        {
            return Ok(());
        }
        let tenant = tenant.to_owned();
        self.history.full_tenants.insert(tenant.clone(), Duration::ZERO);
        self.history.asks_for_refusals = true;
        Err(BridgeError::RemoteFullForTenant { tenant })
    }

    /// Returns the retry state for the next connection. If the broker `has_closed` this one or `is_silent`, that may count against the
    /// first unacknowledged message.
    pub(super) fn into_history(self, has_closed: bool, is_silent: bool) -> BridgeHistory {
        if self.is_ended_for_room || self.held().is_some() {
            return self.history;
        }
        let Self { open, received, mut history, .. } = self;
        let positions =
            || open.values().filter_map(|handshake| handshake.record.as_ref()).map(Record::position);
        let Some((first, last)) = positions().min().zip(positions().max()) else { return history };
        let is_careful = first <= history.careful_until;
        // Do not suspect the message if the broker answers nothing at all: the broker may only be full.
        history.ignores_messages |= is_silent && received > first;
        if !(has_closed || is_silent && (is_careful && history.ignores_messages || received > first)) {
            return history;
        }
        let ends = if history.ended_at.0 == first { history.ended_at.1 + 1 } else { 1 };
        history.ended_at = (first, ends);
        if ends < ENDS && !(is_careful && history.search.is_on_last_try(first)) {
            return history;
        }
        history.ended_at = (0, 0);
        if is_careful && first == last {
            let answer = if has_closed {
                "the other broker closes the connection"
            } else {
                "the other broker does not answer"
            };
            history.at_fault =
                history.rejected(first, Rejection::new(Hint::Open, answer)).map(|refusal| (first, refusal));
        }
        // Also send the messages after the suspected one singly.
        history.careful_until = last + WINDOW_BEFORE_V5 as u64;
        history
    }
}
