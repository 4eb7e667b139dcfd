//! Invariant: every message that matched a subscription is delivered, still waiting, or counted as undelivered with a reason. For each
//! reason, the counts of all receivers add up to at most the count of the cluster.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::stores::counts::Accounts;
use crate::values::old_rule::OldRule;
use crate::values::undelivered::UndeliveredCounts;

pub(super) const INVARIANT: Invariant = Invariant { id: "messages-are-accounted-for", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let (accounts, waiting) = (broker.counts.counters.accounts, broker.receivers.waiting());
    let is_right = if broker.cluster.replays(OldRule::BeforeAccounts) {
        accounts == Accounts::default()
    } else {
        accounts.balance() == Some(waiting)
    };
    require(is_right, INVARIANT.id, || format!("{waiting} wait, with {accounts:?}"))?;
    let sessions = broker.receivers.sessions.iter().map(|(_, session)| &session.undelivered);
    let groups = broker.receivers.groups.iter().map(|(_, group)| &group.undelivered);
    let mut sums = UndeliveredCounts::default();
    for (reason, count) in sessions.chain(groups).flatten().flat_map(|counts| counts.counted()) {
        sums.add(reason, count);
    }
    let is_within = sums.counted().all(|(reason, count)| count <= accounts.undelivered.of(reason));
    require(is_within, INVARIANT.id, || format!("the receivers have {sums:?}, the cluster {accounts:?}"))
}
