//! The *basis*: the disk space of which the disk budget is a share. It is measured when the cluster forms, and can only rise.
//!
//! Queues drop messages when the budget is used up, so a later measurement must not lower the budget. If a disk fills up, new messages
//! are rejected instead, once its free space falls below the reserve.

use crate::stores::budget::BudgetState;
use crate::values::connection_id::NodeId;

/// The disk space of the node that had the least. The disk budget is a share of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BudgetBasis {
    /// The bytes available to on-disk queues on that node.
    pub disk: u64,
    /// The node whose disk was measured.
    pub node: NodeId,
}

impl BudgetState {
    /// Stores the smallest reported disk space as the permanent basis. Called at the upgrade, so that the budget stays as it was.
    pub(crate) fn keep_basis(&mut self) {
        self.basis = self.smallest_report().filter(|smallest| smallest.disk > 0);
    }

    pub(crate) fn smallest_report(&self) -> Option<BudgetBasis> {
        self.nodes.iter().map(|(node, capacity)| BudgetBasis { disk: capacity.disk, node: *node }).min()
    }
}
