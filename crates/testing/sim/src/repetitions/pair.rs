//! One publisher, its session in the real core, and the connection between them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::repetitions::RepetitionRule;
use crate::repetitions::client::{
    AnswerPacket, ClientKind, IdentifierUse, PublisherPacket, PublishingClient, Resends,
};
use crate::repetitions::watched_session::WatchedSession;

/// Counts of the client's QoS 2 messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct RepetitionTally {
    /// Connections that were lost.
    pub cuts: u64,
    /// New messages.
    pub messages: u64,
    /// Messages that were published again after PUBREL.
    pub repeated: u64,
    /// The number of messages resent after PUBREL that the broker recognised and dropped as duplicates.
    pub recognised: u64,
    /// The number of new messages that the broker wrongly dropped as duplicates.
    pub lost: u64,
    /// The number of new messages whose packet identifier the broker still held from before the client's restart.
    pub met_held: u64,
    /// The number of new messages that were lost because the broker still held their packet identifier for an older message.
    pub hidden: u64,
}

impl RepetitionTally {
    /// Adds each counter of `other` to this tally.
    pub fn add(&mut self, other: Self) {
        let Self { cuts, messages, repeated, recognised, lost, met_held, hidden } = other;
        self.met_held += met_held;
        self.hidden += hidden;
        self.cuts += cuts;
        self.messages += messages;
        self.repeated += repeated;
        self.recognised += recognised;
        self.lost += lost;
    }
}

/// The choices for one lost connection and the reconnect that follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Cut {
    /// Whether the client's program restarts, if its `Restarts` kind allows that.
    pub(super) restarts: bool,
    /// Whether a restarting client sends DISCONNECT first.
    pub(super) disconnects: bool,
    /// Whether a `Resends::SometimesPublish` client sends PUBLISH instead of PUBREL on this reconnect.
    pub(super) wrongly: bool,
    /// A random number that picks the client's first packet identifier after a restart.
    pub(super) draw: usize,
}

/// The client, the core, and the packets between them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PublisherAndBroker {
    pub(super) client: PublishingClient,
    session: WatchedSession,
    up: VecDeque<PublisherPacket>,
    down: VecDeque<AnswerPacket>,
    /// The packet identifiers for which the broker awaits PUBREL, each with the number of its message.
    held: BTreeMap<u16, u16>,
    /// The numbers of the messages whose PUBLISH the broker has read at least once.
    published: BTreeSet<u16>,
    /// Whether the broker has read a new packet on this connection, after all retransmissions.
    pub(super) has_fresh: bool,
    pub(super) tally: RepetitionTally,
}

impl PublisherAndBroker {
    /// Creates a publisher that is connected to a broker.
    pub(super) fn new(kind: ClientKind, rule: RepetitionRule) -> Self {
        Self {
            client: PublishingClient::new(kind),
            session: WatchedSession::new(rule),
            up: VecDeque::new(),
            down: VecDeque::new(),
            held: BTreeMap::new(),
            published: BTreeSet::new(),
            has_fresh: false,
            tally: RepetitionTally::default(),
        }
    }

    /// Lets the client begin a handshake, if it has a free packet identifier.
    pub(super) fn begin(&mut self, of: IdentifierUse, draw: usize) {
        let packet = self.client.begin(of, draw);
        self.up.extend(packet);
    }

    /// The client sends a packet that it had delayed. Returns false if there is none.
    pub(super) fn send(&mut self) -> bool {
        let packet = self.client.send();
        self.up.extend(packet);
        packet.is_some()
    }

    /// Drops the connection, with all packets in transit, and reconnects the client.
    pub(super) fn cut(&mut self, how: Cut) {
        self.up.clear();
        self.down.clear();
        if how.restarts && self.client.may_restart() {
            if how.disconnects {
                self.session.disconnect();
            }
            self.client.restart(how.draw);
        }
        self.session.reconnect();
        self.up.extend(self.client.connect(how.wrongly));
        self.has_fresh = false;
        self.tally.cuts += 1;
    }

    /// Delivers packets in both directions until none is left, which should complete all handshakes.
    pub(super) fn finish(&mut self) {
        while self.send() || self.read() || self.receive() {}
    }

    /// Whether the broker has read all that the client sent again with DUP.
    pub(super) fn has_resumed(&self) -> bool {
        !self.up.iter().any(|packet| matches!(packet, PublisherPacket::Again(..)))
    }

    /// Moves a random pending packet, other than PUBREL, to the front. This applies only to a `PublishInAnyOrder` client whose
    /// retransmissions are not all read yet.
    pub(super) fn overtake(&mut self, draw: usize) {
        if self.client.kind.resends == Resends::PublishInAnyOrder && !self.has_resumed() {
            let at = draw % self.up.len();
            if !matches!(self.up[at], PublisherPacket::PubRel(_)) {
                self.up.make_contiguous()[..=at].rotate_right(1);
            }
        }
    }

    /// The client reads one packet. Returns false if there is none.
    pub(super) fn receive(&mut self) -> bool {
        let Some(packet) = self.down.pop_front() else { return false };
        self.up.extend(self.client.receive(packet));
        true
    }

    /// The broker applies one packet. Returns false if there is none.
    pub(super) fn read(&mut self) -> bool {
        let Some(packet) = self.up.pop_front() else { return false };
        self.has_fresh |= matches!(packet, PublisherPacket::Begin(..)) && self.has_resumed();
        let (answer, is_published) = self.session.read(packet);
        self.down.extend(answer);
        match packet {
            PublisherPacket::Begin(packet_id, IdentifierUse::ExactlyOnce(message))
            | PublisherPacket::Again(packet_id, IdentifierUse::ExactlyOnce(message)) => {
                self.judge(packet_id, message, is_published);
            }
            PublisherPacket::PubRel(packet_id) => _ = self.held.remove(&packet_id),
            PublisherPacket::Begin(..) | PublisherPacket::Again(..) => {}
        }
        true
    }

    fn judge(&mut self, packet_id: u16, message: u16, is_published: bool) {
        let held = self.held.insert(packet_id, message);
        let tally = &mut self.tally;
        if !self.published.insert(message) {
            let is_open = held == Some(message) && !is_published;
            tally.repeated += u64::from(!is_open);
            tally.recognised += u64::from(!is_open && !is_published);
            return;
        }
        tally.messages += 1;
        tally.met_held += u64::from(held.is_some());
        *if held.is_some() { &mut tally.hidden } else { &mut tally.lost } += u64::from(!is_published);
    }

    /// Describes an error that no duplicate detection rule may cause: a conforming client's message is duplicated, or an invariant of the
    /// core is broken. `None` if there is none.
    pub(super) fn fault(&self) -> Option<String> {
        if self.tally.repeated > 0 && self.client.kind.resends.is_right() {
            return Some("a message of a right client comes twice".to_owned());
        }
        self.session.check().err()
    }
}
