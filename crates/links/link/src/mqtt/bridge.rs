//! One connection of a link to another broker. Packets pass between the link's session and that broker with the same identifiers, so
//! all state of their handshakes is in the log:
//!
//! ```text
//!   out:  session ── PUBLISH 7 ──► broker ── PUBREC 7 ──► commit ── PUBREL 7 ──► broker ── PUBCOMP 7 ──► commit
//!   in:   broker ── PUBLISH 3 ──► commit ── PUBREC 3 ──► broker ── PUBREL 3 ──► commit ── PUBCOMP 3 ──► broker
//! ```
//! A side without room leaves the PUBLISH unanswered, and the connection stays. `line.rs` holds what this cluster has no room for.

mod receiving;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{AckKind, LinkMarks, ServerPacket, Undelivered};
use quartet_packet::{
    ConnAck, Packet, PacketId, PacketType, PingReq, Publish, ReasonCode, Topic, TopicFilter, Utf8String,
};

use super::incoming::{Findings, Unkept};
use super::line::Line;
use super::outgoing::Outgoing;
use super::subscribing::Subscribing;
use super::terms::Terms;
use super::verdict::Reply;
use super::{Awaited, BridgeHistory, BridgeOutput, HeldAccount, MqttPlan, Transit};
use crate::error::{BridgeError, Stall};
use crate::{Record, SessionEvent, Shape};

/// The bridge asks for more records while fewer than this many bytes wait to be sent. That keeps the network busy until the next records
/// are read.
const WAITING_BYTES: usize = 4 << 20;

/// The state machine of one connection to another broker. It does no I/O.
#[derive(Debug)]
pub struct Bridge {
    outgoing: Outgoing,
    /// Records are published only while none of its packets is open, so that no packet identifier is used twice.
    subscribing: Subscribing,
    /// QoS 2 identifiers from an earlier connection that the other broker has forgotten. They are released locally, and the broker gets no
    /// PUBCOMP.
    forgotten: BTreeSet<PacketId>,
    /// The identifiers of this connection's incoming messages, until their PUBACK or PUBREL, each with the message's size.
    received: BTreeMap<PacketId, usize>,
    /// Why those of them are refused that the session has not answered yet. They count only once they are kept.
    refusals: BTreeMap<PacketId, String>,
    /// The message that an operator has given up.
    skipped: Option<Unkept>,
    line: Line,
    /// The number of the other broker's PUBRELs and QoS 0 messages that the link's session has not answered yet.
    unanswered: usize,
    answers: u64,
    /// Set when this cluster has refused a message, which the broker resends only on a new connection. No new handshake begins, and the
    /// open ones are completed, so that their messages are not resent too.
    full: Option<BridgeError>,
    output: BridgeOutput,
}

