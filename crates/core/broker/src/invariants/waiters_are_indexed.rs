//! Invariant: only a session with a connection waits for room, and the lines hold exactly the waits of the sessions.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::waiters::Waiters;

pub(super) const INVARIANT: Invariant = Invariant { id: "waiters-are-indexed", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let kept = &broker.receivers.waiters;
    let mut rebuilt = Waiters::default();
    rebuilt.sweep = kept.sweep;
    rebuilt.touched = kept.touched.clone();
    for (slot, session) in broker.receivers.sessions.iter() {
        require(
            broker.receivers.wait_of(slot).is_none() || session.connection.is_some(),
            INVARIANT.id,
            || format!("{slot:?} of {} waits without a connection", session.client_id),
        )?;
        rebuilt.add_session(slot, session);
    }
    require(rebuilt == *kept, INVARIANT.id, || format!("the lines are {kept:?}, not {rebuilt:?}"))
}
