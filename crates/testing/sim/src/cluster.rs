//! A whole cluster and its clients in virtual time. The seed chooses each step.
//!
//! ```text
//!  clients ──sockets──► nodes ──streams──► leader ──batches──► log ──entries──► nodes ──sockets──► clients
//! ```
//!
//! A run has two phases. In the first, steps and faults are drawn at random, with the weights in the [options](crate::options). In the
//! second ([`heal`](crate::heal)), faults stop, and everything that has begun must finish.

use std::collections::BTreeSet;

use quartet_broker::{Effects, JobAction, LogIndex, Mutant, Mutants, NodeId};
use quartet_packet::QoS;

use crate::checkers;
use crate::client::SimulatedClient;
use crate::collectors::{self, DELAYED_TOPIC};
use crate::finding::Finding;
use crate::history::ClientHistory;
use crate::link::{self, Database};
use crate::log::{Log, broker_of_last_release, fresh_broker, node_id};
use crate::node::SimulatedNode;
use crate::options::{RunOptions, StepKind};
use crate::planted_bug::PlantedBug;
use crate::proposing::Flight;
use crate::quiet::WaitTally;
use crate::raft::{RaftOptions, SimulatedRaft};
use crate::seed::Random;
use crate::snapshot::Snapshot;
use crate::socket::{
    DELETED_TOPIC, DENIED_TOPIC, FIRST_RETAINED, MessageId, RETAINED_TOPICS, Socket, SocketId, Sockets,
    WorkloadMessage,
};
use crate::trace::RunTrace;
use crate::upgrade::{Rollout, UpgradeTally};
use crate::withdrawals::Withdrawals;

/// The maximum number of TCP connections, including half-open ones. At this limit, clients wait before they connect.
pub(crate) const SOCKETS: usize = 24;

/// The ACL texts that the simulated operator loads at random during a run.
const LISTS: [&str; 3] = ["", "default allow", "default allow\ndeny everyone receive t/50"];

/// The start of virtual time, in milliseconds since 1970. A start at 0 would hide mistakes.
const EPOCH: u64 = 1_700_000_000_000;

/// The whole state of a simulation run: nodes, clients, sockets, the log and the checkers' models.
pub(crate) struct Cluster {
    pub(crate) options: RunOptions,
    pub(crate) planted: Option<PlantedBug>,
    pub(crate) random: Random,
    pub(crate) trace: RunTrace,
    pub(crate) step: u64,
    pub(crate) now: u64,
    pub(crate) log: Log,
    pub(crate) flights: Vec<Flight>,
    /// The current term and leader in runs with the ideal log, which replaces Raft and commits each entry at once.
    pub(crate) ideal_leader: (u64, Option<NodeId>),
    /// The last value that `next_number` returned. These numbers identify proposal streams and tickets.
    numbers: u64,
    pub(crate) nodes: Vec<SimulatedNode>,
    pub(crate) clients: Vec<SimulatedClient>,
    pub(crate) sockets: Sockets,
    pub(crate) history: ClientHistory,
    pub(crate) sessions: checkers::session_present::SessionModel,
    /// The simulated Raft layer. `None` in runs with the ideal log, which commits each entry at once.
    pub(crate) raft: Option<SimulatedRaft>,
    /// The state that new servers begin with.
    pub(crate) formatted: Snapshot,
    pub(crate) wills: checkers::wills::WillModel,
    pub(crate) second_tries: checkers::second_tries::SecondTries,
    pub(crate) withdrawals: Withdrawals,
    /// The simulated database that the link (a bridge) writes to. `None` in a run without a link.
    pub(crate) database: Option<Database>,
    pub(crate) has_broadcasts: bool,
    pub(crate) rollout: Rollout,
    pub(crate) upgrades: UpgradeTally,
    pub(crate) waits: WaitTally,
    /// How often a client has connected, written or read.
    pub(crate) traffic: u64,
    /// Whether the second phase has begun, in which faults have stopped.
    pub(crate) is_healing: bool,
}

