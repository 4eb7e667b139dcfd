//! Progress of work queues: a good job is done, whatever bad jobs stand before it, and never fails. A bad job ends after its attempts.
//!
//! `QUARTET_SIM_SEEDS` sets the number of seeds.

use std::collections::{BTreeMap, VecDeque};

use quartet_broker::*;
use quartet_packet::{QoS, Version};

use super::commands::{self, Peer, name, text};
use super::dice::Dice;
use super::holds_for_all_seeds;
use super::jobs::TIMEOUT;
use super::model::{Answer, MessageSpec, Sent, Sub, Timer};
use super::subject::{SERIALS, Seen, Subject};

/// While a good job waits, workers run each bad one at most this often on average (docs/queues-reference.md).
const RUNS_OF_EACH: usize = 10;
/// A bad job runs at most this many times more than its attempts, on average.
const FREE_RUNS: usize = 3;

const ORIGIN: Origin = Origin { node: NodeId(1), boot: Boot(1) };
const PUBLISHER: usize = 3;
const GOOD: &str = "b/1";
const BAD: &str = "b/2";

/// What a worker does at a bad job.
#[derive(Clone, Copy, Debug)]
enum Habit {
    Ignores,
    Hangs,
    Crashes,
    Refuses,
}

#[derive(Default)]
struct Client {
    peer: Option<Peer>,
    inbox: VecDeque<Sent>,
    hangs: bool,
}

struct Shop {
    subject: Subject,
    clients: [Client; 4],
    now: u64,
    serial: u64,
    published: usize,
    bad_jobs: usize,
    bad_runs: usize,
    /// The good jobs that are not done, each with `bad_runs` at its publishing.
    waiting: BTreeMap<usize, usize>,
}

impl Shop {
    fn open(broker: Broker, window: usize, attempts: u32, pause: u32) -> Self {
        let (clients, now, serial, published, bad_jobs, bad_runs, waiting) = Default::default();
        let subject = Subject::new(broker);
        let mut shop = Shop { subject, clients, now, serial, published, bad_jobs, bad_runs, waiting };
        shop.run(ClusterCommand::NodeUp(NodeUp { origin: ORIGIN }));
        let LinkChange::Collect(CollectorRules::Queue(rules)) = commands::queue("b", window, 0) else {
            panic!()
        };
        shop.change(LinkChange::Collect(CollectorRules::Queue(WorkRules { attempts, pause, ..rules })));
        shop.connect(PUBLISHER, 1);
        shop
    }

    fn run(&mut self, command: impl Into<Command>) {
        let mut next = Some(command.into());
        while let Some(command) = next {
            for (client, seen) in self.subject.apply(command, self.now) {
                let connection = self.connection(client);
                match seen {
                    Seen::Connected(slot) => self.clients[client].peer = Some((connection, slot)),
                    Seen::Message(sent, _) => self.clients[client].inbox.push_back(sent),
                    Seen::Closed(_) => self.clients[client] = Client::default(),
                    Seen::Accepted(_) | Seen::Missed(..) | Seen::Replaying | Seen::AwaitsRetained => {}
                }
            }
            next = self.subject.next_leader_command().map(Into::into);
        }
    }

    fn connection(&self, client: usize) -> ConnectionId {
        ConnectionId { node: ORIGIN.node, boot: ORIGIN.boot, serial: self.serial * SERIALS + client as u64 }
    }

    fn connect(&mut self, client: usize, receive_maximum: u16) -> Peer {
        self.serial += 1;
        self.run(ConnectionCommand::Connect(Connect {
            connection: self.connection(client),
            read_at: self.subject.broker.index(),
            client_id: text(name(client)),
            principal: Principal(text("")),
            version: Version::V5,
            clean_start: true,
            session_expiry: 0,
            receive_maximum,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Default::default(),
            grants: Default::default(),
            certificate: None,
        }));
        self.clients[client].peer.expect("a CONNACK")
    }

    fn change(&mut self, change: LinkChange) {
        let (name, read_at) =
            (text(&CollectorKind::Queue.internal_link_name("b")), self.subject.broker.index());
        self.run(ClusterCommand::ChangeLink(ChangeLink { name, read_at, change }));
    }

    fn publish(&mut self, topic: &'static str) {
        self.published += 1;
        let (number, timer) = (self.published, Timer::DEFAULT);
        self.bad_jobs += usize::from(topic == BAD);
        self.waiting.extend((topic == GOOD).then_some((number, self.bad_runs)));
        let spec = MessageSpec { number, topic, size: number, qos: 1, retain: false, expires: false, timer };
        self.run(commands::publish(self.clients[PUBLISHER].peer.expect("connected"), spec, ""));
    }

    /// Lets a worker work for a second.
    fn work(&mut self, client: usize, habit: Habit) {
        while let Client { peer: Some(peer), inbox, hangs: hangs @ false } = &mut self.clients[client]
            && let (peer, Some(job)) = (*peer, inbox.pop_front())
        {
            self.bad_runs += usize::from(job.topic == BAD);
            match habit {
                _ if job.topic == GOOD => {
                    self.waiting.remove(&job.number);
                    self.run(commands::answer(peer, job, Answer::Done));
                }
                Habit::Ignores => {}
                Habit::Hangs => *hangs = true,
                Habit::Crashes => self.clients[client] = Client::default(),
                Habit::Refuses => return self.run(commands::answer(peer, job, Answer::Refused)),
            }
        }
    }
}

