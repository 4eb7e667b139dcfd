//! A *fork*: a state becomes that of a new cluster, though its old cluster may have gone on from it.
//!
//! Clients have then seen identifiers and positions that this state has not. None of them may make a new message look old (invariant 35).
//! This is not a command: it changes a state that no node holds yet.

use alloc::vec::Vec;

use crate::{Broker, Capability, Mutant, Timestamp, mutant};

/// The old cluster may serve on until it is fenced. Streams leave room for a day of that at full speed, in milliseconds.
const UNFENCED: u64 = 24 * 3_600_000;

impl Broker {
    /// Prepares the state for that, at the date `now`.
    pub fn fork(&mut self, now: Timestamp) {
        if !self.cluster.has(Capability::Sites) {
            return;
        }
        self.leave_gaps(now.0.saturating_sub(self.date().0).saturating_add(UNFENCED));
        self.cluster.begin_era(now);
        let mutants = self.cluster.mutants;
        let clients = self.receivers.sessions.iter().filter(|(_, session)| !session.ending);
        for slot in Vec::from_iter(clients.map(|(slot, _)| slot)) {
            self.receivers.sessions.change(slot, |session| {
                // A publisher may have finished these handshakes, and sent the same content under the same identifier since.
                if !mutant!(mutants, ForkKeepsHeldIds) {
                    session.inbound.forget_contents();
                    session.inbound.shrink();
                }
                if session.link.is_none() && !mutant!(mutants, ForkReusesIds) {
                    session.outbound.set_unfreed_ids((u16::MAX, Vec::new()));
                }
            });
        }
    }

    /// Leaves out the positions that the old cluster can have used in so many milliseconds. A reader may have saved one of them, and
    /// would skip new messages up to it.
    pub(super) fn leave_gaps(&mut self, milliseconds: u64) {
        if self.cluster.has(Capability::LastingIds) {
            self.receivers.collectors.used_positions.leave_gap(milliseconds);
        }
        let streams =
            self.receivers.collectors.streams().filter(|_| self.cluster.has_fix_for(Mutant::PositionsReused));
        for slot in Vec::from_iter(streams.map(|(slot, _)| slot)) {
            self.receivers
                .collectors
                .stream_mut(slot)
                .into_iter()
                .for_each(|stream| stream.leave_gap(milliseconds));
        }
    }
}
