//! [`Roster`]: a copy of the members and their boots. Its readers do not have to wait for the entry that is being applied. Every call of
//! a peer is checked against it, heartbeats and votes included.

use std::collections::BTreeMap;

use quartet_broker::{Boot, Broker, NodeId};
use quartet_raft_log::{LogId, MemberRecord, StoredMembership};

use crate::state::Applier;

/// Members and boots after the last applied entry.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    behaviour: u16,
    /// The highest boot of each node, and whether it is live.
    boots: BTreeMap<NodeId, (Boot, bool)>,
    membership: StoredMembership,
}

impl Roster {
    pub(crate) fn of(applier: &Applier) -> Self {
        let Applier { broker, membership, .. } = applier;
        Self { behaviour: broker.behaviour(), boots: boots(broker).collect(), membership: membership.clone() }
    }

    /// Whether the copy is up to date.
    pub(crate) fn is_of(&self, applier: &Applier) -> bool {
        let Applier { broker, membership, .. } = applier;
        self.behaviour == broker.behaviour()
            && self.membership.log_id() == membership.log_id()
            && boots(broker).eq(self.boots.iter().map(|(node, boot)| (*node, *boot)))
    }

    pub(crate) fn behaviour(&self) -> u16 {
        self.behaviour
    }

    /// See [`Broker::highest_boot`].
    pub(crate) fn highest_boot(&self, node: NodeId) -> Option<(Boot, bool)> {
        self.boots.get(&node).copied()
    }

    /// The highest node id that ever had a boot.
    pub(crate) fn highest_node(&self) -> Option<NodeId> {
        self.boots.last_key_value().map(|(node, _)| *node)
    }

    /// See [`Broker::was_removed`].
    pub(crate) fn was_removed(&self, node: NodeId) -> bool {
        self.highest_boot(node).is_some_and(|(boot, _)| boot == Boot::REMOVED)
    }

    pub(crate) fn member(&self, node: NodeId) -> Option<&MemberRecord> {
        self.membership.membership().get_node(&node.0)
    }

    /// The log entry that contained the membership.
    pub(crate) fn membership_at(&self) -> Option<LogId> {
        *self.membership.log_id()
    }
}

fn boots(broker: &Broker) -> impl Iterator<Item = (NodeId, (Boot, bool))> {
    broker.boots().map(|(origin, alive)| (origin.node, (origin.boot, alive)))
}
