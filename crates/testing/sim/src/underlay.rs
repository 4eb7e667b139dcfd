//! Connects the simulated nodes to the [Raft](crate::raft) servers beneath them.
//!
//! ```text
//!   a batch ──► a server that believes that it leads (if it does not, the entry disappears again)
//!   a server commits an entry ──► the first time the run's log grows; later the entry is compared with the log
//!   a node ──► applies the entries that its own server has committed
//!   a server has synced a snapshot ──► its node installs it
//! ```
//!
//! Runs with the *ideal log* have no Raft servers: an appended entry is committed at once.

use std::time::Duration;

use openraft::type_config::alias::{EntryOf, StoredMembershipOf};
use openraft::{EntryPayload, LogIdOptionExt};
use quartet_broker::{Boot, LogIndex, NodeId};
use quartet_replica_core::Input;

use crate::cluster::{Cluster, index_of};
use crate::entry::SimulatedEntry;
use crate::finding::Finding;
use crate::log::node_id;
use crate::raft::{Position, RaftMove, SimulatedTypes};
use crate::snapshot::Snapshot;

/// The time of one tick of a server's clock.
const TICK: Duration = Duration::from_millis(25);

/// The probability, in percent, that a server crashes after a message while it is installing a snapshot. Random crashes would rarely hit
/// that short window.
const TORN: usize = 15;

/// The maximum number of Raft messages that `settle` delivers. Exceeding it fails the run, because the servers then never stop sending.
const SETTLING: usize = 20_000;

impl Cluster {
    /// The commit index that this node knows, up to which it may apply entries.
    pub(crate) fn committed(&self, node: usize) -> LogIndex {
        match &self.raft {
            None => self.log.last(),
            Some(raft) => LogIndex(raft.servers[node].commit),
        }
    }

    /// Starts a node's process from its disk. Returns false for a server that may never start again.
    pub(crate) fn start_node(&mut self, at: usize) -> Result<bool, Finding> {
        let (node, mut log_at_start) = (&mut self.nodes[at], self.log.last());
        if let Some(raft) = &mut self.raft {
            let server = &mut raft.servers[at];
            if server.is_lost || raft.removed.contains(&server.id) {
                return Ok(false);
            }
            server.start(&raft.options.config, self.random.next())?;
            let disk = &server.machine().disk;
            (node.boot, log_at_start) =
                (disk.log.written().boot, LogIndex(disk.log.written().last().index().unwrap_or(0)));
            node.checkpoint = disk.state.written().snapshot.clone();
            self.log.compare(&node.checkpoint)?;
        } else {
            node.boot = Boot(node.boot.0 + 1);
        }
        node.start(
            quartet_replica_core::Config { node: node.id, log_at_start, ..self.options.member },
            self.now,
            self.has_broadcasts,
            self.options.held_account,
        )?;
        self.upgrades.old_checkpoints += u64::from(self.is_before_upgrade(at));
        Ok(true)
    }

    /// Stops a node's process. With `power`, everything that was not synced is lost too.
    pub(crate) fn stop_node(&mut self, at: usize, power: bool) {
        self.nodes[at].crash(&mut self.sockets);
        self.forget_disconnects(node_id(at));
        self.end_streams_to(node_id(at));
        self.ideal_leader.1.take_if(|leader| *leader == node_id(at));
        if let Some(raft) = &mut self.raft {
            raft.crash(at, power, &mut self.random);
        }
        self.trace.note(self.step, &("crash", at, power));
    }

    /// A node's term, and the leader that it knows.
    pub(crate) fn leader_known_to(&self, at: usize) -> (u64, Option<NodeId>) {
        self.raft.as_ref().map_or(self.ideal_leader, |raft| raft.servers[at].leader)
    }

