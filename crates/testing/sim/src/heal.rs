//! The second phase of a simulation run: faults stop, and all work in progress must finish within a bounded number of rounds, without
//! leaks.
//!
//! Late and repeated batches of the first phase still arrive, as in any network.

use quartet_broker::NEWEST_CLUSTER_VERSION;

use crate::cluster::Cluster;
use crate::finding::Finding;

/// The base number of rounds within which the cluster must become idle. In one round, every node, socket and client gets one turn, so a
/// handshake takes a few rounds.
const ROUNDS: u64 = 600;

/// The extra rounds allowed for each message of the run. With an in-flight window of one, each message needs a queue refill and a whole
/// handshake.
const ROUNDS_A_MESSAGE: u64 = 24;

/// Percent of runs over Raft whose first phase ends with a power failure of all machines.
const BLACKOUT: usize = 25;

/// The number of messages that each publisher sends after the faults stop, to show that the cluster still works.
const LAST_MESSAGES: usize = 2;

/// The maximum virtual duration of a round, in milliseconds. All rounds together last several times as long as a node's longest timeout.
const ROUND_TIME: u64 = 150;

impl Cluster {
    /// Stops all faults, and runs the cluster until it is idle. Returns a finding if some work never finishes.
    pub(crate) fn heal(&mut self) -> Result<(), Finding> {
        if self.raft.is_some() && self.random.chance(BLACKOUT) {
            // Cut the power of all nodes, to check that everything acknowledged was synced to disk.
            for at in 0..self.nodes.len() {
                if self.nodes[at].process.is_some() {
                    self.stop_node(at, true);
                }
            }
        }
        self.is_healing = true;
        self.options.silent = 0;
        self.options.repeated = 0;
        self.options.poisoned = 0;
        (self.options.slow, self.options.stores_boot) = (None, 100);
        for index in 0..self.nodes.len() {
            let node = &mut self.nodes[index];
            node.paused = false;
            if let Some(process) = &mut node.process {
                process.is_refusing = false;
            }
            if self.raft.is_none() && node.process.is_none() {
                self.start_node(index)?;
            }
        }
        if let Some(raft) = &mut self.raft {
            raft.network.calm();
        }
        if self.options.has_limits {
            self.pass_standstills()?;
        }
        let mut left: Vec<usize> = self
            .clients
            .iter()
            .map(|client| if client.plan.publishes.is_empty() { 0 } else { LAST_MESSAGES })
            .collect();
        let rounds = ROUNDS + ROUNDS_A_MESSAGE * self.history.messages.len() as u64;
        for round in 0..rounds {
            self.step += 1;
            self.now += ROUND_TIME.min(10 * round);
            self.operator_makes_room()?;
            self.operator_clears_letters()?;
            self.round(&mut left)?;
            let is_at_rest = left.iter().all(|left| *left == 0) && self.at_rest();
            if is_at_rest && self.log.tip().receivers().link_count() == 0 {
                return Ok(());
            }
            self.link_round(is_at_rest, round)?;
        }
        Err(Finding::new("everything that has begun finishes", self.what_is_left(rounds, &left)))
    }

    pub(crate) fn round(&mut self, left: &mut [usize]) -> Result<(), Finding> {
        self.set_clocks();
        self.maintain_members()?;
        self.operator_admits()?;
        if self.options.has_collectors {
            self.operator_frees_jobs()?;
        }
        for node in 0..self.nodes.len() {
            self.node_turns(node)?;
            self.stream_delivers(node, usize::MAX)?;
        }
        for _ in 0..self.flights.len() {
            self.land_flight(0)?;
        }
        self.raft_round()?;
        for node in 0..self.nodes.len() {
            self.node_applies(node, usize::MAX)?;
        }
        let sockets: Vec<_> = self.sockets.all().iter().map(|socket| socket.id).collect();
        for id in sockets {
            if let Some(socket) = self.sockets.get(id)
                && !socket.client_open
            {
                socket.end_arrived = true;
            }
            while self.node_reads(id)? {}
            while self.client_reads(id)? {}
        }
        for (client, left) in left.iter_mut().enumerate() {
            match self.clients[client].socket {
                None => {
                    let node = self.random.below(self.nodes.len());
                    self.client_connects(client, node);
                }
                Some(socket) => {
                    if !self.log.tip().is_short_of_disk() {
                        self.clients[client].repeat_refused_subscriptions(self.step, &mut self.history);
                    }
                    self.clients[client].work_on_deliveries(&mut self.random, self.step, &mut self.history);
                    if *left > 0 && self.client_publishes(client, socket) {
                        *left -= 1;
                    }
                    while self.client_writes(client, socket) {}
                }
            }
        }
        self.sockets.sweep();
        Ok(())
    }

    fn at_rest(&mut self) -> bool {
        let last = self.log.last();
        let quiet = |process: &crate::node::NodeProcess| {
            let has_unsent = process.member.has_unsent()
                || process.member.queued_bytes() > 0
                || process.stream.as_ref().is_some_and(|stream| !stream.is_empty());
            // A line remembers its last messages for some seconds.
            let is_idle = !has_unsent && process.held_account.bytes() == 0;
            process.serving() && process.unapplied() == 0 && is_idle && process.applied() == last
        };
        self.flights.is_empty()
            && self.log.tip().cluster_version() == NEWEST_CLUSTER_VERSION
            && !self.log.tip().has_work()
            && self.log.tip().dead_letters().iter().next().is_none()
            && !quartet_replica_core::backlog::awaits_disk_read(self.log.tip())
            && self.nodes.iter().all(|node| node.process.as_ref().is_none_or(quiet))
            && crate::collectors::are_at_rest(self.log.tip())
            && self.members_run()
            && self.withdrawals.are_over()
            && self.clients.iter().all(crate::client::SimulatedClient::is_idle)
            && self.sockets.all().iter().all(|socket| {
                socket.up.is_empty() && socket.down.is_empty() && socket.client_open && socket.node_open
            })
    }

    fn what_is_left(&mut self, rounds: u64, left: &[usize]) -> String {
        let clients: Vec<usize> = (0..self.clients.len()).filter(|at| !self.clients[*at].is_idle()).collect();
        let nodes: Vec<String> = self
            .nodes
            .iter()
            .filter_map(|node| {
                let process = node.process.as_ref()?;
                let (origin, serving, at) = (process.origin(), process.serving(), process.applied());
                let held = process.held_account.bytes();
                let busy = !serving || process.unapplied() > 0 || held > 0;
                busy.then(|| {
                    format!(
                        "node {} boot {} serving {serving} at {}, holds {held} bytes",
                        origin.node.0, origin.boot.0, at.0
                    )
                })
            })
            .collect();
        format!(
            "after {rounds} rounds: clients {clients:?} not idle, {left:?} messages not made, {nodes:?}, last entry {}, \
             cluster version {}, {:?}, {:?}",
            self.log.last().0,
            self.log.tip().cluster_version(),
            Vec::from_iter(self.log.tip().waiting_lines()),
            self.log.tip().statistics(),
        )
    }
}
