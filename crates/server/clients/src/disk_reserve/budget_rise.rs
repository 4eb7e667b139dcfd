//! The leader sets a new cluster's disk budget for backlogs (the on-disk parts of queues), and raises it when all members have more disk
//! space.

use std::time::{Duration, Instant};

use quartet_broker::{BudgetBasis, ClusterCommand, RaiseBudget};
use quartet_replica::{Replica, Role};

/// How long additional disk space must last before the budget is raised. A raise is never undone, and a node that deletes files briefly
/// counts their space twice.
const STEADY: Duration = Duration::from_secs(5);

/// Since when the members' disks have allowed a higher disk budget, and the minimum space seen since then. `None` while they do not.
#[derive(Default)]
pub(super) struct BudgetRise(Option<(Instant, BudgetBasis)>);

impl BudgetRise {
    /// Proposes a higher disk budget if one is due. If the proposal is lost, a later call repeats it.
    pub(super) fn look(&mut self, replica: &Replica) {
        let (is_first, higher) = replica.read(|broker| {
            (broker.ledger().disk_capacity_for_budget().is_none(), broker.ledger().higher_budget_basis())
        });
        // `higher_basis` builds the replica's status, which is expensive. So call it only when the cheap read above found a higher basis.
        let higher = higher.and_then(|_| higher_basis(replica));
        if let Some(basis) = if is_first { higher } else { self.steady(higher, Instant::now()) } {
            replica.propose_cluster(&ClusterCommand::RaiseBudget(RaiseBudget(basis)));
        }
    }

    fn steady(&mut self, higher: Option<BudgetBasis>, now: Instant) -> Option<BudgetBasis> {
        self.0 = higher.map(|basis| self.0.map_or((now, basis), |(since, least)| (since, least.min(basis))));
        self.0.take_if(|(since, _)| now - *since >= STEADY).map(|(_, least)| least)
    }
}

/// Returns a higher basis for the disk budget that all members can hold. `None` unless this node leads and all members but standbys have
/// reported their disk space: a missing one may have the least.
fn higher_basis(replica: &Replica) -> Option<BudgetBasis> {
    let status = Some(replica.status()).filter(|status| status.role == Role::Leader)?;
    replica.read(|broker| {
        let all_reported = status
            .members
            .iter()
            .all(|member| member.stands_by() || broker.ledger().capacity_of(member.node).is_some());
        broker.ledger().higher_budget_basis().filter(|_| all_reported)
    })
}

#[cfg(test)]
mod tests {
    use quartet_broker::NodeId;

    use super::*;

    #[test]
    fn budget_is_raised_only_by_disk_space_that_stays_available() {
        let (mut rise, begun) = (BudgetRise::default(), Instant::now());
        let seen =
            [(0, Some(900)), (1, None), (6, Some(800)), (8, Some(700)), (11, Some(900)), (12, Some(900))];
        let raised = seen.map(|(second, disk)| {
            let higher = disk.map(|disk| BudgetBasis { disk, node: NodeId(1) });
            rise.steady(higher, begun + Duration::from_secs(second)).map(|basis| basis.disk)
        });
        assert_eq!(raised, [None, None, None, None, Some(700), None]);
    }
}
