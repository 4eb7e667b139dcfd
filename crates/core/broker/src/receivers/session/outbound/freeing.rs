//! Frees a subscriber's packet identifiers after a *fork*: the cluster continues from an older state, such as a backup.
//!
//! The lost cluster may have sent QoS 2 messages that this state does not know, so the subscriber may hold any identifier. It would drop a
//! new message with such an identifier as a duplicate (invariant 35). So a PUBREL frees each identifier before its next use.
//!
//! ```text
//!   PUBREL ─► PUBCOMP ─► PUBLISH ─► …        from the first QoS 2 message on, until all identifiers have had their turn
//! ```
//! Some libraries ignore an unexpected PUBREL, and some disconnect. After a long silence, one PUBLISH is sent without waiting for the
//! PUBCOMP, as a *probe*. That is safe for a slow client, which reads both packets in order. A client that answers only the probe, or that
//! keeps disconnecting, gets no more such PUBRELs. The broker then jumps far ahead in the identifiers, and *guesses* that those are free.

use alloc::vec::Vec;

use quartet_packet::{PacketId, QoS};

use crate::receivers::session::inflight::Inflight;
use crate::receivers::session::outbound::{Outbound, packet_id_after};
use crate::values::connection_id::ConnectionId;
use crate::values::digest::DigestHasher;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::message::id::Era;
use crate::values::timestamp::Timestamp;

/// After a restore, PUBRELs clear the packet identifiers that a client may still hold. This is the stored progress: the number of
/// identifiers still to clear, and the identifiers whose PUBREL is unanswered.
pub(crate) type UnfreedIds = (u16, Vec<PacketId>);

/// Some clients disconnect on the unexpected PUBRELs that clear their packet identifiers after a restore. The broker stops sending them
/// after this many consecutive connections end with one unanswered. A few such disconnects are normal on a bad network.
const MAX_CLOSES: u8 = 5;

/// The higher limit on disconnects, in place of `MAX_CLOSES`, for a client that has already answered an unexpected PUBREL after a restore.
/// The client may answer only for identifiers that it holds, but a bad network is the likelier cause.
const MAX_CLOSES_AFTER_ANSWER: u8 = 20;

/// After a restore or a similar loss of state, PUBRELs clear the packet identifiers that a client may still hold. This records the client's
/// reactions, to detect a library that cannot handle an unexpected PUBREL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FreeingAnswers {
    /// The number of connections that have ended with an unexpected PUBREL unanswered, since the client last answered one. Too many suggest
    /// that these PUBRELs make it disconnect.
    pub closes: u8,
    /// Whether the client has answered any of the PUBRELs that clear its packet identifiers after a restore.
    pub has_answered: bool,
    /// The identifier of a PUBLISH that was sent on this connection although the PUBREL that should clear the identifier is unanswered. A
    /// client that answers only the PUBLISH evidently ignores unexpected PUBRELs.
    pub probe: Option<PacketId>,
    /// Whether the broker has given up clearing the client's packet identifiers with PUBRELs after a restore, and has jumped to identifiers
    /// that the client probably does not hold.
    pub is_guessed: bool,
}

impl Outbound {
    pub(crate) fn unfreed_ids(&self) -> UnfreedIds {
        (self.unfreed, self.sent.freeing.iter().copied().collect())
    }

    pub(crate) fn set_unfreed_ids(&mut self, (left, awaited): UnfreedIds) {
        self.unfreed = left;
        awaited.into_iter().for_each(|packet_id| _ = self.sent.freeing.insert(packet_id));
    }

    /// Called at a fork. If a message still waits from an earlier fork, its PUBREL is the first of the new round. Otherwise a QoS 1
    /// message would overtake it, and its PUBCOMP would look like a protocol error.
    pub(crate) fn begin_freeing(&mut self) {
        self.unfreed = u16::MAX - u16::from(!self.waiting_for_ids().is_empty());
        self.freeing_answers = FreeingAnswers::default();
    }

    /// After a restore, the client may still hold `packet_id` and would drop a new message as a duplicate. Decides whether a PUBREL must
    /// clear the identifier first, and if so, marks the PUBLISH as waiting.
    pub(super) fn free_first(&mut self, packet_id: PacketId, qos: QoS) {
        let waits = match self.unfreed {
            // No identifier is left to clear, but this message must not overtake earlier messages that still wait for their identifier to
            // be cleared.
            0 => self.sent.freeing.iter().any(|other| self.sent.inflight.contains_key(other)),
            // Start only at the first QoS 2 message, because a client that never gets QoS 2 may not understand PUBREL.
            u16::MAX => qos == QoS::ExactlyOnce,
            _ => true,
        };
        if waits {
            self.unfreed = self.unfreed.saturating_sub(1);
            self.sent.freeing.insert(packet_id);
        } else {
            // Clear stale entries: a message may have left the window before its PUBCOMP arrived.
            self.sent.freeing = Default::default();
        }
    }

    pub(crate) fn is_freeing(&self, packet_id: PacketId) -> bool {
        self.sent.freeing.contains(&packet_id)
    }

