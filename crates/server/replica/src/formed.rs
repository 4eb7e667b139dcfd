//! [`Formed`]: the running parts of a node that belongs to a cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft::Instant as _;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use quartet_broker::{BacklogMeasure, Broker, ClusterCommand, ForkDecision, NodeId, Timestamp};
use quartet_raft_log::{Identity, MemberRecord, RaftLog, TypeConfig};
use quartet_replica_core::{Input, Moment};
use tokio::sync::{Notify, watch};

use crate::applying::state_machine::StateMachine;
use crate::config::Config;
use crate::counters::Counters;
use crate::disk::backup::notes::LeftOut;
use crate::disk::checkpoint::Checkpoints;
use crate::peers::channels::Peers;
use crate::peers::qos0::QoS0Sender;
use crate::peers::qos0::receive::QoS0Receiver;
use crate::proposing::handle::MemberHandle;
use crate::recent_drops::RecentDrops;
use crate::shutdown::Shutdown;
use crate::state::lock::StateLock;
use crate::view::View;
use crate::{Error, tick};

pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// A proposal that is not applied after this time is proposed again: it may be lost with its leader, and applying it twice changes
/// nothing.
const PROPOSED_AGAIN: Duration = Duration::from_millis(500);

/// Raft builds one snapshot at a time and ignores requests in the meantime, so a request is repeated after this time.
const CHECKPOINT_AGAIN: Duration = Duration::from_millis(250);

/// Interval at which the leader confirms to a streaming node that it is alive.
pub(crate) const LIVENESS: Duration = Duration::from_secs(1);

/// Exists once this node belongs to a cluster.
pub(crate) struct Formed {
    pub(crate) config: Arc<Config>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) shutdown: Shutdown,
    pub(crate) identity: Identity,
    pub(crate) log: RaftLog,
    pub(crate) checkpoints: Arc<Checkpoints>,
    pub(crate) applier: Arc<StateLock>,
    pub(crate) view: Arc<View>,
    pub(crate) member: Arc<MemberHandle>,
    pub(crate) raft: Raft,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) contact: Arc<LeaderContact>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) qos0: QoS0Sender,
    pub(crate) qos0_receiver: Arc<QoS0Receiver>,
    /// The amount of live backlog data on disk, as measured by the last garbage-collection sweep.
    pub(crate) backlog_measure: Mutex<Option<BacklogMeasure>>,
    pub(crate) erasing: Erasing,
    /// The date of the state with which this process has started.
    pub(crate) date_at_start: Timestamp,
    /// The members of the backup that a restore on this node has left out.
    pub(crate) left_out: LeftOut,
    /// Set once this node has found a cluster that replaces its own, and is about to join it.
    pub(crate) has_met_successor: AtomicBool,
    pub(crate) recent_drops: Mutex<RecentDrops>,
    /// Why the leader's last attempt to raise the cluster version has failed, so that the log says it once.
    pub(crate) upgrade_warning: Mutex<String>,
    /// On the leader: which members lack its shared key (`members/same_key.rs`).
    pub(crate) missing_keys: Mutex<Option<String>>,
    /// The seeds that the configuration has gained since the start. The next start will have them.
    pub(crate) added_seeds: Mutex<Vec<crate::config::Seed>>,
    /// Allows one change of the members at a time.
    pub(crate) changes: tokio::sync::Mutex<()>,
}

/// What an erasure of deleted messages shares with the rest of the node.
#[derive(Debug, Default)]
pub(crate) struct Erasing {
    /// The log is to be purged up to this index.
    pub(crate) until: AtomicU64,
    /// What it does or waits for.
    pub(crate) step: Mutex<String>,
}

/// The current leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) term: u64,
    /// The leader, with its entry in the membership.
    pub(crate) leader: Option<(NodeId, MemberRecord)>,
    pub(crate) own: bool,
}

impl Leadership {
    pub(crate) fn of(raft: &Raft) -> Self {
        let metrics = raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let record =
            |leader| metrics.membership_config.membership().get_node(&leader).cloned().unwrap_or_default();
        Self {
            term: metrics.vote.leader_id.term,
            leader: metrics.current_leader.map(|leader| (NodeId(leader), record(leader))),
            own: metrics.state == ServerState::Leader,
        }
    }

    pub(crate) fn own_term(&self) -> Option<u64> {
        self.own.then_some(self.term)
    }
}

/// What this node knows about its contact with the leader.
#[derive(Default)]
pub(crate) struct LeaderContact {
    /// When this node last accepted a message from a leader.
    pub(crate) heard: Mutex<Option<Moment>>,
    /// The highest commit index that a leader has sent. Raft's local commit index can be lower, because it stops at the end of this node's
    /// log.
    pub(crate) committed: AtomicU64,
    /// Notified when a stream from or to the leader broke.
    pub(crate) suspected: Notify,
    /// When a leader last answered the stream of proposals.
    pub(crate) answered: Mutex<Moment>,
    /// Set while this node rejects entries and snapshots, because its disk is nearly full and the cluster can do without it.
    pub(crate) is_full: AtomicBool,
    /// Set while other nodes hear from a leader but this node does not.
    pub(crate) are_others_led: AtomicBool,
    /// Set while no node hears from a leader, and this one lacks an entry that it knows to be committed.
    pub(crate) waits_for_entries: AtomicBool,
    /// The last term whose leader was refused because it lacks entries that this node has committed.
    pub(crate) refused_term: AtomicU64,
    /// The names of the voters that the leader hears, and that this node cannot call.
    pub(crate) unreachable: Mutex<Vec<String>>,
}

