//! The waiting line of a connection: its QoS 1 and 2 messages stay here, unacknowledged and in order, while there is no room for the first.
//!
//! ```text
//!   open ── a message comes back ──► AwaitsCall ── Room ──► Called ── a turn is proposed ──┬─ none are left ─► open
//!     └──── the disk is short ─► MustAsk ──┘▲                                              │
//!                                           └──────────────────────────────────────────────┘
//! ```
//! This file takes messages in. `waiting/turns.rs` proposes them, and `waiting/bound.rs` decides whether the next PUBLISH may be read.
//! All other packets pass the line, so the client is still heard. The state's side is in `quartet-broker`, `values/waiting.rs`.

mod account;
mod bound;
mod messages;
mod turns;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{
    Capability, ConnectionCommand, Credit, Delay, LineTurn, Message, Publish, PublishVerdict, ServerPacket,
    SessionSlot,
};
use quartet_packet::ReasonCode;

use self::account::Charge;
pub use self::account::{HeldAccount, HeldBytes};
use self::bound::Bound;
use self::messages::HeldMessages;
use crate::handshakes::History;
use crate::{Connection, MonotonicTime, Output};

/// Before cluster version 9 nobody is called, so the first message is tried after this time. Each try writes it to the log.
const TRY_INTERVAL: Duration = Duration::from_secs(2);

/// The size of a turn after a message has come back. It doubles with each turn that gets in, so that few messages are written in vain.
const SMALLEST_TURN: u16 = 2;

/// A connection's part in waiting for room. Most connections never wait, so the line itself is boxed.
#[derive(Debug)]
pub(crate) struct Waiting {
    account: Option<Arc<HeldAccount>>,
    /// The QoS 1 and 2 messages that are proposed, and have neither been answered nor come back.
    on_their_way: u32,
    /// The most messages of the next turn.
    turn_size: u16,
    /// Whether the PUBLISH at the front of the read buffer may be read to its end.
    is_next_admitted: bool,
    /// How often the client was reported as stalled since it last acknowledged anything.
    stalls: u8,
    line: Option<Box<Line>>,
}

impl Default for Waiting {
    fn default() -> Self {
        Self {
            account: None,
            on_their_way: 0,
            turn_size: SMALLEST_TURN,
            is_next_admitted: false,
            stalls: 0,
            line: None,
        }
    }
}

#[derive(Debug)]
struct Line {
    messages: HeldMessages,
    step: LineStep,
    /// Where the next message that comes back belongs. Those on their way are neighbours, and come back in order.
    return_place: usize,
    /// Whether the first message of a turn is on its way. A `Room` before its answer was meant for that message.
    is_first_on_its_way: bool,
    /// When the line was stopped, or a message last got in.
    moved_at: MonotonicTime,
    /// How many messages may still pass as those of a stalled client (`waiting/turns.rs`).
    stalled_messages: usize,
    bound: Bound,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LineStep {
    /// Nothing waits, and new messages are proposed. The last turn may still come back.
    Open,
    /// The state has yet to learn what the line waits for.
    MustAsk,
    AwaitsCall,
    /// Before cluster version 9: the time of the next try.
    TriesAt(MonotonicTime),
    Called(Credit),
}

/// The messages of a connection that wait for room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeldReport {
    /// How many there are at the node.
    pub messages: u64,
    /// Their bytes in the node's account.
    pub bytes: u64,
    /// When they began to wait, or one of them last got in.
    pub since: MonotonicTime,
    /// Whether the socket is not read, because the account has no room for more.
    pub is_at_bound: bool,
}

impl Waiting {
    /// Whether new messages have to join the line.
    fn is_stopped(&self) -> bool {
        self.line.as_ref().is_some_and(|line| line.step != LineStep::Open)
    }

    pub(crate) fn held_count(&self) -> usize {
        self.line.as_ref().map_or(0, |line| line.messages.len())
    }

    /// Whether this PUBLISH is a resend of a waiting message. The answer to that message is then also its answer: a second PUBACK could
    /// be taken for that of a later message with the same identifier.
    pub(crate) fn has_original_of(&self, publish: &Publish) -> bool {
        self.line.as_ref().is_some_and(|line| line.messages.has_original_of(publish, usize::MAX))
    }

    /// Drops the waiting messages, which the client still has.
    pub(crate) fn clear(&mut self) {
        self.line = None;
    }
}

impl Connection {
    /// Charges the messages that wait for room to the account of a node. Without one, only each connection is bounded.
    pub fn set_held_account(&mut self, account: Arc<HeldAccount>) {
        self.waiting.account = Some(account);
    }

    /// Describes the messages that wait for room. `None` if the client's messages do not wait.
    #[must_use]
    pub fn held(&self) -> Option<HeldReport> {
        let line = self.waiting.line.as_ref().filter(|line| line.step != LineStep::Open)?;
        Some(HeldReport {
            messages: u64::try_from(line.messages.len()).unwrap_or(u64::MAX),
            bytes: line.messages.charge.bytes(),
            since: line.moved_at,
            is_at_bound: line.bound.is_reached(),
        })
    }

