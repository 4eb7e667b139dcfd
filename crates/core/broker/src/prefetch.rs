//! Asks the processor for memory before it is needed.
//!
//! The sessions of a fleet do not fit the processor's cache, and a command spends most of its time waiting for them. Requests that are
//! made ahead wait side by side. They change nothing, so a wrong address does no harm.

use crate::{Receivers, SessionSlot};

/// Bytes of a line of the cache.
const LINE: usize = 64;

/// Fewer sessions than this stay in the cache.
const MANY_SESSIONS: usize = 512;

/// Requests the memory of one value at this address.
pub(crate) fn prefetch<T>(address: *const T) {
    let line = |offset| branches::prefetch_read_data::<u8, 0>(address.cast::<u8>().wrapping_add(offset));
    (0..size_of::<T>()).step_by(LINE).for_each(line);
    line(size_of::<T>().saturating_sub(1));
}

impl Receivers {
    /// Whether [`prefetch`](Self::prefetch) saves more than it costs.
    #[must_use]
    pub fn has_many_sessions(&self) -> bool {
        self.sessions.len() >= MANY_SESSIONS
    }

    /// Requests the sessions that the next commands belong to, with their oldest messages in flight.
    pub fn prefetch(&self, slots: &[SessionSlot]) {
        let sessions = || slots.iter().filter_map(|slot| self.sessions.get(*slot));
        sessions().for_each(|session| prefetch(session));
        sessions().for_each(|session| prefetch(session.outbound.inflight()));
        sessions().for_each(|session| session.outbound.inflight().prefetch_first());
    }

    /// Requests what a delivery to this session will write.
    pub(crate) fn prefetch_window(&self, slot: SessionSlot) {
        self.sessions.get(slot).inspect(|session| session.outbound.inflight().prefetch_next());
    }

    pub(crate) fn prefetch_session(&self, slot: SessionSlot) {
        self.sessions.get(slot).inspect(|session| prefetch(*session));
    }
}
