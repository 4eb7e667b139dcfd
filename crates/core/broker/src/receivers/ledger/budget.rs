//! The size of the disk budget, and how much of it is used.

use crate::receivers::ledger::Ledger;
use crate::stores::budget::basis::BudgetBasis;
use crate::stores::budget::{BacklogMeasure, NodeRoom, Room};
use crate::values::capability::Capability;
use crate::values::connection_id::NodeId;
use crate::values::timestamp::LogIndex;

/// How much of the budget is used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct BacklogUse {
    /// Bytes that all queues, streams and delayed messages use. A message for several queues counts once.
    pub used: u64,
    /// The most bytes that backlogs may use; `None` without a budget.
    pub budget: Option<u64>,
    /// What the budget is a share of, unless `Settings::backlog_budget` sets it.
    pub basis: Option<BudgetBasis>,
    /// Queued messages that are not in memory, counted once for each queue.
    pub messages_on_disk: u64,
}

impl Ledger<'_> {
    /// The last report of a node.
    #[must_use]
    pub fn room_of(&self, node: NodeId) -> Option<NodeRoom> {
        self.store.room.nodes.get(&node).copied()
    }

    /// The entry of the newest measure.
    #[must_use]
    pub fn backlog_measured_at(&self) -> LogIndex {
        self.store.room.measure.index
    }

    /// Whether a measure would correct the count by more than a hundredth.
    #[must_use]
    pub fn is_corrected_by(&self, measure: BacklogMeasure) -> bool {
        let (now, then) =
            (self.store.room.estimate(), Room { measure, ..self.store.room.clone() }.estimate());
        measure.index > self.store.room.measure.index && now.abs_diff(then) > now / 100
    }

    /// Whether a live node is far above its memory mark.
    #[must_use]
    pub fn is_short_of_memory(&self) -> bool {
        let is_alive = |node| self.cluster.proposal_cursors.get(node).is_some_and(|stream| stream.alive);
        self.store.room.nodes.iter().any(|(node, room)| room.short_of_memory && is_alive(*node))
    }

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
    pub(crate) fn is_raised_by(&self, disk: u64) -> bool {
        self.cluster.has(Capability::BudgetBasis)
            && disk > self.store.room.basis.map_or(0, |basis| basis.disk)
    }

    /// The bytes below which a new basis would cost messages.
    pub(crate) fn least_basis(&self) -> u64 {
        let for_stored = || {
            let wanted = self.usage().used.saturating_mul(PERCENT_OF_STORED);
            wanted.checked_div(self.settings.backlog_disk_percent.into()).unwrap_or(0)
        };
        self.budget_basis().map_or_else(for_stored, |basis| basis.disk)
    }
}

/// The first budget of a restored or imported cluster is at least this many percent of what it has stored. One queue gets only eight
/// ninths of a budget, so 100 would drop messages.
const PERCENT_OF_STORED: u64 = 125;
