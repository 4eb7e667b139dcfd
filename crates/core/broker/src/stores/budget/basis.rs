//! Queued messages may use a percentage of a reference disk size, the *basis*. It is measured when the cluster forms, and can only rise.
//!
//! Queues drop messages when their disk limit is reached, so a later measurement must not lower that limit. If a disk fills up anyway, new
//! messages are rejected once its free space falls below the configured reserve.

use crate::stores::budget::BudgetState;
use crate::values::connection_id::NodeId;

/// The smallest disk space that was measured on any node. All queues together may use a percentage of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BudgetBasis {
    /// The bytes available to on-disk queues on that node.
    pub disk: u64,
    /// The node whose disk was measured.
    pub node: NodeId,
}

impl BudgetState {
    /// Fixes the disk size from which the queues' limit is computed at the smallest size that a node has reported. Called at the upgrade to
    /// cluster version 5, which begins to store that size, so that the limit stays as it was.
    pub(crate) fn keep_basis(&mut self) {
        self.basis = self.smallest_report().filter(|smallest| smallest.disk > 0);
    }

    pub(crate) fn smallest_report(&self) -> Option<BudgetBasis> {
        self.nodes.iter().map(|(node, capacity)| BudgetBasis { disk: capacity.disk, node: *node }).min()
    }
}