    /// Simulates heartbeats and elections in runs without Raft. All running nodes hear each other. If the leader is not running or is
    /// `deposed`, a random running node leads the next term.
    pub(crate) fn ideal_tick(&mut self, deposed: bool) {
        let running: Vec<NodeId> =
            self.nodes.iter_mut().filter_map(|node| Some(node.running()?.origin().node)).collect();
        for process in self.nodes.iter_mut().filter_map(|node| node.running()) {
            process.heard.extend(running.iter().map(|node| (*node, self.now)));
        }
        let (term, leader) = self.ideal_leader;
        if deposed || leader.is_none_or(|leader| !running.contains(&leader)) {
            self.ideal_leader = (term + 1, self.random.pick(&running).copied());
        }
    }

    /// Picks a random server that believes it is the leader. In runs without Raft any node can append, so it returns node 0.
    pub(crate) fn pick_leader(&mut self) -> Option<usize> {
        if self.raft.is_none() {
            return Some(0);
        }
        let leads = |at: &usize| !self.nodes[*at].paused && self.leader_known_to(*at).1 == Some(node_id(*at));
        let leaders = Vec::from_iter((0..self.nodes.len()).filter(leads));
        self.random.pick(&leaders).copied()
    }

    /// Whether the network between two nodes is cut.
    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.raft.as_ref().is_some_and(|raft| raft.network.is_cut(node_id(from), node_id(to)))
    }

    /// Adds an entry to the run's log.
    pub(crate) fn commit(&mut self, entry: SimulatedEntry) -> Result<(), Finding> {
        let cluster_version = self.log.tip().cluster_version();
        let effects = self.log.commit(entry)?;
        let is_upgrade = self.log.tip().cluster_version() != cluster_version;
        if is_upgrade {
            self.note_upgrade()?;
        }
        self.count_waits(&effects, is_upgrade);
        self.trace.aside(self.step, &(self.log.last(), self.log.last_commands()));
        self.wills.entry(&self.log, &effects, self.step, &mut self.history)?;
        self.second_tries.entry(&self.log, &effects, &self.clients);
        self.withdrawals.entry(self.log.tip(), self.step);
        self.sessions.entry(&self.log, &effects)
    }

    /// Performs a few random Raft events, such as deliveries, syncs and faults, before the next step of the cluster simulation.
    pub(crate) fn raft_moves(&mut self) -> Result<(), Finding> {
        let Some(raft) = &self.raft else {
            if self.step % 16 == 1 {
                let deposed = self.random.chance(3);
                self.ideal_tick(deposed);
            }
            return Ok(());
        };
        for _ in 0..self.random.between(1, raft.options.pace) {
            let Some(raft) = &self.raft else { return Ok(()) };
            match raft.options.draw_move(&mut self.random) {
                RaftMove::Deliver => self.deliver()?,
                RaftMove::Sync => {
                    let at = self.random.below(self.nodes.len());
                    self.sync(at)?;
                }
                RaftMove::Tick => {
                    let at = self.random.below(self.nodes.len());
                    self.run_server(at, TICK)?;
                }
                RaftMove::PowerLoss
                | RaftMove::Partition
                | RaftMove::MembershipChange
                | RaftMove::LoseDisk
                    if self.is_lull() => {}
                RaftMove::PowerLoss => self.power_loss(),
                RaftMove::Start => self.start_any()?,
                RaftMove::Partition => {
                    let servers: Vec<NodeId> = self.nodes.iter().map(|node| node.id).collect();
                    let leader = self.pick_leader().map(node_id);
                    if let Some(raft) = &mut self.raft {
                        raft.network.partition(&servers, leader, &mut self.random);
                        self.trace.note(self.step, &"partition");
                    }
                }
                RaftMove::Mend => {
                    if let Some(raft) = &mut self.raft {
                        raft.network.repair();
                        self.trace.note(self.step, &"mended");
                    }
                }
                RaftMove::MembershipChange => self.change_membership()?,
                RaftMove::Retire => self.retire(),
                RaftMove::LoseDisk => self.lose_disk(),
            }
        }
        Ok(())
    }

    /// Whether the faults of the Raft network have stopped, as they do in the healing phase.
    fn is_calm(&self) -> bool {
        self.raft.as_ref().is_none_or(|raft| raft.network.is_calm())
    }

    fn deliver(&mut self) -> Result<(), Finding> {
        let Some(raft) = &mut self.raft else { return Ok(()) };
        let Some(envelope) = raft.network.next(&mut self.random) else { return Ok(()) };
        let at = index_of(envelope.to);
        if self.nodes[at].paused {
            raft.network.send(envelope);
            return Ok(());
        }
        self.trace.aside(self.step, &("raft", envelope.from, envelope.to, &envelope.content));
        self.nodes[at]
            .process
            .iter_mut()
            .for_each(|process| process.heard.extend([(envelope.from, self.now)]));
        raft.servers[at].receive(&envelope);
        self.run_server(at, Duration::ZERO)?;
        let installs = self.raft.as_ref().is_some_and(|raft| raft.servers[at].machine().is_installing);
        if installs && !self.is_calm() && self.random.chance(TORN) {
            let power = self.random.chance(70);
            self.stop_node(at, power);
        }
        Ok(())
    }

    /// Syncs one file of server `at`. Returns false if no write was pending. The disk of a paused process is synced too, but the process
    /// does not notice until it resumes.
    fn sync(&mut self, at: usize) -> Result<bool, Finding> {
        let has_synced = self.raft.as_mut().is_some_and(|raft| raft.servers[at].sync(&mut self.random));
        if has_synced { self.run_server(at, Duration::ZERO).map(|()| true) } else { Ok(false) }
    }

    /// Advances the clock of Raft server `at` and runs its tasks, unless it is paused. Then passes its commits, proposal results and
    /// installed snapshot to the node.
    pub(crate) fn run_server(&mut self, at: usize, passed: Duration) -> Result<(), Finding> {
        let (Some(raft), Some(process)) = (&mut self.raft, self.nodes[at].running()) else { return Ok(()) };
        let news = raft.run(at, passed)?;
        for proposed in news.proposed {
            match proposed {
                Ok(entry) => process.appended.push_back(entry),
                Err(term) => process.inbox.push(Input::EntryDone { term, is_refused: true }),
            }
        }
        raft.tally.installs += u64::from(news.installed.is_some());
        let installed = news.installed.as_ref().and_then(|image| image.position.last_log_id.index());
        let last = installed.max(news.committed.last().map(|entry| entry.log_id.index));
        raft.servers[at].commit = last.unwrap_or(raft.servers[at].commit);
        news.committed.into_iter().try_for_each(|entry| self.server_commits(at, entry))?;
        self.end_entries(at);
        news.installed.map_or(Ok(()), |image| self.install(at, image.snapshot))
    }

    /// Handles a commit by server `at`. The first commit of an index adds the entry to the run's log, and every later one must match that
    /// entry.
    fn server_commits(&mut self, at: usize, entry: EntryOf<SimulatedTypes>) -> Result<(), Finding> {
        let Some(raft) = &mut self.raft else { return Ok(()) };
        let (index, last_log_id) = (LogIndex(entry.log_id.index), Some(entry.log_id));
        let (mut last_membership, mut proposal) = (raft.position().last_membership.clone(), None);
        match entry.payload {
            EntryPayload::Normal(proposed) => proposal = Some(proposed),
            EntryPayload::Membership(next) => {
                last_membership = StoredMembershipOf::<SimulatedTypes>::new(last_log_id, next)
            }
            EntryPayload::Blank => {}
        }
        if let Some(known) = raft.positions.get(index.0 as usize) {
            if known.last_log_id == last_log_id
                && self.log.get(index).is_some_and(|known| known.entry.proposal == proposal)
            {
                return Ok(());
            }
            let detail =
                format!("server {at} has committed {last_log_id:?}, another {:?}", known.last_log_id);
            return Err(Finding::new("a committed entry stays", detail));
        }
        let before = raft.membership().nodes().map(|(node, _)| NodeId(*node));
        let removed =
            Vec::from_iter(before.filter(|node| last_membership.membership().get_node(&node.0).is_none()));
        raft.tally.changes += u64::from(*last_membership.log_id() == last_log_id);
        raft.tally.removed += removed.len() as u64;
        raft.removed.extend(&removed);
        raft.positions.push(Position { last_log_id, last_membership });
        self.trace.note(self.step, &("commits", at, index));
        self.commit(SimulatedEntry { index, proposal, removed })
    }

    /// Replaces the state of node `at` with a snapshot from another node.
    pub(crate) fn install(&mut self, at: usize, snapshot: Snapshot) -> Result<(), Finding> {
        self.trace.note(self.step, &("installs", at));
        self.log.compare(&snapshot)?;
        self.nodes[at].checkpoint = snapshot;
        let was_before_upgrade = self.is_before_upgrade(at);
        let outputs = self.nodes[at].install(self.now)?;
        self.upgrades.skipped_by_snapshot += u64::from(was_before_upgrade && !self.is_before_upgrade(at));
        self.end_entries(at);
        self.carry_out(at, outputs)
    }

    /// Lets server `at` purge its Raft log up to `upto`. Does nothing in runs without Raft.
    pub(crate) fn purge(&mut self, at: usize, upto: LogIndex) -> Result<(), Finding> {
        let Some(raft) = &mut self.raft else { return Ok(()) };
        // Check here that a synced checkpoint covers the purge, because openraft's own safeguard would hide such a bug.
        if upto.0 > raft.checkpoint_of(at) {
            return Err(Finding::new(
                "a disk has a checkpoint and the log behind it",
                format!("server {at} purges {upto:?}"),
            ));
        }
        raft.tally.purges += 1;
        self.trace.note(self.step, &("purges", at, upto));
        raft.servers[at].spawn(async move |raft| raft.trigger().purge_log(upto.0).await.unwrap_or(()));
        Ok(())
    }

    /// Runs one Raft round of the healing phase: ticks each server's clock, and delivers all resulting messages.
    pub(crate) fn raft_round(&mut self) -> Result<(), Finding> {
        if self.raft.is_none() {
            self.ideal_tick(false);
        }
        for at in 0..self.nodes.len() {
            self.run_server(at, TICK)?;
            self.settle()?;
        }
        Ok(())
    }

    /// Syncs all disks and delivers all messages until the servers send no more.
    pub(crate) fn settle(&mut self) -> Result<(), Finding> {
        for _ in 0..SETTLING {
            for at in 0..self.nodes.len() {
                while self.sync(at)? {}
            }
            if self.raft.as_ref().is_none_or(|raft| raft.network.is_empty()) {
                return Ok(());
            }
            self.deliver()?;
        }
        Err(Finding::new("everything that has begun finishes", "the servers never stop sending".to_owned()))
    }

    /// Starts one of the stopped servers.
    fn start_any(&mut self) -> Result<(), Finding> {
        let down = |at: &usize| self.nodes[*at].process.is_none();
        let down: Vec<usize> = (0..self.nodes.len()).filter(down).collect();
        if let Some(at) = self.random.pick(&down).copied()
            && self.start_node(at)?
        {
            self.trace.note(self.step, &("restart", at));
        }
        Ok(())
    }

    /// Cuts the power of one random machine, or in 20 percent of the cases of all machines.
    fn power_loss(&mut self) {
        let one = self.random.below(self.nodes.len());
        let all = self.random.chance(20);
        for at in 0..self.nodes.len() {
            if (all || at == one) && self.nodes[at].process.is_some() {
                self.stop_node(at, true);
            }
        }
    }
}
