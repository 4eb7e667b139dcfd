//! [`Roster`]: a copy of the members and their boots. Its readers do not have to wait for the entry that is being applied. Every call of
//! a peer is checked against it, heartbeats and votes included.

use std::collections::{BTreeMap, BTreeSet};

use quartet_broker::{Boot, Broker, NodeId, Origin, Standing};
use quartet_raft_log::{LogId, MemberRecord, StoredMembership};
use quartet_replica_core::sites::Lineage;

use crate::state::Applier;

/// A copy of the membership and of each node's latest boot (incarnation), as of the last applied entry.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    cluster_version: u16,
    standing: Standing,
    /// The highest boot of each node, and whether it is live.
    boots: BTreeMap<NodeId, (Boot, bool)>,
    membership: StoredMembership,
}

impl Roster {
    pub(crate) fn of(applier: &Applier) -> Self {
        let Applier { broker, membership, .. } = applier;
        Self {
            cluster_version: broker.cluster_version(),
            standing: broker.sites().standing,
            boots: boots(broker).collect(),
            membership: membership.clone(),
        }
    }

    /// Whether the copy is up to date.
    pub(crate) fn is_of(&self, applier: &Applier) -> bool {
        let Applier { broker, membership, .. } = applier;
        self.cluster_version == broker.cluster_version()
            && self.standing == broker.sites().standing
            && self.membership.log_id() == membership.log_id()
            && boots(broker).eq(self.boots.iter().map(|(node, boot)| (*node, *boot)))
    }

    pub(crate) fn cluster_version(&self) -> u16 {
        self.cluster_version
    }

    /// A node's highest boot number, and whether that boot is live; see [`Broker::highest_boot`].
    pub(crate) fn highest_boot(&self, node: NodeId) -> Option<(Boot, bool)> {
        self.boots.get(&node).copied()
    }

    /// Whether the node's highest boot is live.
    pub(crate) fn is_up(&self, node: NodeId) -> bool {
        self.highest_boot(node).is_some_and(|(_, is_live)| is_live)
    }

    pub(crate) fn voter_count(&self) -> usize {
        self.membership.voter_ids().count()
    }

    /// The highest id of any node that has ever run in this cluster.
    pub(crate) fn highest_node(&self) -> Option<NodeId> {
        self.boots.last_key_value().map(|(node, _)| *node)
    }

    /// Whether the node was removed from the cluster; see [`Broker::was_removed`].
    pub(crate) fn was_removed(&self, node: NodeId) -> bool {
        self.highest_boot(node).is_some_and(|(boot, _)| boot == Boot::REMOVED)
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = (NodeId, &MemberRecord)> {
        self.membership.membership().nodes().map(|(node, member)| (NodeId(*node), member))
    }

    pub(crate) fn member(&self, node: NodeId) -> Option<&MemberRecord> {
        self.membership.membership().get_node(&node.0)
    }

    /// Whether these nodes are more than half of the voters.
    pub(crate) fn is_majority(&self, nodes: &BTreeSet<NodeId>) -> bool {
        let among = self.membership.voter_ids().filter(|voter| nodes.contains(&NodeId(*voter)));
        among.count() * 2 > self.membership.voter_ids().count()
    }

    /// A node's name for log messages. Falls back to its id if the node is not a member yet, or was removed.
    pub(crate) fn name_of(&self, node: NodeId) -> String {
        self.member(node).map_or_else(|| format!("the node with id {}", node.0), |member| member.name.clone())
    }

    /// Whether a node is a standby; `None` if it is no member yet.
    pub(crate) fn stands_by(&self, node: NodeId) -> Option<bool> {
        Some(
            self.member(node)?.placement.is_standby
                && !self.membership.voter_ids().any(|voter| voter == node.0),
        )
    }

    /// The running members other than `own` that take clients: neither standbys nor witnesses.
    pub(crate) fn serving_peers(&self, own: NodeId) -> Vec<Origin> {
        let serves = |node: NodeId| {
            self.stands_by(node) == Some(false)
                && self.member(node).is_some_and(|member| !member.placement.is_witness)
        };
        let running =
            self.boots.iter().filter(|(node, (_, is_alive))| *is_alive && **node != own && serves(**node));
        running.map(|(node, (boot, _))| Origin { node: *node, boot: *boot }).collect()
    }

    pub(crate) fn standing(&self) -> Standing {
        self.standing
    }

    pub(crate) fn lineage(&self, cluster_id: u128) -> Lineage {
        let predecessors =
            self.membership.membership().nodes().next().map(|(_, member)| member.predecessors.clone());
        Lineage { cluster_id, standing: self.standing, predecessors: predecessors.unwrap_or_default() }
    }

    pub(crate) fn named(&self, name: &str) -> Option<NodeId> {
        self.membership
            .membership()
            .nodes()
            .find(|(_, member)| member.name == name)
            .map(|(node, _)| NodeId(*node))
    }

    /// Returns the Raft id of the learner with this name, if no node has ever run under that id.
    pub(crate) fn free_id(&self, name: &str) -> Option<NodeId> {
        self.named(name).filter(|node| {
            self.highest_boot(*node).is_none() && self.membership.voter_ids().all(|voter| voter != node.0)
        })
    }

    /// The log entry that contained the membership.
    pub(crate) fn membership_at(&self) -> Option<LogId> {
        *self.membership.log_id()
    }
}

fn boots(broker: &Broker) -> impl Iterator<Item = (NodeId, (Boot, bool))> {
    broker.boots().map(|(origin, alive)| (origin.node, (origin.boot, alive)))
}
