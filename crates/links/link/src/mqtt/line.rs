//! The other broker's messages while this cluster has no room for them. They stay here, unacknowledged and in order, and are proposed in
//! turns, as a client's are (`broker/values/waiting.rs`).

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use quartet_broker::{
    Credit, LINK_WINDOW_BYTES, LineTurn, Message, MessageOutline, Publish, PublishMarks, PublishVerdict,
};
use quartet_packet::{PacketId, Topic, Utf8String};

use super::{BridgeCommand, MESSAGE_OVERHEAD};

/// The size of a turn after a message has come back. It doubles with each turn that gets in, so that few messages are written in vain.
const SMALLEST_TURN: u32 = 2;

/// The most bytes of one turn, unless its first message has more. A large log entry delays clients.
const TURN_BYTES: u64 = 256 << 10;

/// A message of the other broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incoming {
    /// The packet identifier that the other broker has chosen; `None` at QoS 0.
    pub packet_id: Option<PacketId>,
    /// The message's DUP flag. After a restart, Mosquitto publishes messages again that it has released.
    pub dup: bool,
    /// The message, with its topic translated for this cluster.
    pub message: Message,
    /// Whether the message is published here.
    pub verdict: PublishVerdict,
    /// What a resend of this message at QoS 1 is known by.
    pub key: Option<Utf8String>,
    /// How it stands to the messages that wait.
    pub marks: PublishMarks,
}

#[derive(Debug)]
struct Held {
    incoming: Incoming,
    expires_at: Option<Duration>,
    /// Whether it deletes a retained value, and is still to be tried ahead of the others.
    may_pass: bool,
}

impl Held {
    fn size(&self) -> u64 {
        self.incoming.message.size().into()
    }

