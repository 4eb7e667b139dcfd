//! Invariant: no message waits for a connected client whose send window has a free slot. A QoS 0 message needs no slot, so it never waits
//! at the front of such a client's queue.
//!
//! A message may wait if background work or a read from disk will resume sending, or if the connection is still writing the previous batch.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::queue::QueueItem;

pub(super) const INVARIANT: Invariant = Invariant { id: "nothing-stalls", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    for (slot, session) in broker.receivers.sessions.iter() {
        let outbound = &session.outbound;
        let unfinished = outbound.inflight().len() - outbound.pending_resends().len();
        let replays = outbound.replays();
        let waits =
            !outbound.pending_resends().is_empty() || !outbound.queue().is_empty() || !replays.is_empty();
        let next_is_qos0 =
            outbound.pending_resends().is_empty() && outbound.queue().front().is_some_and(QueueItem::is_qos0);
        let next_is_qos0 = next_is_qos0 && !outbound.is_replay_due();
        let can_send = next_is_qos0 || outbound.has_free_slot();
        let awaits_refill = outbound.queue().front().is_none()
            && broker.receivers.sessions.indexes().needing_refill().contains(&slot);
        let awaits_history = session.reading_to_refill().is_some_and(|(_, reading)| reading.ahead.is_empty());
        let will_resume =
            session.unpumped || outbound.is_blocked_by_qos0_batch() || awaits_refill || awaits_history;
        let stalls = broker.cluster.live(session).is_some() && can_send && waits && !will_resume;
        require(!stalls, INVARIANT.id, || {
            format!(
                "{slot:?} of {}: {unfinished} of {} unfinished, {} owed, {} queued, {} replays",
                session.client_id,
                outbound.window(),
                outbound.pending_resends().len(),
                outbound.queue().len(),
                replays.len()
            )
        })?;
    }
    Ok(())
}
