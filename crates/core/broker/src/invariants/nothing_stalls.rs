//! While a living owner's window has a free place, no message waits for one, and QoS 0 messages, which need none, do not wait at all.
//! Exceptions: left-over work or a refill will continue with it, or the connection has not written the previous batch yet.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::queue::QueueItem;

pub(super) const INVARIANT: Invariant = Invariant { id: "nothing-stalls", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    for (slot, session) in broker.receivers.sessions.iter() {
        let outbound = &session.outbound;
        let unfinished = outbound.inflight().len() - outbound.owed().len();
        let replays = outbound.replays();
        let waits = !outbound.owed().is_empty() || !outbound.queue().is_empty() || !replays.is_empty();
        let once = outbound.owed().is_empty() && outbound.queue().front().is_some_and(QueueItem::is_qos0);
        let once = once && !outbound.replay_is_due();
        let place = once || outbound.has_place();
        let is_refilled = outbound.queue().front().is_none()
            && broker.receivers.sessions.indexes().needing_refill().contains(&slot);
        let is_read = session.reading_to_refill().is_some_and(|(_, reading)| reading.ahead.is_empty());
        let going_on = session.unpumped || outbound.awaits_writing() || is_refilled || is_read;
        let stalls = broker.cluster.live(session).is_some() && place && waits && !going_on;
        require(!stalls, INVARIANT.id, || {
            format!(
                "{slot:?} of {}: {unfinished} of {} unfinished, {} owed, {} queued, {} replays",
                session.client_id,
                outbound.window(),
                outbound.owed().len(),
                outbound.queue().len(),
                replays.len()
            )
        })?;
    }
    Ok(())
}
