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
mod departed;
mod messages;
mod on_their_way;
mod stalls;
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

pub use self::account::{HeldAccount, HeldBytes};
use self::bound::Bound;
pub use self::messages::{HeldMessage, HeldMessages, MESSAGE_OVERHEAD, TurnSize};
pub use self::on_their_way::OnTheirWay;
use self::stalls::Stalls;
use crate::handshakes::History;
use crate::{Connection, MonotonicTime, Output};

/// Before cluster version 9 nobody is called, so the first message is tried after this time. Each try writes it to the log.
const TRY_INTERVAL: Duration = Duration::from_secs(2);

/// A connection's part in waiting for room. Most connections never wait, so the line itself is boxed.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    on_their_way: OnTheirWay,
    turn_size: TurnSize,
    /// Whether the PUBLISH at the front of the read buffer may be read to its end.
    is_next_admitted: bool,
    stalls: Stalls,
    line: Option<Box<Line>>,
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
    /// How many messages may still pass as those of a stalled client (`waiting/stalls.rs`).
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

    /// Whether this PUBLISH needs no answer of its own ([`HeldMessages::is_resend`]).
    pub(crate) fn has_original_of(&self, publish: &Publish) -> bool {
        self.line.as_ref().is_some_and(|line| line.messages.is_resend(publish))
    }

    /// Drops the waiting messages, which the client still has.
    pub(crate) fn clear(&mut self) {
        self.line = None;
    }

    /// Whether the client's messages have been let past a limit since it last acknowledged anything, and it has stalled again.
    pub(crate) fn was_freed_in_vain(&self) -> bool {
        self.stalls.is_repeated()
    }

    /// Tells the node's account of the messages on their way.
    #[inline]
    pub(crate) fn report_bytes(&mut self) {
        self.on_their_way.report_bytes();
    }

    /// Drops what the line no longer needs, and the line itself if it is idle. No message may be on its way.
    fn tidy_line(&mut self, now: MonotonicTime) {
        let Some(line) = &mut self.line else { return };
        if line.bound.is_paused() {
            line.messages.note_unread(now);
        }
        line.messages.forget_departed(now);
        if line.step == LineStep::Open
            && line.bound.is_idle()
            && line.messages.forgets_departed_at().is_none()
        {
            self.line = None;
        }
    }
}

impl Connection {
    /// Charges the messages that wait for room to the account of a node. Without one, only each connection is bounded.
    pub fn set_held_account(&mut self, account: Arc<HeldAccount>) {
        self.waiting.on_their_way = OnTheirWay::new(account);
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
        let account = self
            .waiting
            .on_their_way
            .account
            .get_or_insert_with(|| Arc::new(HeldAccount::new(bound::OWN_ACCOUNT)));
        let line = self.waiting.line.get_or_insert_with(|| {
            Box::new(Line {
                messages: HeldMessages::new(account, tenant),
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
        let waits = !matches!(line.step, LineStep::Called(_));
        let qos = publish.message.qos;
        let packet_id = publish.packet_id;
        line.messages.insert(usize::MAX, now, publish.detach(), may_pass);
        if waits {
            line.messages.count_new_message();
            self.handshakes.note_history(packet_id, qos, History::Held);
        }
    }

    fn propose_message(&mut self, session: SessionSlot, publish: Publish, outputs: &mut Vec<Output>) {
        self.waiting.on_their_way.add_message(publish.message.size());
        self.in_flight.owe_command();
        self.propose(session, ConnectionCommand::Publish(publish), outputs);
    }

    fn may_pass_line(&self, publish: &Publish) -> bool {
        self.calls_waiters() && self.waiting.line.as_ref().is_some_and(|line| line.messages.may_pass(publish))
    }

    /// QoS 0 never waits, so a retained one overtakes the line. The older values there must not replace it.
    pub(crate) fn note_retained_qos0(&mut self, message: &Message, is_proposed: bool) {
        if !self.calls_waiters() {
            return;
        }
        if is_proposed {
            self.waiting.on_their_way.note_retained_qos0(&message.topic);
        }
        if let Some(line) = &mut self.waiting.line {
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
        self.note_message_arrived(now);
        answer
    }

    /// Takes a message back for which there is no room.
    #[cold]
    fn take_back(&mut self, now: MonotonicTime, mut publish: Publish, step: LineStep) {
        self.in_flight.command_answered(&mut self.faults);
        let Some(packet_id) = publish.packet_id else { return };
        let qos = publish.message.qos;
        let history = self.handshakes.history(publish.packet_id, qos);
        let has_waited = history != History::New;
        if publish.marks.turn != LineTurn::Aside {
            self.waiting.turn_size = TurnSize::default();
        }
        self.waiting.on_their_way.outdate_if_overtaken(&mut publish);
        let may_pass = self.may_pass_line(&publish);
        let begins_wait = !has_waited && !self.waiting.is_stopped();
        let line = self.stop_line(now, step);
        if begins_wait {
            line.moved_at = now;
        }
        if history != History::Returned && line.messages.charge.is_overdrawn() {
            line.bound.end_at(now);
        }
        if line.messages.has_original_of(&publish, line.return_place) {
            self.forget_resend(packet_id, qos);
        } else {
            if !has_waited {
                line.messages.count_new_message();
            }
            line.messages.insert(line.return_place, now, publish, may_pass);
            line.return_place += 1;
            self.handshakes.note_history(Some(packet_id), qos, History::Returned);
        }
        self.note_message_arrived(now);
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
            && !self.waiting.on_their_way.is_empty()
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
    fn note_message_arrived(&mut self, now: MonotonicTime) {
        let waiting = &mut self.waiting;
        waiting.on_their_way.note_arrival();
        let Some(line) = &mut waiting.line else { return };
        line.is_first_on_its_way = false;
        if !waiting.on_their_way.is_empty() {
            return;
        }
        line.return_place = 0;
        waiting.tidy_line(now);
        if let Some(line) = &mut waiting.line {
            line.bound.look_again();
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
