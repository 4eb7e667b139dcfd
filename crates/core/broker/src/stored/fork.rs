//! A *fork*: a state becomes that of a new cluster, though its old cluster may have gone on from it.
//!
//! Clients have then seen identifiers and positions that this state has not. None of them may make a new message look old (invariant 35).
//! This is not a command: it changes a state that no node holds yet.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::mutant;
use crate::stores::cluster::sites::{Resolve, SiteState, Standing};
use crate::stores::cluster::value_dates::ValueDates;
use crate::values::capability::Capability;
use crate::values::timestamp::Timestamp;

/// The old cluster may serve on until it is fenced. Streams leave room for a day of that at full speed, in milliseconds.
const UNFENCED: u64 = 24 * 3_600_000;

/// How a state goes back in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForkKind {
    /// From a backup.
    Restore,
    /// From the disk of a stopped node.
    Recovery {
        /// The rank of the cluster that has fenced the disk, or 0. The new one outranks it, whatever the clocks say.
        fenced_by: u64,
    },
    /// From a running node, for a standby site.
    Promotion,
}

impl Broker {
    /// The one step of a restore, a recovery and a promotion, at the date `now`: new positions, message ids and packet identifiers.
    pub fn fork(&mut self, now: Timestamp, kind: ForkKind) {
        self.leave_gaps(now.0.saturating_sub(self.date().0).saturating_add(UNFENCED));
        self.cluster.begin_era(now);
        self.pause_links();
        // No node has ever run the state of an import.
        if self.boots().next().is_none() {
            return;
        }
        if self.cluster.has(Capability::Sites)
            && !(kind == ForkKind::Restore && mutant!(self.cluster.mutants, RestoreReusesIds))
        {
            self.doubt_packet_ids(kind);
        }
        if self.cluster.has(Capability::RankedForks) {
            self.take_rank(now, kind);
        }
    }

    fn take_rank(&mut self, now: Timestamp, kind: ForkKind) {
        let before = self.cluster.sites.standing;
        let (above, resolve) = match kind {
            ForkKind::Promotion if !mutant!(self.cluster.mutants, UnusedPromotionStays) => {
                (0, Resolve::Undecided)
            }
            ForkKind::Promotion | ForkKind::Restore => (0, Resolve::Stays),
            ForkKind::Recovery { fenced_by } => (fenced_by, Resolve::Stays),
        };
        let rank = now.0.max(above.max(before.rank).max(self.date().0).saturating_add(1));
        let values = ValueDates {
            cut: self.date(),
            first_retained: self.store.retained.next_number(),
            first_message: self.store.messages.next().number(),
            dates: self.cluster.sites.values.take().unwrap_or_default().dates,
        };
        self.cluster.sites = SiteState {
            standing: Standing { rank, inherited: before.claim(), resolve },
            values: Some(values),
            gaps: Default::default(),
        };
    }

    fn doubt_packet_ids(&mut self, kind: ForkKind) {
        let mutants = self.cluster.mutants;
        let clients = self.receivers.sessions.iter().filter(|(_, session)| !session.ending);
        for slot in Vec::from_iter(clients.map(|(slot, _)| slot)) {
            self.receivers.sessions.change(slot, |session| {
                // A publisher may have finished these handshakes, and sent the same content under the same identifier since.
                // A backup also moves a cluster whose clients have stopped, and their handshakes must then end exactly once.
                if kind != ForkKind::Restore && !mutant!(mutants, ForkKeepsHeldIds) {
                    session.inbound.forget_contents();
                    session.inbound.shrink();
                }
                if session.link.is_none() && !mutant!(mutants, ForkReusesIds) {
                    session.outbound.set_unfreed_ids((u16::MAX, Vec::new()));
                    session.outbound.freeing_answers = Default::default();
                }
            });
        }
    }

    /// Leaves out the positions that the old cluster can have used in so many milliseconds. A reader may have saved one of them, and
    /// would skip new messages up to it.
    fn leave_gaps(&mut self, milliseconds: u64) {
        if self.cluster.has(Capability::LastingIds) {
            self.receivers.collectors.used_positions.leave_gap(milliseconds);
        }
        let streams = self.receivers.collectors.streams().filter(|_| {
            self.cluster.has(Capability::PositionGaps) && !mutant!(self.cluster.mutants, PositionsReused)
        });
        for slot in Vec::from_iter(streams.map(|(slot, _)| slot)) {
            self.receivers
                .collectors
                .stream_mut(slot)
                .into_iter()
                .for_each(|stream| stream.leave_gap(milliseconds));
        }
    }
}