    /// Handles the PUBCOMP by which a client confirms, after a restore, that it no longer holds `packet_id`. Returns the PUBLISH that
    /// waited to use the identifier, or `None` if nothing is to be sent now.
    pub(crate) fn freed(&mut self, packet_id: PacketId, now: Timestamp) -> Option<ServerPacket> {
        self.sent.freeing.remove(&packet_id);
        self.sent.freeing.shrink();
        if self.freeing_answers.probe.take_if(|probe| *probe == packet_id).is_some() {
            return None;
        }
        self.first_publish(packet_id, now)
    }

    /// Tests a client that does not answer the PUBRELs that clear its packet identifiers after a restore: returns the first waiting
    /// PUBLISH, to be sent anyway. `None` if no PUBLISH waits, or it was already sent.
    pub(crate) fn probe(&mut self, now: Timestamp) -> Option<ServerPacket> {
        let first =
            *self.waiting_for_ids().first().filter(|first| self.freeing_answers.probe != Some(**first))?;
        self.freeing_answers.probe = Some(first);
        self.first_publish(first, now)
    }

    /// Whether a PUBREL is unanswered whose packet identifier the client may not know, which makes some libraries disconnect. This includes
    /// a PUBREL that is resent after a restore, because the client may have completed that handshake with the lost cluster.
    pub(crate) fn has_unexpected_pubrel(&self) -> bool {
        (self.unfreed > 0 && self.sent.held.resumed > 0) || !self.waiting_for_ids().is_empty()
    }

    /// Counts a connection that ended without answering an unexpected PUBREL after a restore. Returns true if this has happened so often
    /// that the caller should stop such PUBRELs with `guess_ids`.
    pub(crate) fn count_close(&mut self) -> bool {
        self.freeing_answers.closes = self.freeing_answers.closes.saturating_add(1);
        self.freeing_answers.closes
            >= if self.freeing_answers.has_answered { MAX_CLOSES_AFTER_ANSWER } else { MAX_CLOSES }
    }

    /// After a restore, PUBRELs clear the packet identifiers that the client may still hold. This gives that up, for a client that does not
    /// answer them: it jumps to identifiers that are probably unused, and sends the waiting messages. Returns the old and the new
    /// identifier of each QoS 2 message.
    pub(crate) fn guess_ids(
        &mut self,
        era: Option<Era>,
        to: Option<ConnectionId>,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Vec<(PacketId, PacketId)> {
        let (waiting, probe) = (self.waiting_for_ids(), self.freeing_answers.probe.filter(|_| to.is_some()));
        (self.unfreed, self.sent.freeing) = Default::default();
        self.freeing_answers = FreeingAnswers { is_guessed: true, ..FreeingAnswers::default() };
        // Derive the distance from the era, a number that changes whenever the cluster continues from an older state. With a fixed
        // distance, a second restore could land on the identifiers that were used just before or after the first jump.
        let [low, high, ..] = era.map_or(0, |era| era.0.get()).to_le_bytes();
        let distance = (1 << 14) + u16::from_le_bytes([low, high]) / 2;
        self.next_packet_id =
            PacketId::new(self.next_packet_id.get().wrapping_add(distance)).unwrap_or(PacketId::MIN);
        let mut moved = Vec::new();
        for old in waiting.into_iter().filter(|old| Some(*old) != probe) {
            let Some(message) = self.remove_inflight(old) else { continue };
            let mut new = old;
            // Only QoS 2 messages need a new identifier, because clients never drop a QoS 1 message as a duplicate.
            if matches!(message.step, Inflight::AwaitingPubRec(_)) {
                new = self.next_unused_packet_id();
                self.next_packet_id = packet_id_after(new);
                moved.push((old, new));
            }
            self.insert_inflight(new, message);
            if let Some((to, packet)) = to.zip(self.first_publish(new, now)) {
                effects.push(send(to, packet));
            }
        }
        moved
    }

    /// The packet identifiers whose PUBLISH waits, after a restore, for the client to confirm with PUBCOMP that it no longer holds them. In
    /// sending order.
    fn waiting_for_ids(&self) -> Vec<PacketId> {
        let waits = |id: &PacketId| {
            self.sent.inflight.get(id).is_some_and(|message| message.step.delivery().is_some())
        };
        let mut waiting = Vec::from_iter(self.sent.freeing.iter().copied().filter(waits));
        waiting.sort_by_key(|packet_id| self.sequence_of(*packet_id));
        waiting
    }

    fn first_publish(&self, packet_id: PacketId, now: Timestamp) -> Option<ServerPacket> {
        let message = self.sent.inflight.get(&packet_id).filter(|message| !message.owed)?;
        Some(self.packet_for_delivery(packet_id, message.sequence, message.step.delivery()?, false, now))
    }

    /// Hashes the progress of clearing the client's packet identifiers after a restore. Adds nothing if that never started, so that older
    /// releases get the same digest.
    pub(super) fn mix_unfreed(&self, mixer: DigestHasher) -> DigestHasher {
        let FreeingAnswers { closes, has_answered, probe, is_guessed } = self.freeing_answers;
        let mixer = match self.freeing_answers == FreeingAnswers::default() {
            true => mixer,
            false => mixer
                .word(closes.into())
                .optional(probe.map(|probe| probe.get().into()))
                .flag(has_answered)
                .flag(is_guessed),
        };
        let awaited = self.sent.freeing.iter().map(|packet_id| packet_id.get());
        (self.unfreed > 0)
            .then_some(self.unfreed)
            .into_iter()
            .chain(awaited)
            .map(u64::from)
            .fold(mixer, DigestHasher::word)
    }
}
