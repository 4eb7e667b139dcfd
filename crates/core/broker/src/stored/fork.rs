//! A *fork* starts a new cluster from a copy of another cluster's state: by a restore, a recovery, or the promotion of a standby site.
//!
//! The old cluster may have continued after the copy was made. Clients have then seen message ids, packet identifiers and stream
//! positions that the copy does not know. Reusing them would make a new message look like a duplicate (invariant 35).
//!
//! A fork is not a log command: it changes a state that no node runs yet.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::mutant;
use crate::stores::cluster::sites::{ForkDecision, SiteState, Standing};
use crate::stores::cluster::value_dates::ValueDates;
use crate::values::capability::Capability;
use crate::values::timestamp::Timestamp;

/// How long the old cluster is assumed to keep serving until it is fenced: a day, in milliseconds. Streams skip as many positions as the
/// old cluster could use in that time at full speed.
const MAX_UNFENCED_TIME: u64 = 24 * 3_600_000;

/// The source of the state from which a new cluster is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForkKind {
    /// From a backup.
    Restore,
    /// From the disk of a stopped node.
    Recovery {
        /// The rank (precedence) of the cluster that has fenced this disk, or 0 if none has. The new cluster gets a higher rank, even if
        /// the clocks are wrong.
        fenced_by: u64,
    },
    /// From a running node, for a standby site.
    Promotion,
}

impl Broker {
    /// Prepares this state to start a new cluster at the date `now`. Pauses the links, and avoids reusing the stream positions, message
    /// ids and packet identifiers that the old cluster may have used since.
    pub fn fork(&mut self, now: Timestamp, kind: ForkKind) {
        self.skip_stream_positions(now.0.saturating_sub(self.date().0).saturating_add(MAX_UNFENCED_TIME));
        self.cluster.begin_era(now);
        self.pause_links();
        // A state without nodes comes from an import. No cluster has run it, so the remaining steps are not needed.
        if self.boots().next().is_none() {
            return;
        }
        if self.cluster.has(Capability::Sites)
            && !(kind == ForkKind::Restore && mutant!(self.cluster.mutants, RestoreReusesIds))
        {
            self.mark_packet_ids_uncertain(kind);
        }
        if self.cluster.has(Capability::RankedForks) {
            self.assign_rank(now, kind);
        }
    }

    /// Gives the new cluster a rank above all its ancestors, and records the point of the fork.
    fn assign_rank(&mut self, now: Timestamp, kind: ForkKind) {
        let before = self.cluster.sites.standing;
        let (above, decision) = match kind {
            ForkKind::Promotion if !mutant!(self.cluster.mutants, UnusedPromotionStays) => {
                (0, ForkDecision::Undecided)
            }
            ForkKind::Promotion | ForkKind::Restore => (0, ForkDecision::Stays),
            ForkKind::Recovery { fenced_by } => (fenced_by, ForkDecision::Stays),
        };
        let rank = now.0.max(above.max(before.rank).max(self.date().0).saturating_add(1));
        let values = ValueDates {
            forked_at: self.date(),
            first_retained: self.store.retained.next_number(),
            first_message: self.store.messages.next().number(),
            dates: self.cluster.sites.values.take().unwrap_or_default().dates,
        };
        self.cluster.sites = SiteState {
            standing: Standing { rank, inherited: before.claim(), decision },
            values: Some(values),
            gaps: Default::default(),
        };
    }

    /// Marks the sessions' packet identifiers as uncertain, because clients may have used them with the old cluster.
    fn mark_packet_ids_uncertain(&mut self, kind: ForkKind) {
        let mutants = self.cluster.mutants;
        let clients = self.receivers.sessions.iter().filter(|(_, session)| !session.ending);
        for slot in Vec::from_iter(clients.map(|(slot, _)| slot)) {
            self.receivers.sessions.change(slot, |session| {
                // A publisher may have finished its open QoS 2 handshakes with the old cluster, and then reused an identifier for equal
                // content. So equal content no longer proves a duplicate. A restore is exempt: backups are also used to move a cluster
                // whose clients have stopped, and their open handshakes must then complete exactly once.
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

    /// Skips the stream positions that the old cluster could have used within `milliseconds`. A reader may have saved such a position,
    /// and would miss all new messages up to it.
    fn skip_stream_positions(&mut self, milliseconds: u64) {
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
