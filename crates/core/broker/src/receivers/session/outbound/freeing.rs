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
use crate::receivers::session::outbound::{Outbound, following};
use crate::values::connection_id::ConnectionId;
use crate::values::digest::DigestHasher;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::message::id::Era;
use crate::values::timestamp::Timestamp;

/// The stored progress of freeing a client's packet identifiers after a fork (such as a restore): the number of identifiers still to free,
/// and the identifiers whose PUBREL is unanswered.
pub(crate) type UnfreedIds = (u16, Vec<PacketId>);

/// After this many consecutive connections end with an unanswered PUBREL, the broker stops freeing the client's identifiers. A few such
/// disconnects are normal on a bad network.
const MAX_CLOSES: u8 = 5;

/// Replaces `MAX_CLOSES` for a client that has answered such a PUBREL before. The client may answer only for identifiers that it holds, but
/// a bad network is the likelier cause.
const MAX_CLOSES_AFTER_ANSWER: u8 = 20;

/// How a client has responded to the PUBRELs that free its packet identifiers after a fork, such as a restore from a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FreeingAnswers {
    /// The number of connections that have ended with an unanswered PUBREL since the client last answered a PUBREL.
    pub closes: u8,
    /// Whether the client has answered any PUBREL that frees an identifier.
    pub has_answered: bool,
    /// The identifier of the PUBLISH that was sent on this connection despite its unanswered PUBREL, to probe whether the client responds.
    pub probe: Option<PacketId>,
    /// Whether the broker has stopped freeing identifiers with PUBREL, and uses identifiers that are probably free instead.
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

    /// Decides whether a PUBREL must free the identifier before a new message is sent. If so, adds the identifier to `freeing`.
    pub(super) fn free_first(&mut self, packet_id: PacketId, qos: QoS) {
        let waits = match self.unfreed {
            // All identifiers have had their PUBREL, but this message must not overtake messages that still wait for a PUBCOMP.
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

    /// Handles the PUBCOMP that frees an identifier. Returns the PUBLISH that waited for it, or `None` if nothing is to be sent now.
    pub(crate) fn freed(&mut self, packet_id: PacketId, now: Timestamp) -> Option<ServerPacket> {
        self.sent.freeing.remove(&packet_id);
        self.sent.freeing.shrink();
        if self.freeing_answers.probe.take_if(|probe| *probe == packet_id).is_some() {
            return None;
        }
        self.first_publish(packet_id, now)
    }

    /// Returns the first held-back PUBLISH, to probe a client that does not answer its PUBREL. `None` if no message is held back, or the
    /// probe was already sent.
    pub(crate) fn probe(&mut self, now: Timestamp) -> Option<ServerPacket> {
        let first =
            *self.waiting_for_ids().first().filter(|first| self.freeing_answers.probe != Some(**first))?;
        self.freeing_answers.probe = Some(first);
        self.first_publish(first, now)
    }

    /// Whether the client may be surprised by a PUBREL that it has not answered yet. This includes a PUBREL that is resent after a restore,
    /// because the client may have completed that handshake with the lost cluster.
    pub(crate) fn has_unexpected_pubrel(&self) -> bool {
        (self.unfreed > 0 && self.sent.held.resumed > 0) || !self.waiting_for_ids().is_empty()
    }

    /// Counts a connection that ended with an unexpected PUBREL unanswered. Returns true if the caller should give up and call `guess_ids`.
    pub(crate) fn count_close(&mut self) -> bool {
        self.freeing_answers.closes = self.freeing_answers.closes.saturating_add(1);
        self.freeing_answers.closes
            >= if self.freeing_answers.has_answered { MAX_CLOSES_AFTER_ANSWER } else { MAX_CLOSES }
    }

    /// Stops freeing identifiers with PUBREL, jumps to identifiers that are probably free, and sends the held-back messages. Returns the
    /// old and the new identifier of each QoS 2 message.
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
        // The jump depends on the era, which changes at each fork. With a fixed jump, a second fork could land on the identifiers that were
        // used just before or after the first jump.
        let [low, high, ..] = era.map_or(0, |era| era.0.get()).to_le_bytes();
        let distance = (1 << 14) + u16::from_le_bytes([low, high]) / 2;
        self.next_packet_id =
            PacketId::new(self.next_packet_id.get().wrapping_add(distance)).unwrap_or(PacketId::MIN);
        let mut moved = Vec::new();
        for old in waiting.into_iter().filter(|old| Some(*old) != probe) {
            let Some(message) = self.take(old) else { continue };
            let mut new = old;
            // Only QoS 2 messages need a new identifier, because clients never drop a QoS 1 message as a duplicate.
            if matches!(message.step, Inflight::AwaitingPubRec(_)) {
                new = self.free_packet_id();
                self.next_packet_id = following(new);
                moved.push((old, new));
            }
            self.put(new, message);
            if let Some((to, packet)) = to.zip(self.first_publish(new, now)) {
                effects.push(send(to, packet));
            }
        }
        moved
    }

    /// The identifiers of the messages that are held back until a PUBCOMP frees their identifier, in sending order.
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
        Some(self.publish(packet_id, message.sequence, message.step.delivery()?, false, now))
    }

    /// Adds the progress of freeing identifiers to a hash. Adds nothing if freeing never started, so that older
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
