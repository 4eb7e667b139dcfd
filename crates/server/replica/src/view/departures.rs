//! Keeps a subscriber that has changed its node from getting a QoS 0 message twice.
//!
//! Each node matches a direct message against its own connections. If the message reaches one node late, a client may have got it at
//! another node, and come here since. So a session gets no message that was routed before it left another node.

use quartet_broker::{LogIndex, SessionSlot};

/// When each session has last left another node. It takes 8 bytes for each slot of the session table.
#[derive(Debug, Default)]
pub(crate) struct Departures {
    /// Nothing is known up to this entry, since the state came from a checkpoint or a snapshot. All connections here are newer.
    known_after: LogIndex,
    by_slot: Vec<LogIndex>,
}

impl Departures {
    pub(crate) fn after(entry: LogIndex) -> Self {
        Self { known_after: entry, by_slot: Vec::new() }
    }

    pub(crate) fn note(&mut self, SessionSlot(slot): SessionSlot, entry: LogIndex) {
        let slot = slot as usize;
        self.by_slot.resize(self.by_slot.len().max(slot + 1), self.known_after);
        self.by_slot[slot] = entry;
    }

    /// A new session has got no message anywhere, whoever had its slot before.
    pub(crate) fn note_new(&mut self, session: SessionSlot) {
        self.note(session, LogIndex(0));
    }

    /// Whether the session may have had a connection at another node, after this entry was applied.
    pub(crate) fn was_elsewhere(&self, SessionSlot(slot): SessionSlot, entry: LogIndex) -> bool {
        entry < *self.by_slot.get(slot as usize).unwrap_or(&self.known_after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_was_elsewhere_only_before_its_departure_or_the_snapshot() {
        let mut departures = Departures::after(LogIndex(5));
        departures.note(SessionSlot(1), LogIndex(9));
        let of =
            |slot| [4, 5, 8, 9].map(|entry| departures.was_elsewhere(SessionSlot(slot), LogIndex(entry)));
        assert_eq!(of(1), [true, true, true, false]);
        assert_eq!([of(0), of(2)], [[true, false, false, false]; 2]);
    }
}