impl Bridge {
    /// Creates the bridge after the other broker's CONNACK. `unreleased` are the incoming QoS 2 identifiers that await PUBREL. `free` is an
    /// unused identifier for SUBSCRIBE and UNSUBSCRIBE. `account` is charged for the incoming messages that wait for room.
    #[must_use]
    #[expect(
        clippy::too_many_arguments,
        reason = "they come from the plan, the other broker, the session and the node"
    )]
    pub fn new(
        plan: MqttPlan,
        shape: Shape,
        connack: ConnAck,
        unreleased: Vec<PacketId>,
        free: PacketId,
        marks: Arc<LinkMarks>,
        mut history: BridgeHistory,
        account: &Arc<HeldAccount>,
    ) -> Self {
        let (session_present, state_topic) = (connack.session_present, plan.state_topic.clone());
        let retain = plan.retains && connack.retain_available;
        let terms = Terms::new(plan.version, &connack);
        history.written.begin_connection(session_present, terms.window);
        let mut bridge = Self {
            subscribing: Subscribing::new(&plan),
            outgoing: Outgoing::new(plan, shape, terms, marks, history),
            forgotten: BTreeSet::new(),
            received: BTreeMap::new(),
            refusals: BTreeMap::new(),
            skipped: None,
            line: Line::new(account),
            unanswered: 0,
            answers: 0,
            full: None,
            output: BridgeOutput::default(),
        };
        if !session_present {
            unreleased.into_iter().for_each(|packet_id| bridge.forget(packet_id));
        }
        if let Some(topic) = state_topic {
            bridge.output.send(Packet::Publish(Publish { retain, ..Publish::new(topic, "1".into()) }));
        }
        // Subscribe even if the session is present: the runner that created it may have died before its SUBSCRIBE.
        bridge.change_subscriptions(free);
        bridge
    }

    /// Lets the bridge acknowledge and drop this message when it comes again, if an operator has skipped it.
    pub fn skip(&mut self, noted: Unkept) {
        self.skipped = Some(noted).filter(|noted| noted.is_skipped);
    }

    /// Takes the output that has accumulated since the last call.
    pub fn take_output(&mut self) -> BridgeOutput {
        if self.full.is_none() {
            self.line.advance(&mut self.output.commands);
        }
        std::mem::take(&mut self.output)
    }

    /// The number of the broker's packets that are on their way through the log.
    #[must_use]
    pub fn unanswered(&self) -> usize {
        self.unanswered + self.line.on_their_way()
    }

    /// The number of the broker's packets that have passed the log.
    #[must_use]
    pub fn answers(&self) -> u64 {
        self.answers
    }

    /// Sets the time since the runner's start.
    pub fn set_time(&mut self, now: Duration) {
        self.line.set_time(now);
        self.outgoing.history.now = now;
    }

    /// The topic of the first incoming message that waits for room here, and for how long none has got in.
    #[must_use]
    pub fn incoming_wait(&self) -> Option<(&Topic, Duration)> {
        self.line.wait()
    }

    /// Whether so many incoming messages wait that the socket has to stay unread.
    #[must_use]
    pub fn is_line_full(&self) -> bool {
        self.line.is_full()
    }

    /// Sends PINGREQ.
    pub fn ping(&mut self) {
        self.outgoing.note_ping();
        self.output.packets.push(Packet::PingReq(PingReq));
    }

    /// What is on its way to the broker and back.
    pub fn transit(&mut self) -> &mut Transit {
        &mut self.outgoing.transit
    }

    /// Whether the broker makes the link wait: it has answered a ping that followed the [awaited](Self::awaited) PUBLISH, and no later
    /// message.
    #[must_use]
    pub fn is_made_to_wait(&self) -> bool {
        self.is_subscribed() && self.outgoing.held().is_some()
    }

    /// Whether the link keeps tenants apart, and is made to wait for a tenant's message.
    #[must_use]
    pub fn waits_for_tenant(&self) -> bool {
        self.outgoing.held_tenant().is_some()
    }

    /// Ends the connection if another tenant's message waits behind that one, here or among `queued`. The broker holds a whole connection,
    /// so the next one [asks for refusals](BridgeHistory::asks_for_refusals).
    ///
    /// # Errors
    /// Why the connection must end.
    pub fn spare_other_tenants(&mut self, queued: &[Record]) -> Result<(), BridgeError> {
        self.outgoing.spare_other_tenants(queued)
    }

    /// Why the connection must end once the output is written. The next one continues from the log.
    #[must_use]
    pub fn disconnect_reason(&self) -> Option<BridgeError> {
        self.full.clone().filter(|_| self.outgoing.is_at_rest() && self.unanswered() == 0)
    }

    /// Whether the broker has answered all of the link's subscriptions.
    #[must_use]
    pub fn is_subscribed(&self) -> bool {
        self.subscribing.awaited().is_none()
    }

    /// Handles an event of the session.
    pub fn session_event(&mut self, event: SessionEvent) {
        match event {
            SessionEvent::Record(record) => self.outgoing.push(record),
            SessionEvent::Answer(ServerPacket::PubRel(packet_id, _)) => {
                self.outgoing.release(packet_id, &mut self.output)
            }
            SessionEvent::Answer(ServerPacket::Held(publish)) => self.line.take_back(*publish),
            SessionEvent::Answer(ServerPacket::Room(credit)) => self.line.note_call(credit),
            SessionEvent::Answer(answer) => self.answer(&answer),
        }
    }

    /// Whether the bridge needs more records to send: less than `WAITING_BYTES` are waiting.
    #[must_use]
    pub fn wants_records(&self) -> bool {
        self.outgoing.waiting_bytes < WAITING_BYTES
    }

    /// The size of the next message that waits to be published.
    #[must_use]
    pub fn next_size(&self) -> Option<usize> {
        self.outgoing.next_size()
    }

    /// Handles a packet of the broker.
    ///
    /// # Errors
    /// Why the connection must end.
    pub fn packet(&mut self, packet: Packet) -> Result<(), BridgeError> {
        match packet {
            Packet::Publish(publish) => self.receive(publish, Findings::default())?,
            Packet::PubRel(pubrel) => self.release(pubrel.packet_id),
            Packet::PubAck(ack) => {
                self.note_answer((AckKind::PubAck, ack.packet_id), (ack.reason, ack.reason_string.as_ref()))
            }
            Packet::PubRec(ack) => {
                self.note_answer((AckKind::PubRec, ack.packet_id), (ack.reason, ack.reason_string.as_ref()))
            }
            Packet::PubComp(ack) => self.note_answer((AckKind::PubComp, ack.packet_id), (ack.reason, None)),
            Packet::SubAck(suback) => {
                self.subscribing.note_suback(&suback, &mut self.outgoing.terms);
                self.change_subscriptions(suback.packet_id);
            }
            Packet::UnsubAck(unsuback) => {
                self.subscribing.note_unsuback(&unsuback);
                self.change_subscriptions(unsuback.packet_id);
            }
            Packet::PingResp(_) => self.outgoing.note_ping_answered(),
            Packet::Disconnect(end) => {
                let reply = Reply::new(PacketType::Disconnect, end.reason, false, end.reason_string.as_ref())
                    .referring_to(end.server_reference.as_ref());
                self.outgoing.disconnect = Some(reply.clone());
                return Err(BridgeError::Disconnected { reply });
            }
            other => return Err(BridgeError::UnexpectedPacket { packet_type: other.packet_type() }),
        }
        Ok(())
    }

    /// Publishes waiting records, as far as the broker's window allows.
    pub fn publish_waiting(&mut self) {
        if self.is_subscribed() && self.full.is_none() {
            self.outgoing.publish(&mut self.output);
        }
    }

    /// Reports that this record from [`BridgeOutput::dead_letters`] is committed to the log, which ends its handshake.
    pub fn dead_letter(&mut self, record: &Record) {
        self.outgoing.leave_out(record, Undelivered::Refused.code(), &mut self.output);
    }

    /// Whether messages were rejected, and no later message is in flight to test the broker. Call
    /// [`no_later_message`](Self::no_later_message) if that lasts.
    #[must_use]
    pub fn is_in_doubt(&self) -> bool {
        self.outgoing.is_in_doubt()
    }

    /// Whether no message has failed since the last one succeeded or became a dead letter.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        self.outgoing.is_moving
    }

    /// Reports that no new message has arrived to test the broker after a rejection. If the link is stalled, returns why; then call
    /// [`try_again`](Self::try_again) after a pause.
    pub fn no_later_message(&mut self) -> Option<Stall> {
        self.outgoing.no_later_message(&mut self.output)
    }

    /// The retry state so far.
    #[must_use]
    pub fn history(&self) -> &BridgeHistory {
        &self.outgoing.history
    }

    /// Sends the rejected messages again.
    pub fn try_again(&mut self) {
        self.outgoing.try_again();
    }

    /// The answer of the broker that the link has waited for longest.
    #[must_use]
    pub fn awaited(&self) -> Option<Awaited> {
        if let Some(filter) = self.subscribing.awaited() {
            return Some(Awaited::Subscription(filter.clone()));
        }
        let (position, packet_id, kind) = self.outgoing.awaited()?;
        Some(match kind {
            AckKind::PubRec => Awaited::PubRec { position },
            AckKind::PubAck => Awaited::PubAck { position },
            _ => Awaited::PubComp(packet_id),
        })
    }

    /// Returns the retry state for the next connection. `has_closed` means that the broker closed this connection.
    #[must_use]
    pub fn into_history(self, has_closed: bool) -> BridgeHistory {
        self.outgoing.into_history(has_closed)
    }

    /// What the broker has granted, and the pace that its objections allow.
    #[must_use]
    pub fn describe_terms(&self) -> String {
        match self.outgoing.history.pace.rate() {
            _ if self.outgoing.holds_retained => {
                format!(
                    "{}; the link reads the retained messages there before it sends its own",
                    self.outgoing.terms
                )
            }
            Some(rate) => {
                format!("{}; the link has slowed down to {rate:.1} messages a second", self.outgoing.terms)
            }
            None => self.outgoing.terms.to_string(),
        }
    }

    /// Where messages pass with less than the link's definition asks for.
    #[must_use]
    pub fn shortfall(&self) -> Option<String> {
        let Outgoing { terms, plan, .. } = &self.outgoing;
        let all = [self.outgoing.shortfall(), terms.lower_grant(plan), self.subscribing.not_ended.clone()];
        all.into_iter().flatten().reduce(|all, next| format!("{all}; {next}"))
    }

    /// Why messages do not pass, in one direction or both, although the connection stays. An objection of the broker counts once it has
    /// lasted for `patience`.
    #[must_use]
    pub fn obstacle(&self, patience: Duration) -> Option<String> {
        self.outgoing.obstacle(patience).or_else(|| self.subscribing.refusal())
    }

    /// The position that must be stored under [`BridgeHistory::RESERVATION_NOTE`], and then given to
    /// [`note_reservation`](Self::note_reservation).
    #[must_use]
    pub fn wanted_reservation(&self) -> Option<u64> {
        self.outgoing.wanted_reservation()
    }

    /// Lets the bridge write up to this position.
    pub fn note_reservation(&mut self, until: u64) {
        let history = &mut self.outgoing.history;
        history.written.note_reservation(until, history.now);
    }

    /// When the pace lets the next message go, if it holds one back.
    #[must_use]
    pub fn paced_until(&self) -> Option<Duration> {
        self.outgoing.paced_until()
    }

    /// Whether the broker has answered a ping that followed the oldest unanswered PUBLISH.
    #[must_use]
    pub fn has_read_oldest(&self) -> bool {
        self.is_subscribed() && self.outgoing.has_read_oldest()
    }

    /// Slows down and sends messages again, if the broker may have discarded them.
    ///
    /// # Errors
    /// Why the connection must end for that.
    pub fn resend_if_overdue(&mut self) -> Result<(), BridgeError> {
        self.outgoing.resend_if_overdue()
    }

    /// Subscribes to the refused filters again, if there are any. `free` is an identifier that no record of the bridge has.
    pub fn retry_filters(&mut self, free: PacketId) {
        if self.is_subscribed() {
            self.subscribing.try_refused_again();
            self.change_subscriptions(free);
        }
    }

    /// Asks the broker for its retained messages on these topics. Call it only while the bridge [is subscribed](Self::is_subscribed).
    pub fn look_up_retained(&mut self, topics: Vec<TopicFilter>, free: PacketId) {
        self.subscribing.add_lookups(topics);
        self.change_subscriptions(free);
    }

    /// Lets retained messages, and all behind them, wait for the end of a [`Meeting`](super::Meeting).
    pub fn hold_retained(&mut self) {
        self.outgoing.holds_retained = true;
    }

    /// Ends that wait. `revise` may change the RETAIN flag of each record.
    pub fn release_retained(&mut self, revise: impl FnMut(&mut Record)) {
        self.outgoing.holds_retained = false;
        self.outgoing.waiting.iter_mut().for_each(revise);
    }

    fn note_answer(&mut self, packet: (AckKind, PacketId), reason: (ReasonCode, Option<&Utf8String>)) {
        self.outgoing.note_answer(packet, reason, &mut self.output);
    }

    fn change_subscriptions(&mut self, packet_id: PacketId) {
        let Outgoing { plan, terms, .. } = &self.outgoing;
        self.output.packets.extend(self.subscribing.open_next(packet_id, plan, terms));
    }
}