    /// Whether the client has asked for a refusal in place of a wait.
    pub(crate) fn is_refused_when_full(&self) -> bool {
        self.client.as_ref().is_some_and(|client| client.is_refused_when_full)
    }

    fn calls_waiters(&self) -> bool {
        self.facts.has(Capability::WaitingLine)
    }

    /// Returns the line, which is no longer open. If it was, it goes to `step`.
    fn stop_line(&mut self, now: MonotonicTime, step: LineStep) -> &mut Line {
        let tenant = self.tenant.as_ref().map(|client| &client.tenancy.held);
        let account =
            self.waiting.account.get_or_insert_with(|| Arc::new(HeldAccount::new(bound::OWN_ACCOUNT)));
        let line = self.waiting.line.get_or_insert_with(|| {
            let tenant = Arc::clone(tenant.unwrap_or(account.share_without_tenant()));
            Box::new(Line {
                messages: HeldMessages::new(Charge::new(Arc::clone(account), tenant)),
                step: LineStep::Open,
                return_place: 0,
                is_first_on_its_way: false,
                moved_at: now,
                stalled_messages: 0,
                bound: Bound::default(),
            })
        });
        if line.step == LineStep::Open {
            line.step = step;
        }
        line
    }

    /// The step of a line that the node stops by itself.
    fn first_step(&self, now: MonotonicTime) -> LineStep {
        if self.calls_waiters() { LineStep::MustAsk } else { LineStep::TriesAt(now.plus(TRY_INTERVAL)) }
    }

    /// Proposes a new QoS 1 or 2 message, or adds it to the line. `was_open` says whether its identifier had a QoS 2 handshake.
    #[inline]
    pub(crate) fn propose_or_hold(
        &mut self,
        now: MonotonicTime,
        session: SessionSlot,
        mut publish: Publish,
        was_open: bool,
        outputs: &mut Vec<Output>,
    ) {
        if self.is_refused_when_full() {
            publish.marks.is_refused_when_full = self.calls_waiters();
            return self.propose_message(session, publish, outputs);
        }
        // Nothing goes into the log of a short disk, unless it makes room or has no payload to store.
        let waits_for_disk = self.facts.is_short_of_disk
            && publish.verdict == PublishVerdict::Admit
            && !was_open
            && !makes_room(&publish.message);
        if !self.waiting.is_stopped() && !waits_for_disk {
            return self.propose_message(session, publish, outputs);
        }

        let may_pass = self.may_pass_line(&publish);
        let line = self.stop_line(now, self.first_step(now));
        // It may repeat a message that has got in. Behind the line, the PUBREL would overtake it, and it would be published again.
        if was_open && !line.messages.has_id(publish.packet_id) {
            line.return_place = line.messages.len();
            return self.propose_message(session, publish, outputs);
        }
        // A client that only had to ask, since the account is full, has not waited.
        if !matches!(line.step, LineStep::Called(_)) || line.messages.len() > 0 {
            line.messages.charge.count_new_message();
        }
        let qos = publish.message.qos;
        let packet_id = publish.packet_id;
        line.messages.insert(usize::MAX, now, publish.detach(), may_pass);
        self.handshakes.note_history(packet_id, qos, History::Held);
    }

    fn propose_message(&mut self, session: SessionSlot, publish: Publish, outputs: &mut Vec<Output>) {
        self.waiting.on_their_way += 1;
        self.in_flight.owe_command();
        self.propose(session, ConnectionCommand::Publish(publish), outputs);
    }

    /// A deletion may be what makes room for the others. It passes them, unless it would overtake a message for its own topic.
    fn may_pass_line(&self, publish: &Publish) -> bool {
        let Some(line) = &self.waiting.line else { return false };
        self.calls_waiters()
            && publish.marks.turn == LineTurn::None
            && publish.message.retain
            && publish.message.payload.is_empty()
            && line.messages.len() > 0
            && !line.messages.has_topic(&publish.message.topic)
    }

    /// QoS 0 never waits, so a retained one overtakes the line. The older values there must not replace it.
    pub(crate) fn note_retained_qos0(&mut self, message: &Message) {
        if self.calls_waiters()
            && let Some(line) = &mut self.waiting.line
        {
            line.messages.outdate_retained(&message.topic);
        }
    }

    /// Handles the packets that concern only the line, and returns the others.
    #[inline]
    pub(crate) fn pass_through_line(
        &mut self,
        now: MonotonicTime,
        packet: ServerPacket,
    ) -> Option<ServerPacket> {
        if let ServerPacket::PubAck(..) | ServerPacket::PubRec(..) = packet {
            return Some(self.note_message_answered(now, packet));
        }
        if let ServerPacket::Held(publish) = packet {
            self.take_back(now, *publish, LineStep::AwaitsCall);
        } else if let ServerPacket::Deferred { publish, is_first } = packet {
            self.take_back_deferred(now, *publish, is_first);
        } else if let ServerPacket::Room(credit) = packet {
            self.note_call(credit);
        } else {
            return Some(packet);
        }
        None
    }