impl Cluster {
    /// Creates the cluster with options drawn from `seed`, and starts its nodes.
    pub(crate) fn new(seed: u64, planted: Option<PlantedBug>, keep_trace: bool) -> Result<Self, Finding> {
        let mut random = Random::new(seed);
        let mut options = RunOptions::draw(&mut random);
        if options.raft.is_none() && planted.is_some_and(PlantedBug::under_the_log) {
            options.raft = Some(RaftOptions::draw(&mut random, options.nodes));
        }
        let has_collectors = planted.map_or(seed.is_multiple_of(7), PlantedBug::needs_collectors);
        let collectors = has_collectors.then(|| options.add_collectors(&mut random));
        if planted.map_or(seed.is_multiple_of(5), PlantedBug::needs_withdrawals) {
            options.add_withdrawals(&mut random);
        } else if planted.map_or(seed % 11 < 3, PlantedBug::needs_programs) {
            // Runs with idempotency keys never revoke users, because a user that is removed and added again starts with an empty set of
            // keys.
            options.add_programs(&mut random);
        }
        let is_in_broker = planted.is_some_and(PlantedBug::is_in_broker);
        if is_in_broker && planted != Some(PlantedBug::Shipped(Mutant::WillKeptAfterDisconnect)) {
            // Disable wills, because the will checker relies on the safeguards that a bug planted in the broker removes.
            options.clients.iter_mut().for_each(|plan| plan.will_delays = &[]);
        }
        let mutants =
            planted.and_then(PlantedBug::shipped).into_iter().fold(Mutants::default(), Mutants::with);
        options.member.mutants = if options.alike { mutants.with(Mutant::AlikeContents) } else { mutants };
        let has_link = planted.map_or(seed.is_multiple_of(3), PlantedBug::needs_link);
        // Some planted bugs are in code that only the newest cluster version runs.
        if planted.is_none() {
            options.draw_upgrade(seed);
            options.draw_strict(seed);
        }
        if planted.is_none_or(PlantedBug::needs_limits) {
            options.draw_limits(seed, has_link, planted.is_some());
        }
        let mut broker = match options.upgrades_from {
            Some(_) => broker_of_last_release(&options.settings),
            None => fresh_broker(&options.settings),
        };
        // A new cluster has none of the retired choices that may have been drawn.
        options.settings = broker.settings().clone();
        broker.set_mutants(options.member.mutants);
        if has_link {
            broker.apply(link::add(&broker), &mut Effects::all());
        }
        collectors.into_iter().flatten().for_each(|collector| collectors::add(&mut broker, collector));
        let formatted = Snapshot::formatted(&broker);
        let nodes =
            (0..options.nodes).map(|index| SimulatedNode::new(node_id(index), formatted.clone())).collect();
        let raft = options.raft.as_ref().map(|raft| {
            SimulatedRaft::new(
                raft.clone(),
                options.nodes,
                &formatted,
                planted.and_then(PlantedBug::stand_in),
            )
        });
        let plans = options.clients.iter().cloned().enumerate();
        let clients = plans.map(|(index, plan)| SimulatedClient::new(index, plan)).collect();
        let mut cluster = Self {
            has_broadcasts: planted.map_or(seed % 4 == 1, PlantedBug::needs_broadcasts),
            rollout: if options.upgrades_from.is_some() { Rollout::OldRelease } else { Rollout::Over },
            options,
            planted,
            random,
            trace: RunTrace::new(keep_trace),
            step: 0,
            now: EPOCH,
            log: Log::new(broker, !is_in_broker),
            flights: Vec::new(),
            ideal_leader: (0, None),
            numbers: 0,
            nodes,
            clients,
            sockets: Sockets::default(),
            history: ClientHistory::default(),
            sessions: checkers::session_present::SessionModel::default(),
            wills: checkers::wills::WillModel::default(),
            second_tries: checkers::second_tries::SecondTries::default(),
            withdrawals: Withdrawals::default(),
            raft,
            formatted,
            database: has_link.then(Database::default),
            upgrades: UpgradeTally::default(),
            waits: WaitTally::default(),
            traffic: 0,
            is_healing: false,
        };
        for at in 0..cluster.nodes.len() {
            cluster.start_node(at)?;
        }
        Ok(cluster)
    }

