//! The product's Raft library, openraft, under the simulated cluster. Its runtime, disks and network are simulated.
//!
//! ```text
//!   batches ──► leader ──append──► followers           one entry: written, sent, synced, acknowledged, committed,
//!               │    ◄── answer ── (after fsync)       applied; each at a moment that the seed chooses
//!               ▼
//!        committed, as the first server sees it ──► the run's log and its tip, with which all others are compared
//! ```
//!
//! The simulation checks that openraft never fails, that each term has at most one leader, and that a committed entry stays at its index on
//! every server.

mod calls;
mod disk;
mod follower;
mod journal;
mod network;
mod options;
// This file of the crate `replica` is included by path, because a dependency on that crate would link RocksDB and gRPC into the simulation.
#[path = "../../../server/replica/src/raft_rules.rs"]
mod rules;
mod runtime;
mod server;
mod storage;
mod tally;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::type_config::alias::{CommittedLeaderIdOf, LogIdOf, StoredMembershipOf};
use openraft::{EmptyNode, LogIdOptionExt};
use quartet_broker::NodeId;

use crate::entry::Proposal;
use crate::finding::Finding;
use crate::log::node_id;
use crate::planted_bug::StandInBug;
use crate::seed::Random;
use crate::snapshot::Snapshot;
pub(crate) use disk::{Position, StateImage};
pub use follower::{EntryId, ScriptedFollower};
pub(crate) use network::Envelope;
use network::RaftNetwork;
pub(crate) use options::{RaftMove, RaftOptions};
pub(crate) use server::RaftServer;
use storage::{ServerNews, Storage};
pub use tally::RaftTally;

openraft::declare_raft_types!(
    /// Like the product's, in virtual time.
    pub(crate) SimulatedTypes:
        D = Proposal,
        R = (),
        NodeId = u64,
        Node = EmptyNode,
        LeaderId = openraft::vote::leader_id_std::LeaderId<u64, u64>,
        AsyncRuntime = runtime::VirtualRuntime,
);

/// The panic message of a mistaken debug assertion in openraft 0.10.2. The assertion assumes that a snapshot which reaches beyond the log
/// never ends in an earlier term than the log. But a leader may commit entries of an earlier term than a follower's uncommitted ones. Apart
/// from the assertion, openraft handles that case correctly.
pub const LATER_TERM_ASSERTION: &str = "assertion failed: Some(upto) > self.last()";

type Raft = openraft::Raft<SimulatedTypes, Storage>;

/// The voters (two sets during a change) and all members.
pub(crate) type Membership = openraft::Membership<u64, EmptyNode>;

/// All simulated Raft servers, and the network between them.
pub(crate) struct SimulatedRaft {
    pub(crate) options: RaftOptions,
    pub(crate) servers: Vec<RaftServer>,
    pub(crate) network: RaftNetwork,
    /// The log id and membership at each committed entry, by log index. Index 0 is the initial state.
    pub(crate) positions: Vec<Position>,
    /// Removed servers. They never come back.
    pub(crate) removed: BTreeSet<NodeId>,
    /// The leader of each term.
    leaders: BTreeMap<u64, NodeId>,
    pub(crate) tally: RaftTally,
}

impl SimulatedRaft {
    /// Creates the servers of a new cluster. The first `options.voters` of them are voters, and the others are learners.
    pub(crate) fn new(
        options: RaftOptions,
        nodes: usize,
        formatted: &Snapshot,
        planted: Option<StandInBug>,
    ) -> Self {
        let (voters, all) = ((1..=options.voters.min(nodes) as u64).collect(), 1..=nodes as u64);
        let first = Some(LogIdOf::<SimulatedTypes>::new(CommittedLeaderIdOf::<SimulatedTypes>::new(0), 0));
        let last_membership = StoredMembershipOf::<SimulatedTypes>::new(
            first,
            Membership::new_with_defaults(vec![voters], all),
        );
        let state = StateImage {
            position: Position { last_log_id: first, last_membership },
            snapshot: formatted.clone(),
        };
        Self {
            servers: (0..nodes)
                .map(|index| RaftServer::new(node_id(index), state.clone(), planted))
                .collect(),
            network: RaftNetwork::new(options.network),
            options,
            positions: vec![state.position],
            removed: BTreeSet::new(),
            leaders: BTreeMap::new(),
            tally: RaftTally { runs: 1, ..RaftTally::default() },
        }
    }

    /// The log id and membership at the last committed entry.
    pub(crate) fn position(&self) -> &Position {
        &self.positions[self.positions.len() - 1]
    }

    /// The last committed membership.
    pub(crate) fn membership(&self) -> &Membership {
        self.position().last_membership.membership()
    }

    pub(crate) fn is_member(&self, node: NodeId) -> bool {
        self.membership().get_node(&node.0).is_some()
    }

    /// The log index of the newest checkpoint that server `at` has synced to disk.
    pub(crate) fn checkpoint_of(&self, at: usize) -> u64 {
        self.servers[at].machine().disk.state.synced().position.last_log_id.index().unwrap_or(0)
    }

    /// Kills the process of server `at`. With `power`, this is a power failure, in which unsynced writes may be lost.
    pub(crate) fn crash(&mut self, at: usize, power: bool, random: &mut Random) {
        let server = &mut self.servers[at];
        self.tally.installs_torn += u64::from(server.machine().is_installing);
        self.tally.power_losses += u64::from(power && server.machine().disk.pending() > 0);
        self.tally.unsynced_gone += server.crash(power, random) as u64;
    }

    /// Advances the clock of server `at`, runs its tasks, and puts its messages on the network. Returns the other events that it produced.
    pub(crate) fn run(&mut self, at: usize, passed: Duration) -> Result<ServerNews, Finding> {
        let server = &mut self.servers[at];
        server.run(passed)?;
        let mut news = std::mem::take(&mut server.machine().news);
        news.sent.drain(..).for_each(|envelope| self.network.send(envelope));
        self.tally.truncated += news.truncated;
        if let (term, Some(leader)) = server.leader {
            let before = *self.leaders.entry(term).or_insert(leader);
            self.tally.elections = self.leaders.len() as u64;
            if before != leader {
                return Err(Finding::new(
                    "a term has one leader",
                    format!("{before:?} and {leader:?} both lead {term}"),
                ));
            }
        }
        Ok(news)
    }
}
