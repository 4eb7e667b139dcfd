//! The isolation of tenants on a link that they share, in both directions. The tenant `a` is stuck most of the time, and reaches its quota.
//!
//! - The tenant `b` is never refused, and each of its messages arrives at once.
//! - Each accepted message of `a` arrives once and in order, whenever the link's runners are replaced.
//! - The link holds a bounded amount for `a`.

use std::collections::VecDeque;

use quartet_broker::*;
use quartet_packet::{PacketId, QoS, Version};

use super::commands::{self, NUMBERS, Peer, filter, text};
use super::dice::Dice;
use super::holds_for_all_seeds;
use super::model::{Answer, MessageSpec, RUNNER, Sent, Sub, Timer};
use super::subject::{SERIALS, Seen, Subject};
use crate::tenancy::{put_tenant, request};

const ORIGIN: Origin = Origin { node: NodeId(1), boot: Boot(1) };
const QUOTA: usize = 20 * NUMBERS;

/// The tenants' indexes, which are also those of their readers.
const STUCK: usize = 0;
const QUIET: usize = 1;
const TENANTS: [&str; 2] = ["a", "b"];
const TOPICS: [&str; 2] = ["a/1", "b/1"];
const PUBLISHER: usize = 2;
const SIDE_RUNNER: usize = 3;

struct World {
    subject: Subject,
    direction: Direction,
    peers: [Option<Peer>; 5],
    inboxes: [VecDeque<Sent>; 5],
    serial: u64,
    /// The numbers of the accepted messages, in order. For an outgoing link, the index plus 1 is the position.
    accepted: Vec<(usize, usize)>,
    arrived: [Vec<usize>; 2],
}

impl World {
    fn new(seed: u64, direction: Direction, queued_in_memory: u32) -> Self {
        // One publisher without a tenant stands for the clients of both.
        let settings = Settings { queued_in_memory, open_tenants: true, ..Settings::of_new_clusters() };
        let (peers, inboxes, serial, accepted, arrived) = Default::default();
        let subject = Subject::new(Broker::of_new_cluster(seed, settings));
        let mut world = World { subject, direction, peers, inboxes, serial, accepted, arrived };
        world.run(ClusterCommand::NodeUp(NodeUp { origin: ORIGIN }));
        for name in TENANTS {
            let change = put_tenant(name, false, &[(Quota::StoredBytes, QUOTA as u64)]);
            world.run(request(&world.subject.broker, change));
        }
        let LinkChange::Define { definition, options, tenants, .. } = commands::link("{}") else { panic!() };
        let filters = Vec::from_iter((direction == Direction::Out).then(|| filter("+/1")));
        let (change, read_at) = (LinkChange::Define { definition, filters, options, tenants }, world.index());
        world.run(ClusterCommand::ChangeLink(ChangeLink { name: text("out"), read_at, change }));
        world.take(RUNNER);
        world.relay(
            RUNNER,
            RelaySource::Note(ISOLATION_NOTE.note(&Isolation { direction, is_on: true })).into(),
        );
        world.connect(PUBLISHER, None);
        for tenant in [STUCK, QUIET].into_iter().filter(|_| direction == Direction::In) {
            let peer = world.connect(tenant, Some(TENANTS[tenant]));
            world.run(commands::subscribe(peer, Sub::Plain(TENANTS[tenant]), QoS::AtLeastOnce));
        }
        let rule =
            QueueRule { messages: Some(2), when_full: Some(WhenQueueFull::Keep), ..Default::default() };
        let (holder, read_at) = (RuleHolder::Session(text("a/reader")), world.index());
        world.run(ClusterCommand::SetQueueRule(SetQueueRule { holder, rule, read_at }));
        world
    }

    fn index(&self) -> LogIndex {
        self.subject.broker.index()
    }

    /// Returns whether the command was accepted.
    fn run(&mut self, command: impl Into<Command>) -> bool {
        let (mut next, mut is_accepted) = (Some(command.into()), true);
        while let Some(command) = next {
            for (client, seen) in self.subject.apply(command, 0) {
                match seen {
                    Seen::Connected(slot) => self.peers[client] = Some((self.connection(client), slot)),
                    Seen::Message(sent, _) => self.inboxes[client].push_back(sent),
                    Seen::Accepted(answer) => is_accepted &= answer,
                    Seen::Closed(_) | Seen::Missed(..) | Seen::Replaying | Seen::AwaitsRetained => {}
                }
            }
            next = self.subject.next_leader_command().map(Into::into);
        }
        is_accepted
    }

    fn connection(&self, client: usize) -> ConnectionId {
        ConnectionId { node: ORIGIN.node, boot: ORIGIN.boot, serial: self.serial * SERIALS + client as u64 }
    }

    fn peer(&self, client: usize) -> Peer {
        self.peers[client].expect("connected")
    }

    fn connect(&mut self, client: usize, tenant: Option<&str>) -> Peer {
        let id = tenant.and_then(|name| self.subject.broker.registry().tenants().named(name)).map(|it| it.id);
        self.run(ConnectionCommand::Connect(Connect {
            connection: self.connection(client),
            read_at: self.index(),
            client_id: text(&tenant.map_or("publisher".to_owned(), |name| format!("{name}/reader"))),
            principal: Principal(text("")),
            version: Version::V5,
            clean_start: true,
            session_expiry: 0,
            receive_maximum: 2,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Login { tenant: id, ..Login::default() },
            grants: Default::default(),
            certificate: None,
        }));
        self.peer(client)
    }