    /// Performs one random action or fault. The first phase of a run repeats this step.
    pub(crate) fn chaos(&mut self) -> Result<(), Finding> {
        self.step += 1;
        self.now += self.random.between(1, 5) as u64;
        self.set_clocks();
        self.raft_moves()?;
        self.link_moves()?;
        self.upgrade_moves()?;
        let table = self.options.weights.table();
        let total = table.iter().map(|(_, weight)| weight).sum();
        let mut at = self.random.below(total);
        let chosen = table.iter().find(|(_, weight)| {
            let here = at < *weight;
            at = at.saturating_sub(*weight);
            here
        });
        let Some((step, _)) = chosen.copied() else { return Ok(()) };
        match step {
            StepKind::ClientActs => {
                let client = self.random.below(self.clients.len());
                self.client_acts(client);
            }
            StepKind::NodeReads => self.node_reads_any()?,
            StepKind::ClientReads => self.client_reads_any()?,
            StepKind::NodeApplies => {
                let node = self.random.below(self.nodes.len());
                let most = self.random.between(1, 8);
                self.node_applies(node, most)?;
            }
            StepKind::NodeSends => {
                let node = self.random.below(self.nodes.len());
                self.node_turns(node)?;
                if self.random.chance(80) {
                    let most = self.random.between(1, 4);
                    self.stream_delivers(node, most)?;
                }
            }
            StepKind::StreamFails => {
                let (node, is_noticed) = (self.random.below(self.nodes.len()), self.random.chance(50));
                self.stream_fails(node, is_noticed);
            }
            StepKind::LogAppends | StepKind::FlightLost if self.flights.is_empty() => {}
            StepKind::LogAppends => {
                // Pick the oldest batch in flight half of the time, because otherwise too few batches would arrive in order.
                let at = if self.random.chance(50) { self.random.below(self.flights.len()) } else { 0 };
                self.land_flight(at)?;
            }
            StepKind::FlightLost => {
                let at = self.random.below(self.flights.len());
                self.lose_flight(at);
            }
            StepKind::ClientCuts => {
                let client = self.random.below(self.clients.len());
                self.client_cuts(client);
            }
            StepKind::ClientReturns => {
                let client = self.random.below(self.clients.len());
                self.client_returns(client);
            }
            StepKind::KeepAliveEnds => self.keep_alive_ends()?,
            StepKind::Crash | StepKind::Pause | StepKind::NodeDown if self.is_lull() => {}
            StepKind::Crash => self.crash(),
            StepKind::Restart => self.restart()?,
            StepKind::Pause => self.pause(true),
            StepKind::Resume => self.pause(false),
            StepKind::NodeDown => self.declare_down()?,
            StepKind::Checkpoint => {
                let node = self.random.below(self.nodes.len());
                self.step_checkpoint(node)?;
            }
            StepKind::Snapshot => self.install_snapshot()?,
            StepKind::SubscriptionChanges => {
                let client = self.random.below(self.clients.len());
                let (random, history) = (&mut self.random, &mut self.history);
                if self.clients[client].change_subscription(random, self.step, history) {
                    self.trace.note(self.step, &("changes subscription", client));
                }
            }
            StepKind::RefusalChanges => {
                let node = self.random.below(self.nodes.len());
                let is_refusing = self.random.chance(30);
                if let Some(process) = &mut self.nodes[node].process {
                    process.is_refusing = is_refusing;
                }
            }
            StepKind::AccessChanges => {
                let text = LISTS[self.random.below(LISTS.len())];
                self.operator_loads_acl(text)?;
            }
            StepKind::OperatorTakesJobs => {
                let action = if self.random.chance(70) { JobAction::Retry } else { JobAction::Purge };
                self.operator_takes_jobs(action)?;
            }
            StepKind::OperatorLimits => self.operator_limits()?,
            StepKind::OperatorRemoves => self.operator_removes()?,
            StepKind::OperatorWithdraws => self.operator_withdraws()?,
            StepKind::DiskChanges => self.disk_changes()?,
            StepKind::TimePasses => self.now += self.random.between(1, self.options.time_step) as u64,
        }
        self.sockets.sweep();
        Ok(())
    }

    /// Lets the clocks of connections follow the simulation in a run with limits, since waiting has timers. In other runs they stand still.
    pub(crate) fn set_clocks(&mut self) {
        if self.options.has_limits {
            for process in self.nodes.iter_mut().filter_map(|node| node.process.as_mut()) {
                process.set_clock(self.now);
            }
        }
    }

    /// Lets a client take one action: connect, write a pending packet, or publish.
    pub(crate) fn client_acts(&mut self, index: usize) {
        let Some(socket) = self.clients[index].socket else {
            if self.sockets.len() < SOCKETS && self.step >= self.clients[index].plan.begins {
                let node = self.random.below(self.nodes.len());
                self.client_connects(index, node);
            }
            return;
        };
        if self.clients[index].has_to_write() && self.random.chance(70) {
            self.client_writes(index, socket);
        } else if !self.clients[index].plan.publishes.is_empty() {
            self.client_publishes(index, socket);
        }
    }

    /// A client connects to a node, unless the node is down.
    pub(crate) fn client_connects(&mut self, index: usize, node: usize) {
        let Some(process) = &self.nodes[node].process else { return };
        let id = self.sockets.open(index, self.nodes[node].id, process.applied(), self.step);
        let Some(socket) = self.sockets.get(id) else { return };
        self.clients[index].connect(socket, &mut self.random, self.step, &mut self.history);
        self.traffic += 1;
        self.trace.note(self.step, &("connects", index, node, id, socket.eager));
    }

    /// Lets a client write its next packet. Returns whether it wrote one.
    pub(crate) fn client_writes(&mut self, index: usize, socket: SocketId) -> bool {
        let Some(socket) = self.sockets.get(socket) else { return false };
        let wrote = self.clients[index].write(socket);
        if wrote {
            self.traffic += 1;
            self.trace.note(self.step, &("client", index, socket.id, "writes", socket.up.back()));
        }
        wrote
    }

