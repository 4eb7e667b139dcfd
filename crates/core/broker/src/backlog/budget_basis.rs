//! The disk space that the budget is a share of. It is found when the cluster forms, and only ever rises.
//!
//! Queues drop messages at the budget. So no measurement may lower it: a disk that fills up refuses new messages at its reserve instead.

use crate::{Broker, Capability, Ledger, NodeId, Room};

/// The first budget of a restored or imported cluster is at least this many percent of what it has stored. One queue gets only eight
/// ninths of a budget, so 100 would drop messages.
const PERCENT_OF_STORED: u64 = 125;

/// The room that the smallest node had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BudgetBasis {
    /// Bytes that backlogs could use on the node's disk.
    pub disk: u64,
    /// The node whose disk was measured.
    pub node: NodeId,
}

/// Raises the basis. A lower one changes nothing, so the command may come late and twice.
///
/// The leader proposes it, since `apply` does not know the members, and so not whether the smallest has reported yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RaiseBudget(pub BudgetBasis);

impl RaiseBudget {
    pub(crate) fn apply(self, broker: &mut Broker) {
        let Self(BudgetBasis { disk, node }) = self;
        if broker.ledger().is_raised_by(disk) {
            broker.store.room.basis =
                Some(BudgetBasis { disk: disk.max(broker.ledger().least_basis()), node });
        }
    }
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

impl Ledger<'_> {
    /// A higher basis that every node which has reported can hold.
    #[must_use]
    pub fn higher_budget_basis(&self) -> Option<BudgetBasis> {
        self.store.room.smallest_report().filter(|smallest| self.is_raised_by(smallest.disk))
    }

    /// What a node with so many bytes of room reports. Under an older cluster version the budget follows each report, so none may be lower.
    #[must_use]
    pub fn disk_to_report(&self, disk: u64) -> u64 {
        if self.cluster.has(Capability::BudgetBasis) { disk } else { disk.max(self.least_basis()) }
    }

    /// A full disk gives no basis: a budget of nothing would drop every message.
    fn is_raised_by(&self, disk: u64) -> bool {
        self.cluster.has(Capability::BudgetBasis)
            && disk > self.store.room.basis.map_or(0, |basis| basis.disk)
    }

    /// The bytes below which a new basis would cost messages.
    fn least_basis(&self) -> u64 {
        let for_stored = || {
            let wanted = self.usage().used.saturating_mul(PERCENT_OF_STORED);
            wanted.checked_div(self.settings.backlog_disk_percent.into()).unwrap_or(0)
        };
        self.budget_basis().map_or_else(for_stored, |basis| basis.disk)
    }
}