    /// Starts a new runner, which is sent all open messages again.
    fn take(&mut self, client: usize) {
        self.serial += 1;
        self.inboxes[client].clear();
        let name = text(&if client == RUNNER { "out".to_owned() } else { side_queue_name("out", "a") });
        let (runner, read_at) = (self.connection(client), self.index());
        self.run(ClusterCommand::TakeLink(TakeLink { name, runner, read_at, window: 4 }));
    }

    fn relay(&mut self, client: usize, step: RelayStep) -> bool {
        let (connection, session) = self.peer(client);
        self.run(ConnectionCommand::Relay(Relay { connection, session, steps: vec![step] }))
    }

    fn publish(&mut self, tenant: usize, number: usize) -> bool {
        let is_accepted = self.run(match self.direction {
            Direction::Out => commands::publish(self.peer(PUBLISHER), spec(tenant, number), ""),
            Direction::In | Direction::Within => commands::relay(self.peer(RUNNER), spec(tenant, number)),
        });
        self.accepted.extend(is_accepted.then_some((tenant, number)));
        is_accepted
    }

    /// Hands the next message of this client to its final receiver.
    fn deliver(&mut self, client: usize, tenant: usize) {
        if let Some(sent) = self.inboxes[client].pop_front() {
            self.arrived[tenant].push(sent.number);
            self.run(commands::answer(self.peer(client), sent, Answer::Done));
        }
    }

    /// Delivers the quiet tenant's messages, and moves the others aside. A runner may die between a move and its acknowledgement.
    fn run_link(&mut self, dice: &mut Dice) {
        while let Some(&sent) = self.inboxes[RUNNER].front() {
            if sent.topic == TOPICS[QUIET] {
                self.deliver(RUNNER, QUIET);
                continue;
            }
            let index = self.accepted.iter().position(|(_, number)| *number == sent.number);
            let source = RelaySource::Position(index.expect("an accepted message") as u64 + 1);
            let messages = vec![commands::message(spec(STUCK, sent.number), "")];
            assert!(
                self.relay(RUNNER, RelayStep { source, sink: RelaySink::SideQueue(Timestamp(0)), messages })
            );
            if dice.below(4) == 0 {
                self.take(RUNNER);
            } else {
                self.inboxes[RUNNER].pop_front();
                self.run(commands::answer(self.peer(RUNNER), sent, Answer::Filtered));
            }
        }
        self.deliver(QUIET, QUIET);
    }

    /// Lets the stuck tenant take one message.
    fn run_side_queue(&mut self) {
        if self.peers[SIDE_RUNNER].is_none() {
            self.take(SIDE_RUNNER);
        }
        if self.direction == Direction::Out {
            return self.deliver(SIDE_RUNNER, STUCK);
        }
        self.deliver(STUCK, STUCK);
        let Some(&sent) = self.inboxes[SIDE_RUNNER].front() else { return };
        let source = RelaySource::Message(PacketId::new(sent.id).expect("not 0"));
        let messages = vec![commands::message(spec(STUCK, sent.number), "")];
        if self.relay(SIDE_RUNNER, RelayStep { messages, ..source.into() }) {
            self.inboxes[SIDE_RUNNER].pop_front();
        }
    }

    fn has_all(&self, tenant: usize) -> bool {
        let accepted = self.accepted.iter().filter(|(of, _)| *of == tenant).map(|(_, number)| number);
        accepted.eq(&self.arrived[tenant])
    }
}

fn spec(tenant: usize, number: usize) -> MessageSpec {
    let (topic, size) = (TOPICS[tenant], number + NUMBERS * (number % 3));
    MessageSpec { number, topic, size, qos: 1, retain: false, expires: false, timer: Timer::DEFAULT }
}

fn history(seed: u64) -> Result<(), String> {
    let mut dice = Dice(seed);
    let direction = [Direction::Out, Direction::In][dice.below(2)];
    let mut world = World::new(seed, direction, [2, 1000][dice.below(2)]);
    let (fail, mut refusals) = (|why: &str| Err(format!("seed {seed}, {direction:?}: {why}")), 0);
    for number in 1..=200 {
        match dice.below(20) {
            0..5 if !world.publish(QUIET, number) => return fail("the quiet tenant is refused"),
            0..5 => {}
            5..16 => refusals += usize::from(!world.publish(STUCK, number)),
            16 => world.take([RUNNER, SIDE_RUNNER][dice.below(2)]),
            17 => world.subject.checkpoint()?,
            _ => (0..dice.below(if number < 100 { 30 } else { 2 })).for_each(|_| world.run_side_queue()),
        }
        world.run_link(&mut dice);
        if !world.has_all(QUIET) {
            return fail("the quiet tenant waits");
        }
        // What comes in may use a reserve of a quarter, and what goes out one more message. Each message also has a small overhead.
        if world.subject.broker.bytes_in_links().values().sum::<u64>() > (QUOTA + QUOTA / 4 + NUMBERS) as u64
        {
            return fail("the link holds too much");
        }
    }
    (0..200).for_each(|_| world.run_side_queue());
    match (world.has_all(STUCK), refusals) {
        (false, _) => fail("a message of the stuck tenant is lost, doubled or out of order"),
        (true, 0) => fail("the stuck tenant has not reached its quota"),
        (true, _) => Ok(()),
    }
}

#[test]
fn shared_link_goes_on_for_one_tenant_and_loses_nothing_of_the_other() {
    holds_for_all_seeds(history);
}