    /// Lets a client publish a random message. Returns false if it has to wait for CONNACK or for a free packet identifier.
    pub(crate) fn client_publishes(&mut self, index: usize, socket: SocketId) -> bool {
        let Some(socket) = self.sockets.get(socket) else { return false };
        let client = &mut self.clients[index];
        if !client.connected && !socket.eager {
            return false;
        }
        let random = &mut self.random;
        let qos = random.pick(&client.plan.publishes).copied().unwrap_or(QoS::ExactlyOnce);
        let topic = if self.options.weights.access_changes > 0 && random.chance(40) {
            DENIED_TOPIC
        } else if self.options.has_collectors && random.chance(20) {
            DELAYED_TOPIC
        } else if self.options.deletes_retained && random.chance(15) {
            DELETED_TOPIC
        } else if self.options.keeps && random.chance(30) {
            FIRST_RETAINED + random.below(usize::from(RETAINED_TOPICS)) as u8
        } else {
            random.below(usize::from(self.options.topics)) as u8
        };
        let expiry = random.chance(self.options.expiring).then(|| random.between(1, 3) as u32);
        let large = random.chance(self.options.large);
        let (publisher, has_key) = (index as u8, client.plan.is_program);
        let make = |sequence| WorkloadMessage {
            id: MessageId { publisher, sequence },
            topic,
            qos,
            expiry,
            large,
            has_key,
        };
        self.history.time = self.log.tip().time().0;
        let made = client.publish(&mut self.random, self.step, &mut self.history, make).is_some();
        if made {
            self.trace.note(self.step, &("client", index, "publishes"));
        }
        made
    }

    fn node_reads_any(&mut self) -> Result<(), Finding> {
        let count = self.sockets.len();
        if count > 0 {
            let at = self.random.below(count);
            let id = self.sockets.all()[at].id;
            self.node_reads(id)?;
        }
        Ok(())
    }

    /// Lets a node read once from a socket. Returns whether it made progress.
    pub(crate) fn node_reads(&mut self, id: SocketId) -> Result<bool, Finding> {
        if self.continue_connect(id)? {
            return Ok(true);
        }
        let Some(socket) = self.sockets.get(id).filter(|socket| socket.node_open) else { return Ok(false) };
        let node = &mut self.nodes[index_of(socket.node)];
        let (plan, most) = (&self.clients[socket.client].plan, 1 + self.random.below(4));
        let Some(process) = node.running() else { return Ok(false) };
        let read = process.read(socket, plan, most)?;
        if read {
            self.trace.note(self.step, &("node reads", socket.node, id));
        }
        Ok(read)
    }

    fn client_reads_any(&mut self) -> Result<(), Finding> {
        let count = self.sockets.len();
        if count > 0 {
            let at = self.random.below(count);
            let id = self.sockets.all()[at].id;
            self.client_reads(id)?;
        }
        Ok(())
    }

    /// Lets a client read one packet, or notice that the node has closed the socket. Returns false if neither happened.
    pub(crate) fn client_reads(&mut self, id: SocketId) -> Result<bool, Finding> {
        let Some(socket) = self.sockets.get(id).filter(|socket| socket.client_open) else { return Ok(false) };
        let client = &mut self.clients[socket.client];
        match socket.down.pop_front() {
            Some(packet) => {
                self.trace.note(self.step, &("client", socket.client, id, "reads", &packet));
                client.receive(packet, socket.eager, self.step, &mut self.history)?;
                client.work_on_deliveries(&mut self.random, self.step, &mut self.history);
                self.traffic += 1;
                self.withdrawals.check(client, (id, socket.opened), &self.history)?;
                Ok(true)
            }
            None if !socket.node_open => {
                socket.client_open = false;
                client.offline();
                Ok(true)
            }
            None => Ok(false),
        }
    }

    /// Returns a unique number, higher than all that were returned before.
    pub(crate) fn next_number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// The client and node of each socket that is open at both ends.
    pub(crate) fn living(&mut self) -> BTreeSet<(usize, NodeId)> {
        let whole = |socket: &&mut Socket| socket.client_open && socket.node_open && socket.serial.is_some();
        self.sockets.all().iter_mut().filter(whole).map(|socket| (socket.client, socket.node)).collect()
    }

    /// The index of the last entry.
    pub(crate) fn entries(&self) -> LogIndex {
        self.log.last()
    }
}

/// The index of a node in the list of nodes.
pub(crate) fn index_of(node: NodeId) -> usize {
    node.0 as usize - 1
}
