//! One publisher, its session in the real core, and the connection between them.
//!
//! Every message has the same topic and payload. Packets are applied one at a time, so the effects show whether a message reached the
//! subscriber.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use quartet_broker::invariants::check_all;
use quartet_broker::{
    AckKind, Broker, ClusterCommand, Command, ConnectionCommand, Disconnect, Effect, Effects, FilterRequest,
    NodeUp, ServerPacket, SessionSlot, Subscribe,
};
use quartet_packet::{QoS, ReasonCode};

use crate::direct::{acknowledge, apply_alone, connect, connection, publish, subscribe_to_all};
use crate::repetitions::RepetitionRule;
use crate::repetitions::client::{
    AnswerPacket, ClientKind, IdentifierUse, PublisherPacket, PublishingClient, Resends,
};
use crate::wire::identifier;

/// The serial number of the subscriber's connection, which stays open for the whole test.
const WATCHER: u64 = 1;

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
    broker: Arc<Broker>,
    pub(super) client: PublishingClient,
    serial: u64,
    session: SessionSlot,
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
        let broker = rule.broker();
        let mut pair = Self {
            broker: Arc::new(broker),
            client: PublishingClient::new(kind),
            serial: WATCHER,
            session: SessionSlot(0),
            up: VecDeque::new(),
            down: VecDeque::new(),
            held: BTreeMap::new(),
            published: BTreeSet::new(),
            has_fresh: false,
            tally: RepetitionTally::default(),
        };
        pair.apply(ClusterCommand::NodeUp(NodeUp { origin: connection(WATCHER).origin() }));
        pair.open("watcher");
        // The watcher subscribes at QoS 0, so that its deliveries leave nothing in the broker's state.
        pair.apply(subscribe_to_all((WATCHER, pair.session), QoS::AtMostOnce));
        pair.serial += 1;
        pair.open("publisher");
        pair
    }

    fn apply(&mut self, command: impl Into<Command>) -> Effects {
        apply_alone(Arc::make_mut(&mut self.broker), command)
    }

    /// Connects `client_id` with the current connection serial, and remembers its session.
    fn open(&mut self, client_id: &str) {
        let effects = self.apply(connect(self.serial, client_id, &self.broker));
        for effect in effects {
            if let Effect::Send { packet: ServerPacket::ConnAck { session, .. }, .. } = effect {
                self.session = session;
            }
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
                let (connection, session) = (connection(self.serial), self.session);
                let end = Disconnect {
                    connection,
                    session,
                    session_expiry: None,
                    will_due: false,
                    reason: None,
                    by_client: true,
                };
                self.apply(ConnectionCommand::Disconnect(end));
            }
            self.client.restart(how.draw);
        }
        self.serial += 1;
        self.open("publisher");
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
        let dup = matches!(packet, PublisherPacket::Again(..));
        let effects = match packet {
            PublisherPacket::Begin(packet_id, IdentifierUse::ExactlyOnce(message))
            | PublisherPacket::Again(packet_id, IdentifierUse::ExactlyOnce(message)) => {
                let effects = self.publish(packet_id, QoS::ExactlyOnce, dup);
                self.judge(packet_id, message, &effects);
                effects
            }
            PublisherPacket::Begin(packet_id, IdentifierUse::AtLeastOnce)
            | PublisherPacket::Again(packet_id, IdentifierUse::AtLeastOnce) => {
                self.publish(packet_id, QoS::AtLeastOnce, dup)
            }
            PublisherPacket::Begin(packet_id, _) | PublisherPacket::Again(packet_id, _) => {
                self.apply(ConnectionCommand::Subscribe(Subscribe {
                    connection: connection(self.serial),
                    session: self.session,
                    packet_id: identifier(packet_id),
                    subscription_identifier: None,
                    filters: vec![FilterRequest::Refuse(ReasonCode::NotAuthorized)],
                }))
            }
            PublisherPacket::PubRel(packet_id) => {
                self.held.remove(&packet_id);
                self.apply(acknowledge((self.serial, self.session), AckKind::PubRel, packet_id))
            }
        };
        self.down.extend(effects.iter().filter_map(answer));
        true
    }

    fn publish(&mut self, packet_id: u16, qos: QoS, dup: bool) -> Effects {
        self.apply(publish((self.serial, self.session), packet_id, qos, dup))
    }

    fn judge(&mut self, packet_id: u16, message: u16, effects: &[Effect]) {
        let held = self.held.insert(packet_id, message);
        let is_published = effects
            .iter()
            .any(|effect| matches!(effect, Effect::Send { packet: ServerPacket::Publish { .. }, .. }));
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
        check_all(&self.broker).err().map(|finding| finding.to_string())
    }
}

fn answer(effect: &Effect) -> Option<AnswerPacket> {
    let Effect::Send { packet, .. } = effect else { return None };
    match packet {
        ServerPacket::PubRec(id, _) => Some(AnswerPacket::PubRec(id.get())),
        ServerPacket::PubComp(id, _) | ServerPacket::PubAck(id, _) | ServerPacket::SubAck(id, _) => {
            Some(AnswerPacket::End(id.get()))
        }
        _ => None,
    }
}
