//! Invariant: a connection owns at most one session. Either the node process that has the connection is alive, or it has ended and
//! background work is still disconnecting its sessions.

use alloc::collections::BTreeMap;
use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};

pub(super) const INVARIANT: Invariant = Invariant { id: "owners-are-unique-and-alive", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let mut owners = BTreeMap::new();
    for (slot, session) in broker.receivers.sessions.iter() {
        let Some(owner) = session.connection else {
            continue;
        };
        let other = owners.insert(owner, slot);
        require(other.is_none(), INVARIANT.id, || format!("{owner:?} owns {slot:?} and {other:?}"))?;
        let origin = owner.origin();
        require(
            broker.cluster.proposal_cursors.alive(origin) != broker.cluster.ended_boots.contains_key(&origin),
            INVARIANT.id,
            || format!("{slot:?} is owned by {owner:?}, whose boot is neither alive nor ending"),
        )?;
        require(!session.ending, INVARIANT.id, || format!("{slot:?} is over and owned by {owner:?}"))?;
    }
    require(&owners == broker.receivers.sessions.indexes().owners(), INVARIANT.id, || {
        format!("the index differs from {owners:?}")
    })
}