    /// Before cluster version 9, a resend passes its waiting original if it finds room. The original then has to reach the state before
    /// the client's PUBREL does, or it would be a new message.
    pub(crate) fn follow_resend(
        &mut self,
        now: MonotonicTime,
        session: SessionSlot,
        answer: &ServerPacket,
        outputs: &mut Vec<Output>,
    ) {
        if let Some(line) = &mut self.waiting.line
            && matches!(line.step, LineStep::TriesAt(_))
            && let ServerPacket::PubRec(packet_id, _) = answer
            && line.messages.first().is_some_and(|first| first.packet_id() == Some(*packet_id))
            && let Some(original) = line.messages.remove(0)
        {
            line.return_place = line.return_place.saturating_sub(1);
            self.propose_message(session, original.into_command(now, None), outputs);
        }
    }

    fn note_message_answered(&mut self, now: MonotonicTime, mut answer: ServerPacket) -> ServerPacket {
        // Before cluster version 9, a queue with the rule `refuse` takes the message of an MQTT 3.x client, and asks it to slow down.
        if let ServerPacket::PubAck(_, reason) | ServerPacket::PubRec(_, reason) = &mut answer
            && *reason == ReasonCode::QuotaExceeded
            && !self.is_v5()
        {
            *reason = ReasonCode::Success;
            self.try_later(now);
        }
        if let Some(line) = &mut self.waiting.line {
            line.moved_at = now;
        }
        self.note_message_arrived();
        answer
    }

    /// Takes a message back for which there is no room.
    #[cold]
    fn take_back(&mut self, now: MonotonicTime, publish: Publish, step: LineStep) {
        self.in_flight.command_answered(&mut self.faults);
        let Some(packet_id) = publish.packet_id else { return };
        let qos = publish.message.qos;
        let has_waited = self.handshakes.history(publish.packet_id, qos) != History::New;
        if publish.marks.turn != LineTurn::Aside {
            self.waiting.turn_size = SMALLEST_TURN;
        }
        let may_pass = self.may_pass_line(&publish);
        let line = self.stop_line(now, step);
        if line.messages.has_original_of(&publish, line.return_place) {
            self.forget_resend(packet_id, qos);
        } else {
            if !has_waited {
                line.messages.charge.count_new_message();
            }
            line.messages.insert(line.return_place, now, publish, may_pass);
            line.return_place += 1;
            self.handshakes.note_history(Some(packet_id), qos, History::Returned);
        }
        self.note_message_arrived();
    }

    /// Like `take_back`, before cluster version 9. The state then knows the first message only by its packet identifier.
    #[cold]
    fn take_back_deferred(&mut self, now: MonotonicTime, publish: Publish, is_first: bool) {
        let line = self.try_later(now);
        let place = line.return_place;
        let goes_first =
            is_first && line.messages.first().is_some_and(|first| first.packet_id() != publish.packet_id);
        if goes_first {
            line.return_place = 0;
        }
        self.take_back(now, publish, LineStep::Open);
        if goes_first
            && self.waiting.on_their_way > 0
            && let Some(line) = &mut self.waiting.line
        {
            line.return_place = place + 1;
        }
    }

    fn try_later(&mut self, now: MonotonicTime) -> &mut Line {
        let step = LineStep::TriesAt(now.plus(TRY_INTERVAL));
        let line = self.stop_line(now, step);
        if !matches!(line.step, LineStep::TriesAt(_)) {
            line.step = step;
        }
        line
    }

    /// Call this when a proposed message has been answered or has come back.
    fn note_message_arrived(&mut self) {
        let waiting = &mut self.waiting;
        waiting.on_their_way = waiting.on_their_way.saturating_sub(1);
        let Some(line) = &mut waiting.line else { return };
        line.is_first_on_its_way = false;
        if waiting.on_their_way > 0 {
            return;
        }
        line.return_place = 0;
        line.bound.look_again();
        // Once a PUBLISH was skipped, all later ones have to be, or they would overtake its resend.
        if line.step == LineStep::Open && !line.bound.has_reservation() && !line.bound.has_client_left() {
            waiting.line = None;
        }
    }

    fn note_call(&mut self, credit: Credit) {
        if let Some(line) = &mut self.waiting.line
            && line.step != LineStep::Open
            && !line.is_first_on_its_way
        {
            line.step = LineStep::Called(credit);
            line.bound.look_again();
        }
    }
}

/// Whether a message deletes a retained value or cancels a delayed message.
pub(crate) fn makes_room(message: &Message) -> bool {
    message.retain && message.payload.is_empty()
        || Delay::of(&message.topic).is_some_and(|delay| delay.cancels())
}