    fn has_expired(&self, now: Duration) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }

    fn outline(&self) -> MessageOutline {
        let mut outline = MessageOutline::of(&self.incoming.message, self.incoming.key.is_some());
        outline.retain &= !self.incoming.marks.is_outdated;
        outline
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Step {
    /// Nothing waits, and new messages are proposed. The last turn may still come back.
    #[default]
    Open,
    AwaitsCall,
    Called(Credit),
}

#[derive(Debug, Default)]
pub(super) struct Line {
    held: VecDeque<Held>,
    bytes: u64,
    /// How many of `held` may pass.
    passing: usize,
    step: Step,
    /// The QoS 1 and 2 messages that are proposed, and have neither been answered nor come back.
    on_their_way: usize,
    /// Where the next message that comes back belongs. Those on their way are neighbours, and come back in order.
    return_place: usize,
    /// Whether the first message of a turn is on its way. A call before its answer was meant for that message.
    is_first_on_its_way: bool,
    turn_size: u32,
    /// When the line was stopped, or a message last got in.
    moved_at: Duration,
    pub(super) now: Duration,
}

impl Line {
    pub(super) fn on_their_way(&self) -> usize {
        self.on_their_way
    }

    /// Whether no more messages fit, so that the socket has to stay unread.
    pub(super) fn is_full(&self) -> bool {
        self.bytes >= LINK_WINDOW_BYTES
    }

    /// The topic of the first waiting message, and for how long no message has got in.
    pub(super) fn wait(&self) -> Option<(&Topic, Duration)> {
        Some((&self.held.front()?.incoming.message.topic, self.now.saturating_sub(self.moved_at)))
    }

    /// Proposes a QoS 1 or 2 message, or puts it behind those that wait.
    pub(super) fn propose_or_hold(&mut self, incoming: Incoming, commands: &mut Vec<BridgeCommand>) {
        if self.step == Step::Open {
            self.on_their_way += 1;
            commands.push(BridgeCommand::Publish(incoming));
        } else {
            self.insert(self.held.len(), Incoming { message: incoming.message.detach(), ..incoming });
        }
    }

    /// QoS 0 never waits, so a retained one overtakes the line. The older values there must not replace it.
    pub(super) fn outdate_retained(&mut self, topic: &Topic) {
        for Held { incoming, .. } in &mut self.held {
            incoming.marks.is_outdated |= incoming.message.retain && incoming.message.topic == *topic;
        }
    }

    /// Takes a message back for which there is no room.
    pub(super) fn take_back(&mut self, publish: Publish) {
        let Publish { packet_id, dup, message, verdict, key, marks, connection: _, session: _ } = publish;
        if self.step == Step::Open {
            self.step = Step::AwaitsCall;
            self.moved_at = self.now;
        }
        self.turn_size = SMALLEST_TURN;
        let key = key.map(|key| *key);
        self.insert(self.return_place, Incoming { packet_id, dup, message, verdict, key, marks });
        self.return_place += 1;
        self.note_arrival();
    }

    pub(super) fn note_answer(&mut self) {
        self.moved_at = self.now;
        self.note_arrival();
    }

    pub(super) fn note_call(&mut self, credit: Credit) {
        if self.step != Step::Open && !self.is_first_on_its_way {
            self.step = Step::Called(credit);
        }
    }

    /// Proposes what may be proposed now.
    pub(super) fn advance(&mut self, commands: &mut Vec<BridgeCommand>) {
        let Some(first) = self.held.front().filter(|_| self.on_their_way == 0) else { return };
        match self.step {
            Step::Called(credit) => self.propose_turn(credit, commands),
            _ if first.has_expired(self.now) => self.propose_turn(Credit { messages: 0, bytes: 0 }, commands),
            Step::Open | Step::AwaitsCall => self.propose_deletion(commands),
        }
    }

    fn propose_turn(&mut self, credit: Credit, commands: &mut Vec<BridgeCommand>) {
        let mut messages_left = credit.messages.min(self.turn_size);
        let mut bytes_left = credit.bytes.min(TURN_BYTES);
        self.turn_size = self.turn_size.saturating_mul(2);
        let mut turn = LineTurn::First;
        while let Some(held) = self.held.front() {
            if !held.has_expired(self.now) {
                if turn == LineTurn::Next && (messages_left == 0 || held.size() > bytes_left) {
                    break;
                }
                messages_left = messages_left.saturating_sub(1);
                bytes_left = bytes_left.saturating_sub(held.size());
            }
            self.propose_held(0, turn, commands);
            turn = LineTurn::Next;
        }
        self.is_first_on_its_way = true;
        let next = self.held.front().map(Held::outline);
        self.step = if next.is_some() { Step::AwaitsCall } else { Step::Open };
        commands.push(BridgeCommand::AwaitRoom { next, is_stalled: false });
    }

    /// A deletion may be what makes room for the others. It passes them, unless it would overtake a message for its own topic.
    fn propose_deletion(&mut self, commands: &mut Vec<BridgeCommand>) {
        while self.passing > 0
            && let Some(place) = self.held.iter().position(|held| held.may_pass)
        {
            self.held[place].may_pass = false;
            self.passing -= 1;
            let topic = &self.held[place].incoming.message.topic;
            if place > 0 && self.held.range(..place).all(|held| held.incoming.message.topic != *topic) {
                self.return_place = place;
                return self.propose_held(place, LineTurn::Aside, commands);
            }
        }
    }

    fn propose_held(&mut self, place: usize, turn: LineTurn, commands: &mut Vec<BridgeCommand>) {
        let Some(held) = self.held.remove(place) else { return };
        self.bytes -= held.size() + MESSAGE_OVERHEAD;
        self.passing -= usize::from(held.may_pass);
        let Held { mut incoming, expires_at, may_pass: _ } = held;
        let seconds_left = expires_at.map(|at| at.saturating_sub(self.now).as_millis().div_ceil(1000));
        incoming.message.message_expiry = seconds_left.map(|left| u32::try_from(left).unwrap_or(u32::MAX));
        incoming.marks.turn = turn;
        if seconds_left == Some(0) {
            incoming.marks.has_expired = true;
            incoming.message.payload = Bytes::new();
            incoming.key = None;
        }
        self.on_their_way += 1;
        commands.push(BridgeCommand::Publish(incoming));
    }

    fn insert(&mut self, place: usize, incoming: Incoming) {
        let Message { retain, payload, message_expiry, .. } = &incoming.message;
        let may_pass = *retain && payload.is_empty() && incoming.marks.turn == LineTurn::None;
        let expires_at = message_expiry.map(|seconds| self.now + Duration::from_secs(seconds.into()));
        let held = Held { incoming, expires_at, may_pass };
        self.bytes += held.size() + MESSAGE_OVERHEAD;
        self.passing += usize::from(may_pass);
        self.held.insert(place.min(self.held.len()), held);
    }

    fn note_arrival(&mut self) {
        self.on_their_way = self.on_their_way.saturating_sub(1);
        self.is_first_on_its_way = false;
        if self.on_their_way == 0 {
            self.return_place = 0;
        }
    }
}
