//! The disk space that the budget is a share of. It is found when the cluster forms, and only ever rises.
//!
//! Queues drop messages at the budget. So no measurement may lower it: a disk that fills up refuses new messages at its reserve instead.

use crate::stores::budget::Room;
use crate::values::connection_id::NodeId;

/// The room that the smallest node had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BudgetBasis {
    /// Bytes that backlogs could use on the node's disk.
    pub disk: u64,
    /// The node whose disk was measured.
    pub node: NodeId,
}

impl Room {
    /// At the upgrade, the budget in force becomes the lasting one.
    pub(crate) fn keep_basis(&mut self) {
        self.basis = self.smallest_report().filter(|smallest| smallest.disk > 0);
    }

    pub(crate) fn smallest_report(&self) -> Option<BudgetBasis> {
        self.nodes.iter().map(|(node, room)| BudgetBasis { disk: room.disk, node: *node }).min()
    }
}