/// The planted bugs that break progress, and nothing that the reference model checks.
#[cfg(feature = "mutants")]
pub(super) const PLANTED: [Mutant; 2] = [Mutant::BadJobKeepsItsTurn, Mutant::SuspectsRunTogether];

pub(super) fn history(seed: u64, mutants: Mutants) -> Result<(), String> {
    let mut dice = Dice(seed);
    let habit = [Habit::Ignores, Habit::Hangs, Habit::Crashes, Habit::Refuses][dice.below(4)];
    let (window, attempts) = ([1, 2, 5, 20][dice.below(4)], [2, 5, u32::MAX][dice.below(3)]);
    let (workers, receive_maximum) = (1 + dice.below(3), [3, 1000, 1000][dice.below(3)]);
    let settings = Settings { queued_in_memory: [4, 1000][dice.below(2)], ..Settings::of_new_clusters() };
    let mut broker = Broker::of_new_cluster(seed, settings);
    broker.set_mutants(mutants);
    let mut shop = Shop::open(broker, window, attempts, dice.below(2) as u32);
    (0..dice.below(2 * window * workers + 5)).for_each(|_| shop.publish(BAD));
    let (mut retried, mut failed) = (0, Vec::new());
    while shop.now < 100 || !shop.waiting.is_empty() || (attempts != u32::MAX && failed.len() < shop.bad_jobs)
    {
        match dice.below(60) {
            _ if shop.now >= 100 => {}
            0..4 => {
                (0..dice.below(20)).for_each(|_| shop.publish(if dice.below(10) == 0 { BAD } else { GOOD }))
            }
            4 => {
                retried += failed.len();
                shop.change(LinkChange::Jobs(shop.now, JobChange::Failed(JobAction::Retry, failed)));
            }
            5 => shop.subject.checkpoint()?,
            _ => {}
        }
        for client in 0..workers {
            if shop.clients[client].peer.is_none() {
                let peer = shop.connect(client, receive_maximum);
                shop.run(commands::subscribe(peer, Sub::Worker("b"), QoS::AtLeastOnce));
            }
            shop.work(client, habit);
        }
        shop.now += 1;
        shop.run(ClusterCommand::AdvanceTime(AdvanceTime));
        failed = shop.subject.failed("b");
        let (bad, runs) = (shop.bad_jobs + retried, shop.bad_runs);
        let broken = match shop.waiting.first_key_value() {
            _ if failed
                .iter()
                .any(|(_, job)| shop.waiting.contains_key(&shop.subject.number(job.handle))) =>
            {
                "a good job fails"
            }
            Some((_, before)) if runs - before > RUNS_OF_EACH * bad => "a good job waits too long",
            _ if runs > (attempts as usize + FREE_RUNS) * bad => "bad jobs run too often",
            _ if shop.now > 200 + TIMEOUT * (RUNS_OF_EACH * bad) as u64 => "the queue stands still",
            _ => continue,
        };
        return Err(format!(
            "seed {seed}: {broken}: {workers} x {habit:?}, window {window}, {attempts} attempts, {runs} runs of {bad} bad jobs"
        ));
    }
    Ok(())
}

#[test]
fn good_job_is_done_whatever_stands_before_it() {
    holds_for_all_seeds(|seed| history(seed, Mutants::default()));
}

/// Runs good jobs on one worker that does them side by side. `takes` gives the seconds that a job needs, by the time at which it begins.
/// Returns when all were done, and the number of the worker's connections.
fn side_by_side(jobs: usize, takes: impl Fn(u64) -> u64) -> (u64, u64) {
    let mut shop = Shop::open(Broker::of_new_cluster(0, Settings::of_new_clusters()), 20, 5, 1);
    (0..jobs).for_each(|_| shop.publish(GOOD));
    let mut running = Vec::new();
    while !shop.waiting.is_empty() {
        assert!(shop.now < 500 && shop.subject.failed("b").is_empty());
        let peer = shop.clients[0].peer.unwrap_or_else(|| {
            running.clear();
            let peer = shop.connect(0, 1000);
            shop.run(commands::subscribe(peer, Sub::Worker("b"), QoS::AtLeastOnce));
            peer
        });
        let now = shop.now;
        running.extend(shop.clients[0].inbox.drain(..).map(|job| (now + takes(now), job)));
        for (_, job) in running.extract_if(.., |(end, _)| *end <= now) {
            shop.waiting.remove(&job.number);
            shop.run(commands::answer(peer, job, Answer::Done));
        }
        shop.now += 1;
        shop.run(ClusterCommand::AdvanceTime(AdvanceTime));
    }
    (shop.now, shop.serial - 1)
}

#[test]
fn slow_worker_keeps_its_connection_and_answers_late() {
    assert_eq!(side_by_side(6, |_| 4 * TIMEOUT), (4 * TIMEOUT + 1, 1));
}

#[test]
fn jobs_run_side_by_side_again_after_an_outage_of_the_worker() {
    let (end, _) = side_by_side(20, |now| if now < 3 * TIMEOUT { 1000 } else { 3 });
    assert!(end <= 8 * TIMEOUT, "{end}");
}
