//! The size of the disk budget, and how much of it is used.

use crate::receivers::ledger::Ledger;
use crate::stores::budget::basis::BudgetBasis;
use crate::stores::budget::{BacklogMeasure, BudgetState, NodeCapacity};
use crate::values::connection_id::NodeId;
use crate::values::old_rule::OldRule;

/// The minimum initial budget of a restored or imported cluster, as a percentage of the bytes that it stores. 100 would drop messages,
/// because a single queue may use only eight ninths of the budget.
const PERCENT_OF_STORED: u64 = 125;

/// The disk budget for queued messages, and how much of it is used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct BacklogUse {
    /// Bytes that all queues, streams and delayed messages use. A message for several queues counts once.
    pub used: u64,
    /// The maximum for `used`, in bytes. `None` if there is no limit.
    pub budget: Option<u64>,
    /// The disk capacity from which `budget` was computed as a percentage. `None` if only the fixed limit `Settings::backlog_budget`
    /// applies.
    pub basis: Option<BudgetBasis>,
    /// Queued messages that are not in memory, counted once for each queue.
    pub messages_on_disk: u64,
}

impl Ledger<'_> {
    /// The disk and memory capacity that a node last reported. `None` if it has not reported yet.
    #[must_use]
    pub fn capacity_of(&self, node: NodeId) -> Option<NodeCapacity> {
        self.store.budget.nodes.get(&node).copied()
    }

    /// Whether `measure` is newer than the stored measurement and would change the estimated disk usage by more than 1%.
    #[must_use]
    pub fn is_corrected_by(&self, measure: BacklogMeasure) -> bool {
        let (now, then) = (
            self.store.budget.estimated_backlog_bytes(),
            BudgetState { measure, ..self.store.budget.clone() }.estimated_backlog_bytes(),
        );
        measure.index > self.store.budget.measure.index && now.abs_diff(then) > now / 100
    }

    /// Whether any live node has reported memory use far above its soft limit.
    #[must_use]
    pub fn is_short_of_memory(&self) -> bool {
        let is_alive = |node| self.cluster.proposal_cursors.get(node).is_some_and(|stream| stream.alive);
        self.store.budget.nodes.iter().any(|(node, capacity)| capacity.short_of_memory && is_alive(*node))
    }

    /// The capacity of the smallest disk that the nodes have reported, if it exceeds the capacity from which the storage budget is now
    /// computed. The budget can then be raised.
    #[must_use]
    pub fn higher_budget_basis(&self) -> Option<BudgetBasis> {
        self.store.budget.smallest_report().filter(|smallest| self.is_raised_by(smallest.disk))
    }

    /// Whether computing the storage budget from a disk of `disk` bytes would raise it. A full disk (0 bytes) never qualifies, because a
    /// budget of 0 would drop every message.
    pub(crate) fn is_raised_by(&self, disk: u64) -> bool {
        !self.cluster.replays(OldRule::BeforeBudgetBasis)
            && disk > self.store.budget.basis.map_or(0, |basis| basis.disk)
    }

    /// The storage budget is a percentage of a disk capacity. This is the lowest capacity, in bytes, that is safe to use without dropping
    /// stored messages.
    pub(crate) fn min_basis(&self) -> u64 {
        let for_stored = || {
            let wanted = self.budget_usage().used.saturating_mul(PERCENT_OF_STORED);
            wanted.checked_div(self.settings.backlog_disk_percent.into()).unwrap_or(0)
        };
        self.disk_capacity_for_budget().map_or_else(for_stored, |basis| basis.disk)
    }
}