impl LeaderContact {
    pub(crate) fn check_room(&self) -> Result<(), tonic::Status> {
        match self.is_full.load(Ordering::Relaxed) {
            true => Err(tonic::Status::unavailable("this node is out of disk")),
            false => Ok(()),
        }
    }

    pub(crate) fn hear(&self) {
        *self.heard.lock() = Some(tick::now());
    }
}

impl Formed {
    pub(crate) fn node(&self) -> NodeId {
        NodeId(self.identity.node_id)
    }

    /// Whether another cluster is replacing this one. If so, it must not serve clients, even if it has a leader.
    pub(crate) fn is_replaced(&self) -> bool {
        self.has_met_successor.load(Ordering::Acquire)
            || self.view.roster.read().standing().decision == ForkDecision::Yielded
    }

    pub(crate) fn stands_by(&self) -> bool {
        self.view.roster.read().stands_by(self.node()).unwrap_or(self.config.placement.is_standby)
    }

    /// The time since this node last heard from a leader or, if it leads, from a majority. `None` if it never has.
    pub(crate) fn led(&self) -> Option<Duration> {
        let (own, heard) =
            (self.leadership.borrow().own, self.contact.heard.lock().map(|heard| tick::now() - heard));
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        // Raft counts only the answers of others: a leader that is the only voter is always its own quorum.
        let is_alone = metrics.membership_config.voter_ids().count() == 1;
        let acked = if is_alone {
            Some(Duration::ZERO)
        } else {
            metrics.last_quorum_acked.map(|acked| acked.elapsed())
        };
        acked.filter(|_| own).into_iter().chain(heard).min()
    }

    pub(crate) fn members(&self) -> Vec<(NodeId, MemberRecord)> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let nodes = metrics.membership_config.membership().nodes();
        nodes.map(|(node, member)| (NodeId(*node), member.clone())).collect()
    }

    /// Returns the other members. Reads Raft's state directly, because its metrics are still empty right after startup.
    pub(crate) async fn other_members(&self) -> Vec<(NodeId, MemberRecord)> {
        let all = self
            .raft
            .with_raft_state(|state| {
                Vec::from_iter(
                    state
                        .membership_state
                        .effective()
                        .membership()
                        .nodes()
                        .map(|(node, member)| (NodeId(*node), member.clone())),
                )
            })
            .await;
        all.into_iter().flatten().filter(|(node, _)| *node != self.node()).collect()
    }

    pub(crate) fn is_only_voter(&self) -> bool {
        // Every request of a leader comes here, and `voter_ids` builds three sets.
        let membership = Arc::clone(&self.raft.server_metrics().borrow_watched().membership_config);
        let mut voters = membership.get_joint_config().iter().flatten().peekable();
        voters.peek().is_some() && voters.all(|voter| *voter == self.node().0)
    }

    /// Checks the state now and after each entry, until `look` returns a value.
    pub(crate) async fn wait_for_state<T>(&self, look: impl Fn(&Broker) -> Option<T>) -> T {
        self.view.wait_for(|| look(&self.applier.lock().broker)).await
    }

    /// Proposes a command of the cluster again and again until the state here shows that it is in force.
    ///
    /// # Errors
    /// [`Error::Stopped`] if the replica stops first.
    pub(crate) async fn propose_until(
        &self,
        command: &ClusterCommand,
        in_force: impl Fn(&Broker) -> bool,
    ) -> Result<(), Error> {
        while !in_force(&self.applier.lock().broker) {
            self.member.tell(Input::Cluster(command));
            tokio::select! {
                () = self.wait_for_state(|broker| in_force(broker).then_some(())) => {}
                () = tokio::time::sleep(PROPOSED_AGAIN) => {}
                () = self.shutdown.stopping.cancelled() => return Err(Error::Stopped),
            }
        }
        Ok(())
    }

    /// Makes a checkpoint that contains everything applied so far, and waits until it is complete.
    pub(crate) async fn checkpoint(&self) -> Result<(), Error> {
        let applied = self.view.applied().0;
        let mut metrics = self.raft.metrics();
        let is_complete = async {
            while metrics.borrow_watched().snapshot.is_none_or(|last| last.index < applied) {
                metrics.changed().await.map_err(|error| error.to_string())?;
            }
            Ok(())
        };
        let ask = async {
            loop {
                self.raft.trigger().snapshot().await.map_err(|fatal| fatal.to_string())?;
                tokio::time::sleep(CHECKPOINT_AGAIN).await;
            }
        };
        let ended: Result<(), String> = tokio::select! {
            ended = is_complete => ended,
            ended = ask => ended,
            () = self.shutdown.stopping.cancelled() => return Err(Error::Stopped),
        };
        ended.map_err(|why| Error::Raft { why })
    }
}
