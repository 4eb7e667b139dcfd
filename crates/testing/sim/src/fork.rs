//! Simulates repeated *forks*: the real broker core falls back to an older state, by the promotion of a standby site or by a restore, while
//! a publisher and a subscriber keep their own state.
//!
//! All messages are identical, and the publisher uses the lowest free packet identifier, so only the broker's rules for forks can tell a
//! new message from an old one. Each message that the surviving state has acknowledged must reach the subscriber (invariant 35). A restore
//! keeps the publisher's open handshakes, so runs with restores use distinct payloads.
//!
//! Some subscribers ignore an unexpected PUBREL, or close the connection when they get one. Delivery to them must still resume. The broker
//! has to guess their free packet identifiers, so a message may be lost if it picks one that they still hold.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quartet_broker::invariants::check_all;
use quartet_broker::{
    AckKind, Broker, CloseReason, ClusterCommand, ConnectionCommand, Disconnect, Effect, ForkKind, Mutant,
    NodeUp, ServerPacket, SessionSlot, Settings, Timestamp,
};
use quartet_packet::QoS;

use crate::direct::{Sender, acknowledge, apply_alone, connect, connection, publish, subscribe_to_all};
use crate::log::fresh_broker;
use crate::seed::Random;

const STEPS: u32 = 600;
const PUBLISHER: usize = 0;
const SUBSCRIBER: usize = 1;

/// The broker state of one site, and the checker's records about it. A message is identified by the step that created it.
#[derive(Clone)]
struct SiteState {
    broker: Broker,
    acknowledged: BTreeSet<u32>,
    /// Maps the number of each stored message's handle to the step that created the message.
    stored: BTreeMap<u64, u32>,
}

/// What the subscriber does at a PUBREL for an identifier that it does not hold.
#[derive(Clone, Copy, PartialEq)]
enum Habit {
    Answers,
    Ignores,
    Closes,
}

struct ForkRun {
    habit: Habit,
    has_restores: bool,
    has_guessed: bool,
    has_protocol_error: bool,
    main: SiteState,
    standby: SiteState,
    senders: [Sender; 2],
    /// For each client, the commands in transit to the broker. A PUBLISH is paired with the step that created its message.
    up: [VecDeque<(ConnectionCommand, Option<u32>)>; 2],
    down: [VecDeque<ServerPacket>; 2],
    /// The publisher's open handshakes, by packet identifier. The value is the message, or `None` after PUBREC.
    open: BTreeMap<u16, Option<u32>>,
    /// The packet identifiers for which the subscriber awaits PUBREL.
    held: BTreeSet<u16>,
    delivered: BTreeSet<u32>,
}

/// Runs one seed, and returns how many messages were delivered.
///
/// # Errors
/// A message is lost, a handshake never ends, a client is blamed, or an invariant of the core is broken.
pub fn run(seed: u64, planted: Option<Mutant>) -> Result<usize, String> {
    let (mut random, mut run) = (Random::new(seed), ForkRun::new(planted));
    run.habit = [Habit::Answers, Habit::Answers, Habit::Ignores, Habit::Closes][random.below(4)];
    run.has_restores = seed % 2 == 1;
    for step in 0..STEPS {
        match random.below(100) {
            0 => run.go_back(if random.chance(50) || !run.has_restores {
                ForkKind::Promotion
            } else {
                ForkKind::Restore
            }),
            16 => run.report_silence(),
            17..20 if seed.is_multiple_of(3) => run.send_at_qos1(step),
            1..4 => run.standby = run.main.clone(),
            // Never cut the connection of a subscriber that closes on an unexpected PUBREL: without a fork, a resent PUBREL would leave it
            // stuck for good.
            4..6 => run.reconnect(if run.habit == Habit::Closes { PUBLISHER } else { random.below(2) }),
            6..16 => run.begin(step),
            way => _ = run.carry(way % 4),
        }
    }
    for _ in 0..3 {
        run.report_silence();
        if (0..10 * STEPS).all(|_| (0..4).any(|way| run.carry(way))) {
            return Err("the subscriber never stops closing".to_owned());
        }
    }
    if run.has_protocol_error {
        return Err("a correct client is closed with Protocol Error".to_owned());
    }
    check_all(&run.main.broker).map_err(|finding| finding.to_string())?;
    match run.main.acknowledged.difference(&run.delivered).next() {
        Some(message) => Err(format!("the message of step {message} is lost")),
        None if !run.open.is_empty() || run.main.broker.statistics().waiting > 0 => {
            Err("a handshake never ends".to_owned())
        }
        None => Ok(run.delivered.len()),
    }
}

impl ForkRun {
    fn new(planted: Option<Mutant>) -> Self {
        let mut broker = fresh_broker(&Settings::of_new_clusters());
        planted.into_iter().for_each(|bug| broker.set_mutants(broker.mutants().with(bug)));
        apply_alone(&mut broker, ClusterCommand::NodeUp(NodeUp { origin: connection(0).origin() }));
        let main = SiteState { broker, acknowledged: BTreeSet::new(), stored: BTreeMap::new() };
        let mut run = Self {
            habit: Habit::Answers,
            has_restores: false,
            has_guessed: false,
            has_protocol_error: false,
            standby: main.clone(),
            main,
            senders: [(0, SessionSlot(0)); 2],
            up: Default::default(),
            down: Default::default(),
            open: BTreeMap::new(),
            held: BTreeSet::new(),
            delivered: BTreeSet::new(),
        };
        run.reconnect(PUBLISHER);
        run.reconnect(SUBSCRIBER);
        run.apply(subscribe_to_all(run.senders[SUBSCRIBER], QoS::ExactlyOnce), None);
        Self { standby: run.main.clone(), ..run }
    }

