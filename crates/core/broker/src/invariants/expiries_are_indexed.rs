//! Invariant: the indexes of message expiry match the queues of sessions and shared subscriptions. They contain every queued message that
//! can expire, and the earliest expiry of each queue.

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};

pub(super) const INVARIANT: Invariant = Invariant { id: "expiries-are-indexed", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let sessions = broker.receivers.sessions.is_expiry_index_consistent();
    require(sessions, INVARIANT.id, || "the index of the sessions differs from their queues".into())?;
    let groups = broker.receivers.groups.is_expiry_index_consistent();
    require(groups, INVARIANT.id, || "the index of the groups differs from their queues".into())
}
