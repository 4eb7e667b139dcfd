//! Invariant: the table of ended sessions lists no client that has a live session, and the table's two indexes agree.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};

pub(super) const INVARIANT: Invariant = Invariant { id: "remembered-ends-are-over", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    for (client_id, last_connect) in broker.receivers.ends.iter() {
        require(broker.receivers.sessions.find(client_id.as_bytes()).is_none(), INVARIANT.id, || {
            format!("{client_id} has a session, and ended one of {last_connect:?}")
        })?;
    }
    require(broker.receivers.ends.is_indexed(), INVARIANT.id, || "the two orders differ".into())
}
