//! Invariant: a will has a due time if and only if its session is offline, and that time is no later than the session's expiry. The index
//! of wills lists exactly these times. An ended session has no will.

use alloc::collections::BTreeSet;
use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};

pub(super) const INVARIANT: Invariant = Invariant { id: "wills-are-due-in-time", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let mut due = BTreeSet::new();
    for (slot, session) in broker.receivers.sessions.iter() {
        let Some(will) = &session.will else {
            continue;
        };
        let at = will.due_at;
        let in_time = match (session.connection, at) {
            (Some(_), at) => at.is_none(),
            (None, Some(at)) => session.expires_at.is_none_or(|ends| at <= ends),
            (None, None) => false,
        };
        require(in_time && !session.ending, INVARIANT.id, || {
            format!(
                "{slot:?} of {} with owner {:?}, ending {}, which ends at {:?}, has a will for {at:?}",
                session.client_id, session.connection, session.ending, session.expires_at
            )
        })?;
        due.extend(at.map(|at| (at, slot)));
    }
    require(&due == broker.receivers.sessions.indexes().wills(), INVARIANT.id, || {
        format!("the index differs from {due:?}")
    })
}
