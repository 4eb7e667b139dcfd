//! Invariant: a connection whose access is revoked (by a ban or a change to its user) is closed, unless pending background work will close
//! it. The indexes of the user table match the users.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};

pub(super) const INVARIANT: Invariant = Invariant { id: "withdrawn-are-closed", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let (registry, id) = (&broker.registry, INVARIANT.id);
    require(registry.users.is_indexed(), id, || {
        format!("the indexes differ from the users: {:?}", registry.users)
    })?;
    let is_due = registry.users.first_deadline().is_some_and(|(at, _)| at <= broker.cluster.date());
    for (slot, session) in broker.receivers.sessions.iter() {
        let Some((connection, why)) = broker.cluster.live(session).zip(broker.revocation(slot)) else {
            continue;
        };
        let awaits_sweep =
            registry.head.sweep.is_some_and(|sweep| sweep.next <= connection || sweep.again.is_some());
        require(is_due || awaits_sweep, id, || {
            format!("{connection:?} of {} is open despite {why:?}", session.client_id)
        })?;
    }
    Ok(())
}
