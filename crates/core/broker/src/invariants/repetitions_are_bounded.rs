//! Invariant: the records that a session keeps to detect resent PUBLISH packets are bounded. They exist only if the cluster version
//! supports them, and they agree with the packet identifiers that await PUBREL.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::session::deduplication::{Deduplication, MAX_IN_DOUBT};
use crate::receivers::session::inbound::compat::repetitions::MAX_REMEMBERED;
use crate::values::old_rule::OldRule;

pub(super) const INVARIANT: Invariant = Invariant { id: "repetitions-are-bounded", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    for (slot, session) in broker.receivers.sessions.iter() {
        if let Some(deduplication) = session.inbound.deduplication() {
            let is_sound = !broker.cluster.replays(OldRule::BeforeDeduplication)
                && deduplication.released.len() <= MAX_IN_DOUBT
                && *deduplication
                    == Deduplication::new(
                        deduplication.times,
                        deduplication.count,
                        deduplication.released.clone(),
                    )
                && deduplication.released.iter().all(|(packet_id, _)| !session.inbound.holds(*packet_id));
            require(is_sound, INVARIANT.id, || {
                format!("{slot:?} of {}: {deduplication:?}", session.client_id)
            })?;
        }
        let Some(repetitions) = session.inbound.repetitions() else { continue };
        let who = || format!("{slot:?} of {}: {repetitions:?}", session.client_id);
        require(!broker.cluster.replays(OldRule::BeforePolicies), INVARIANT.id, who)?;
        require(repetitions.messages.len() <= MAX_REMEMBERED, INVARIANT.id, who)?;
        require(repetitions.is_indexed(), INVARIANT.id, who)?;
        for (packet_id, message) in repetitions.messages.iter() {
            let agrees = session.inbound.holds(*packet_id) != message.released;
            let is_past = message.begun.max(message.answered) <= repetitions.clock;
            require(agrees && is_past, INVARIANT.id, who)?;
        }
    }
    Ok(())
}
