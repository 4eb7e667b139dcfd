//! Invariant: retained messages are replayed to a session only for filters that it subscribes to, and a replay does not extend to messages
//! that are yet to be retained. The two indexes of a session's replays agree.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};

pub(super) const INVARIANT: Invariant = Invariant { id: "replays-are-of-subscriptions", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    for (slot, session) in broker.receivers.sessions.iter() {
        let replays = session.outbound.replays();
        require(replays.is_indexed(), INVARIANT.id, || format!("{slot:?}: the orders differ: {replays:?}"))?;
        for (filter, replay) in replays.iter() {
            let subscribed = session.filters.contains(filter) || session.ending;
            let bounded = replay.below <= broker.store.retained.next_number();
            require(subscribed && bounded, INVARIANT.id, || format!("{slot:?}, {filter}: {replay:?}"))?;
        }
        let writes = replays.is_writing() && session.connection.is_none();
        require(!writes, INVARIANT.id, || format!("{slot:?} waits for a connection that it does not have"))?;
    }
    Ok(())
}