    fn report_silence(&mut self) {
        self.up[SUBSCRIBER].push_back((acknowledge(self.senders[SUBSCRIBER], AckKind::Overdue, 1), None));
    }

    fn close(&mut self) {
        while self.carry(SUBSCRIBER) {}
        let (serial, session) = self.senders[SUBSCRIBER];
        self.apply(ConnectionCommand::Disconnect(Disconnect::lost(connection(serial), session)), None);
        self.reconnect(SUBSCRIBER);
    }

    fn go_back(&mut self, kind: ForkKind) {
        self.standby.broker.fork(Timestamp(0), kind);
        self.main = self.standby.clone();
        self.reconnect(PUBLISHER);
        self.reconnect(SUBSCRIBER);
    }

    fn reconnect(&mut self, client: usize) {
        self.senders[client].0 = self.senders[PUBLISHER].0.max(self.senders[SUBSCRIBER].0) + 1;
        self.up[client].clear();
        self.down[client].clear();
        self.apply(connect(self.senders[client].0, &client.to_string(), &self.main.broker), None);
        for (&id, &message) in self.open.iter().filter(|_| client == PUBLISHER) {
            let sender = self.senders[client];
            let again = if message.is_some() {
                publish(sender, id, QoS::ExactlyOnce, true)
            } else {
                acknowledge(sender, AckKind::PubRel, id)
            };
            self.up[client].push_back((again, message));
        }
    }

    fn begin(&mut self, message: u32) {
        let Some(id) = (1..=3).find(|id| !self.open.contains_key(id)) else { return };
        self.open.insert(id, Some(message));
        self.up[PUBLISHER]
            .push_back((publish(self.senders[PUBLISHER], id, QoS::ExactlyOnce, false), Some(message)));
    }

    fn send_at_qos1(&mut self, message: u32) {
        self.up[PUBLISHER]
            .push_back((publish(self.senders[PUBLISHER], 4, QoS::AtLeastOnce, false), Some(message)));
    }

    /// Delivers one packet. `way` 0 and 1 lead from the two clients to the broker, and 2 and 3 lead back. Returns false if no packet waits.
    fn carry(&mut self, way: usize) -> bool {
        match way {
            PUBLISHER | SUBSCRIBER => {
                self.up[way].pop_front().map(|(command, message)| self.apply(command, message)).is_some()
            }
            _ => self.down[way % 2].pop_front().map(|packet| self.receive(way % 2, &packet)).is_some(),
        }
    }

    fn apply(&mut self, mut command: ConnectionCommand, message: Option<u32>) {
        if let (ConnectionCommand::Publish(publish), Some(message), true) =
            (&mut command, message, self.has_restores)
        {
            publish.message.payload = message.to_string().into();
        }
        for effect in apply_alone(&mut self.main.broker, command) {
            self.has_protocol_error |=
                matches!(effect, Effect::Close { reason: CloseReason::ProtocolError, .. });
            let Effect::Send { to, packet } = effect else { continue };
            match (self.senders.iter().position(|(serial, _)| *serial == to.serial), packet) {
                (Some(client), ServerPacket::ConnAck { session, .. }) => self.senders[client].1 = session,
                (Some(client), packet) => self.down[client].push_back(packet),
                (None, _) => {}
            }
        }
        if let Some(message) = message {
            self.main.acknowledged.insert(message);
            self.main
                .broker
                .messages()
                .for_each(|handle| _ = self.main.stored.entry(handle.number()).or_insert(message));
        }
    }

    fn receive(&mut self, client: usize, packet: &ServerPacket) {
        let (kind, id) = match packet {
            ServerPacket::PubRec(id, _) => {
                self.open.insert(id.get(), None);
                (AckKind::PubRel, id)
            }
            ServerPacket::PubComp(id, _) => {
                self.open.remove(&id.get());
                return;
            }
            ServerPacket::Publish { handle, packet_id: Some(id), qos: QoS::AtLeastOnce, .. } => {
                self.delivered.insert(self.main.stored[&handle.number()]);
                (AckKind::PubAck, id)
            }
            ServerPacket::Publish { handle, packet_id: Some(id), .. } => {
                self.has_guessed |= self.habit != Habit::Answers
                    && self.main.broker.inspect().session("1").is_some_and(|session| session.has_guessed_ids);
                if self.held.insert(id.get()) || self.has_guessed {
                    self.delivered.insert(self.main.stored[&handle.number()]);
                }
                (AckKind::PubRec, id)
            }
            ServerPacket::PubRel(id, _) | ServerPacket::FreeId(id) => {
                match (self.held.remove(&id.get()), self.habit) {
                    (true, _) | (false, Habit::Answers) => (AckKind::PubComp, id),
                    (false, Habit::Ignores) => return,
                    (false, Habit::Closes) => return self.close(),
                }
            }
            _ => return,
        };
        self.up[client].push_back((acknowledge(self.senders[client], kind, id.get()), None));
    }
}
