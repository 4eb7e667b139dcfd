//! The other broker's messages while this cluster has no room for them. They stay here, unacknowledged and in order, and are proposed in
//! turns, as a client's are (`connection/waiting.rs`). They count in the same account of the node.

use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{
    ConnectionId, Credit, LineTurn, Message, Publish, PublishMarks, PublishVerdict, SessionSlot,
};
use quartet_connection::{HeldAccount, HeldMessage, HeldMessages, MonotonicTime, OnTheirWay, TurnSize};
use quartet_packet::{PacketId, Topic, Utf8String};

use super::BridgeCommand;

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

impl Incoming {
    /// The command that publishes it as this connection's.
    #[must_use]
    pub fn into_command(self, connection: ConnectionId, session: SessionSlot) -> Publish {
        let Self { packet_id, dup, message, verdict, key, marks } = self;
        Publish { connection, session, packet_id, message, verdict, dup, key: key.map(Box::new), marks }
    }

    fn of_command(publish: Publish) -> Self {
        let Publish { packet_id, dup, message, verdict, key, marks, connection: _, session: _ } = publish;
        Self { packet_id, dup, message, verdict, key: key.map(|key| *key), marks }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Nothing waits, and new messages are proposed. The last turn may still come back.
    Open,
    AwaitsCall,
    Called(Credit),
}

#[derive(Debug)]
pub(super) struct Line {
    messages: HeldMessages,
    /// The link's connection and session, known from the first message that has come back.
    publisher: Option<(ConnectionId, SessionSlot)>,
    step: Step,
    on_their_way: OnTheirWay,
    /// Where the next message that comes back belongs. Those on their way are neighbours, and come back in order.
    return_place: usize,
    /// Whether the first message of a turn is on its way. A call before its answer was meant for that message.
    is_first_on_its_way: bool,
    turn_size: TurnSize,
    /// When the line was stopped, or a message last got in.
    moved_at: MonotonicTime,
    now: MonotonicTime,
}

impl Line {
    pub(super) fn new(account: &Arc<HeldAccount>) -> Self {
        Self {
            messages: HeldMessages::new(account, None),
            publisher: None,
            step: Step::Open,
            on_their_way: OnTheirWay::new(Arc::clone(account)),
            return_place: 0,
            is_first_on_its_way: false,
            turn_size: TurnSize::default(),
            moved_at: MonotonicTime(0),
            now: MonotonicTime(0),
        }
    }

    pub(super) fn set_time(&mut self, now: Duration) {
        self.now = MonotonicTime(0).plus(now);
        if !self.messages.is_empty() && self.is_full() {
            self.messages.note_unread(self.now);
        }
        if self.on_their_way.is_empty() {
            self.messages.forget_departed(self.now);
        }
    }

    pub(super) fn on_their_way(&self) -> usize {
        self.on_their_way.count() as usize
    }

    /// Whether no more messages fit, so that the socket has to stay unread. An idle link reads on, however full others keep the account.
    pub(super) fn is_full(&self) -> bool {
        !(self.messages.is_empty() && self.on_their_way.is_empty()) && self.messages.is_at_bound()
    }

    /// The topic of the first waiting message, and for how long no message has got in.
    pub(super) fn wait(&self) -> Option<(&Topic, Duration)> {
        let still = Duration::from_millis(self.now.0.saturating_sub(self.moved_at.0));
        Some((self.messages.first()?.topic(), still))
    }

    /// Proposes a QoS 1 or 2 message, or puts it behind those that wait. Returns false if it is a resend, which needs no answer.
    pub(super) fn propose_or_hold(&mut self, incoming: Incoming, commands: &mut Vec<BridgeCommand>) -> bool {
        let Some((connection, session)) = self.publisher else {
            self.propose(incoming, commands);
            return true;
        };
        let publish = incoming.into_command(connection, session);
        if publish.dup && self.messages.is_resend(&publish) {
            return false;
        }
        if self.step == Step::Open {
            self.propose(Incoming::of_command(publish), commands);
        } else {
            self.insert(usize::MAX, publish.detach());
        }
        true
    }

    /// QoS 0 never waits, so a retained one overtakes the line. The older values there must not replace it.
    pub(super) fn note_retained_qos0(&mut self, topic: &Topic) {
        self.on_their_way.note_retained_qos0(topic);
        self.messages.outdate_retained(topic);
    }

    /// Takes a message back for which there is no room.
    pub(super) fn take_back(&mut self, mut publish: Publish) {
        self.publisher = Some((publish.connection, publish.session));
        if self.step == Step::Open {
            self.step = Step::AwaitsCall;
            self.moved_at = self.now;
        }
        self.turn_size = TurnSize::default();
        self.on_their_way.outdate_if_overtaken(&mut publish);
        self.insert(self.return_place, publish);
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
        self.on_their_way.report_bytes();
        let Some(first) = self.messages.first().filter(|_| self.on_their_way.is_empty()) else { return };
        if let Step::Called(credit) = self.step {
            self.propose_turn(credit, commands);
        } else if !first.needs_room(self.now) {
            self.propose_turn(Credit::NONE, commands);
        } else if let Some(place) = self.messages.find_passing() {
            self.return_place = place;
            self.propose_held(place, LineTurn::Aside, commands);
        }
    }

    fn propose_turn(&mut self, credit: Credit, commands: &mut Vec<BridgeCommand>) {
        let count = self.messages.count_turn(self.now, credit, self.turn_size);
        self.turn_size.note_turn(count);
        for place in 0..count {
            self.propose_held(0, if place == 0 { LineTurn::First } else { LineTurn::Next }, commands);
        }
        self.is_first_on_its_way = true;
        let next = self.messages.first().map(HeldMessage::outline);
        self.step = if next.is_some() { Step::AwaitsCall } else { Step::Open };
        commands.push(BridgeCommand::AwaitRoom { next, is_stalled: false });
    }

    fn propose_held(&mut self, place: usize, turn: LineTurn, commands: &mut Vec<BridgeCommand>) {
        if let Some(held) = self.messages.remove(place) {
            self.propose(Incoming::of_command(held.into_command(self.now, Some(turn))), commands);
        }
    }

    fn propose(&mut self, incoming: Incoming, commands: &mut Vec<BridgeCommand>) {
        self.on_their_way.add_message(incoming.message.size());
        commands.push(BridgeCommand::Publish(incoming));
    }

    fn insert(&mut self, place: usize, publish: Publish) {
        if publish.marks.turn == LineTurn::None {
            self.messages.count_new_message();
        }
        let may_pass = self.messages.may_pass(&publish);
        self.messages.insert(place, self.now, publish, may_pass);
    }

    fn note_arrival(&mut self) {
        self.on_their_way.note_arrival();
        self.is_first_on_its_way = false;
        if self.on_their_way.is_empty() {
            self.return_place = 0;
        }
    }
}
