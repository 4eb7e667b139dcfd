//! Invariant: each in-flight message of a session has a unique sequence number. The session's counters, and its index of messages that
//! await a resend (`owed`), match the in-flight messages.
//!
//! Packet identifiers need no check: they are unique because they are map keys, and their type excludes 0.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::session::inflight::HeldMessages;

pub(super) const INVARIANT: Invariant = Invariant { id: "inflight-is-indexed", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    for (slot, session) in broker.receivers.sessions.iter() {
        let outbound = &session.outbound;
        let mut sequences = BTreeSet::new();
        let mut owed = BTreeMap::new();
        for (packet_id, message) in outbound.inflight().iter() {
            let fresh = sequences.insert(message.sequence);
            require(fresh && message.sequence < outbound.next_sequence(), INVARIANT.id, || {
                format!("{slot:?}, identifier {packet_id}: {message:?}")
            })?;
            if message.owed {
                owed.insert(message.sequence, *packet_id);
            }
        }
        let mut held = HeldMessages::default();
        outbound.inflight().values().for_each(|message| held.add(message));
        require(held == outbound.inflight_totals(), INVARIANT.id, || {
            format!("{slot:?} has {held:?}, counted {:?}", outbound.inflight_totals())
        })?;
        require(&owed == outbound.pending_resends(), INVARIANT.id, || {
            format!("{slot:?} owes {owed:?}, indexed {:?}", outbound.pending_resends())
        })?;
        require(owed.is_empty() || session.connection.is_some(), INVARIANT.id, || {
            format!("{slot:?} owes to no connection: {owed:?}")
        })?;
    }
    Ok(())
}
