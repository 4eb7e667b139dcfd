//! Decides which deliveries may wait while a client's node stops: only those that a later connection or another consumer will get.

use quartet_packet::TopicFilter;

use crate::receivers::all::Receivers;
use crate::receivers::groups::consumers::is_acknowledged;
use crate::receivers::session::Session;
use crate::receivers::session::outbound::window::ClosedTo;
use crate::values::receiver::{QUEUE_PREFIX, SessionSlot};

/// The most filters of a session, and the most consumers of each, that are looked at. A stop asks for many sessions in one log entry.
/// Beyond this, messages flow on.
const LOOKED_AT: usize = 32;

impl Receivers {
    pub(crate) fn what_a_stop_holds_back(&self, slot: SessionSlot) -> ClosedTo {
        let loses_nothing = |session: &Session| {
            session.session_expiry > 0
                || session.filters.len() <= LOOKED_AT
                    && session.filters.iter().all(|(filter, subscription)| {
                        !is_acknowledged(subscription)
                            || filter.as_str().starts_with(QUEUE_PREFIX)
                            || self.has_lasting_consumer(filter, slot)
                    })
        };
        if self.sessions.get(slot).is_some_and(loses_nothing) { ClosedTo::All } else { ClosedTo::Jobs }
    }

    /// Whether `filter` is shared with a consumer, other than `leaving`, whose session outlasts the stop.
    fn has_lasting_consumer(&self, filter: &TopicFilter, leaving: SessionSlot) -> bool {
        let Some(consumers) = self.sessions.consumers().of(filter) else { return false };
        let others = consumers.away().chain(consumers.attached()).filter(|slot| *slot != leaving);
        others
            .take(LOOKED_AT)
            .filter_map(|slot| self.sessions.get(slot))
            .any(|other| other.session_expiry > 0 || !other.outbound.is_winding_down())
    }
}
