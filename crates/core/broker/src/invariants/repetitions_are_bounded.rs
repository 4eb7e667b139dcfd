//! The memory for recognising repetitions is bounded, exists only since its behaviour, and agrees with the held identifiers.

use alloc::format;

use super::{Invariant, Violation, require};
use crate::session::doubts::{DOUBTS_SINCE, Doubts, MAXIMUM_IN_DOUBT};
use crate::session::repetitions::MAXIMUM_REMEMBERED;
use crate::{Broker, POLICIES_SINCE};

pub(super) const INVARIANT: Invariant = Invariant { id: "repetitions-are-bounded", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    for (slot, session) in broker.receivers.sessions.iter() {
        if let Some(doubts) = session.inbound.doubts() {
            let is_sound = broker.cluster.behaviour >= DOUBTS_SINCE
                && doubts.released.len() <= MAXIMUM_IN_DOUBT
                && *doubts == Doubts::new(doubts.times, doubts.count, doubts.released.clone())
                && doubts.released.iter().all(|(packet_id, _)| !session.inbound.holds(*packet_id));
            require(is_sound, INVARIANT.id, || format!("{slot:?} of {}: {doubts:?}", session.client_id))?;
        }
        let Some(repetitions) = session.inbound.repetitions() else { continue };
        let who = || format!("{slot:?} of {}: {repetitions:?}", session.client_id);
        require(broker.cluster.behaviour >= POLICIES_SINCE, INVARIANT.id, who)?;
        require(repetitions.messages.len() <= MAXIMUM_REMEMBERED, INVARIANT.id, who)?;
        require(repetitions.is_indexed(), INVARIANT.id, who)?;
        for (packet_id, message) in repetitions.messages.iter() {
            let agrees = session.inbound.holds(*packet_id) != message.released;
            let is_past = message.begun.max(message.answered) <= repetitions.clock;
            require(agrees && is_past, INVARIANT.id, who)?;
        }
    }
    Ok(())
}
