//! The leader finds the budget of a new cluster, and raises it when all members have more room on their disks.

use std::time::{Duration, Instant};

use quartet_broker::{BudgetBasis, ClusterCommand, RaiseBudget};
use quartet_replica::{Replica, Role};

/// More room counts when it has lasted this long. A rise is never taken back, and a node that deletes files counts them twice for a moment.
const STEADY: Duration = Duration::from_secs(5);

/// Since when the disks have had more room, and the least that they have had in that time.
#[derive(Default)]
pub(super) struct BudgetRise(Option<(Instant, BudgetBasis)>);

impl BudgetRise {
    /// Proposes a higher budget if one is due. A proposal that is lost is made again by a later call.
    pub(super) fn look(&mut self, replica: &Replica) {
        let (is_first, higher) = replica
            .read(|broker| (broker.ledger().budget_basis().is_none(), broker.ledger().higher_budget_basis()));
        // The status costs more than these questions, and is seldom needed.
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

/// On the leader, a higher basis that all members can hold. One that has not reported yet may be the smallest.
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
    fn only_room_that_lasts_raises_the_budget() {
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
