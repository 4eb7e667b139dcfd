//! A *fork* starts a new cluster from a copy of another cluster's state: by a restore, a recovery, or the promotion of a standby site.
//!
//! The old cluster may have continued after the copy was made. Clients have then seen message ids, packet identifiers and stream
//! positions that the copy does not know. Reusing them would make a new message look like a duplicate (invariant 35).
//!
//! These changes do not go through the Raft log. They are made to the copied state before any node of the new cluster runs it.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::commands::cluster::Upgrade;
use crate::mutant;
use crate::stores::cluster::sites::{ForkDecision, SiteState, Standing};
use crate::stores::cluster::value_dates::ValueDates;
use crate::values::cluster_version::FLOOR_CLUSTER_VERSION;
use crate::values::timestamp::Timestamp;

/// How long the old cluster is assumed to keep serving after a restore or a failover to another site: a day, in milliseconds. The new
/// cluster's streams skip as many positions as the old cluster could assign in that time, so that no position is used twice.
const MAX_UNFENCED_TIME: u64 = 24 * 3_600_000;

/// The source of the state from which a new cluster is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForkKind {
    /// The new cluster starts from a backup.
    Restore,
    /// The new cluster starts from the disk of a stopped node.
    Recovery {
        /// If another cluster has already replaced the one on this disk, this is its rank; otherwise 0. Ranks decide which of two related
        /// clusters keeps running. The recovered cluster gets a higher one, even if the clocks are wrong.
        fenced_by: u64,
    },
    /// A standby site takes over, and starts from the state of a running node.
    Promotion,
}

impl Broker {
    /// Prepares this state to start a new cluster at the date `now`. Pauses the links, and avoids reusing the stream positions, message
    /// ids and packet identifiers that the old cluster may have used since.
    pub fn fork(&mut self, now: Timestamp, kind: ForkKind) {
        // Older cluster versions cannot store most of what follows.
        if self.cluster_version() < FLOOR_CLUSTER_VERSION {
            Upgrade { cluster_version: FLOOR_CLUSTER_VERSION }.apply(self);
        }
        self.skip_stream_positions(now.0.saturating_sub(self.date().0).saturating_add(MAX_UNFENCED_TIME));
        self.cluster.begin_era(now);
        self.pause_links();
        // A state without nodes comes from an import. No cluster has run it, so the remaining steps are not needed.
        if self.boots().next().is_none() {
            self.begin_visits(now);
            return;
        }
        if !(kind == ForkKind::Restore && mutant!(self.cluster.mutants, RestoreReusesIds)) {
            self.mark_packet_ids_uncertain(kind);
        }
        self.assign_rank(now, kind);
    }

    /// Ranks the new cluster above all clusters that it descends from. The rank decides which cluster continues if the old one returns.
    /// Also records where the two histories split, so that messages rescued from the old cluster do not overwrite newer ones.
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

    /// Stops trusting the sessions' records of which packet identifiers are in use. Clients may have started or finished QoS 2 handshakes
    /// with the old cluster after this copy of the state was made.
    fn mark_packet_ids_uncertain(&mut self, kind: ForkKind) {
        let mutants = self.cluster.mutants;
        let clients = self.receivers.sessions.iter().filter(|(_, session)| !session.ending);
        for slot in Vec::from_iter(clients.map(|(slot, _)| slot)) {
            self.receivers.sessions.change(slot, |session| {
                // Forget the content hashes by which resent QoS 2 messages are recognised. A publisher may have finished these handshakes
                // with the old cluster, and then reused an identifier for a new message with equal content. A restore keeps the hashes:
                // backups are also used to move a cluster whose clients have stopped, and their open handshakes must then complete exactly
                // once.
                if kind != ForkKind::Restore && !mutant!(mutants, ForkKeepsHeldIds) {
                    session.inbound.forget_all_but_held_packet_ids();
                    session.inbound.shrink();
                }
                if session.link.is_none() && !mutant!(mutants, ForkReusesIds) {
                    session.outbound.begin_freeing();
                }
            });
        }
    }

    /// Advances each stream past all positions that the replaced cluster could have assigned within `milliseconds`. Otherwise a reader that
    /// resumes from such a position would miss the new cluster's messages below it.
    fn skip_stream_positions(&mut self, milliseconds: u64) {
        self.receivers.collectors.used_positions.leave_gap(milliseconds);
        if mutant!(self.cluster.mutants, PositionsReused) {
            return;
        }
        let streams = self.receivers.collectors.streams();
        for slot in Vec::from_iter(streams.map(|(slot, _)| slot)) {
            self.receivers
                .collectors
                .stream_mut(slot)
                .into_iter()
                .for_each(|stream| stream.leave_gap(milliseconds));
        }
    }
}
