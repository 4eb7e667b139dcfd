//! Invariant: the index by client id contains exactly the live sessions, and the sessions that need background work are indexed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};

pub(super) const INVARIANT: Invariant = Invariant { id: "sessions-are-found", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let mut clients = BTreeMap::new();
    let (mut ending, mut unpumped) = (BTreeSet::new(), BTreeSet::new());
    for (slot, session) in broker.receivers.sessions.iter() {
        if session.ending {
            ending.insert(slot);
        } else {
            let other = clients.insert(session.client_id.clone(), slot);
            require(other.is_none(), INVARIANT.id, || {
                format!("{} has {slot:?} and {other:?}", session.client_id)
            })?;
        }
        if session.unpumped {
            unpumped.insert(slot);
        }
    }
    let sessions = &broker.receivers.sessions;
    require(&clients == sessions.clients(), INVARIANT.id, || {
        format!("found by client id: {:?}", sessions.clients())
    })?;
    require((&ending, &unpumped) == sessions.indexes().marked(), INVARIANT.id, || {
        format!("ending {ending:?}, unpumped {unpumped:?}, indexed {:?}", sessions.indexes().marked())
    })
}
