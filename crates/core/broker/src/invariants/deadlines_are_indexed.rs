//! Invariant: a session has an expiry time if and only if it is offline and can expire. The index of deadlines lists exactly these times.

use alloc::collections::BTreeSet;
use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::values::timestamp::NEVER;

pub(super) const INVARIANT: Invariant = Invariant { id: "deadlines-are-indexed", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let mut deadlines = BTreeSet::new();
    for (slot, session) in broker.receivers.sessions.iter() {
        let expires = session.connection.is_none() && !session.ending && session.session_expiry != NEVER;
        require(expires == session.expires_at.is_some(), INVARIANT.id, || {
            format!(
                "{slot:?} of {} ends at {:?} with owner {:?} and expiry {} s",
                session.client_id, session.expires_at, session.connection, session.session_expiry
            )
        })?;
        deadlines.extend(session.expires_at.map(|at| (at, slot)));
    }
    require(&deadlines == broker.receivers.sessions.indexes().deadlines(), INVARIANT.id, || {
        format!("the index differs from {deadlines:?}")
    })
}
