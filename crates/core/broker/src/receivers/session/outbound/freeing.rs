//! After a fork, a subscriber may hold any packet identifier: the lost cluster has sent it messages that this state does not know.
//! It would drop a new message under such an identifier as a repetition (invariant 35). So each identifier is freed before its next use.
//!
//! ```text
//!   PUBREL ─► PUBCOMP ─► PUBLISH ─► …        from the first QoS 2 message on, until all identifiers have had their turn
//! ```
//! Some libraries ignore a PUBREL that they do not expect, and some close at it. After a long silence one PUBLISH follows its PUBREL as a
//! *probe*. That is safe for a slow client, which reads both in order. A client that answers only the probe, or that closes again and again,
//! is served without PUBRELs. Its identifiers then come from the far side of their circle, which is a guess.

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

/// The stored form: how many identifiers are left, and those whose PUBCOMP is awaited.
pub type UnfreedIds = (u16, Vec<PacketId>);

/// So many connections in a row may end without an answer. A few are usual on a bad network.
const CLOSES: u8 = 5;

/// The same for a client that has answered before. It may have answered only for the identifiers that it held, but a bad network is likelier.
const CLOSES_AFTER_ANSWER: u8 = 20;

/// How a client has met the PUBRELs after a fork.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FreeingAnswers {
    /// The connections that have ended with an open PUBREL since it last answered one.
    pub closes: u8,
    /// Whether it has freed any identifier.
    pub has_answered: bool,
    /// The message that this connection has got as a probe.
    pub probe: Option<PacketId>,
    /// Whether the client is served without these PUBRELs.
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

    /// Decides whether a new message has to wait until its identifier is free.
    pub(super) fn free_first(&mut self, packet_id: PacketId, qos: QoS) {
        let waits = match self.unfreed {
            // It must not overtake the last ones that wait.
            0 => self.sent.freeing.iter().any(|other| self.sent.inflight.contains_key(other)),
            // A client that never gets QoS 2 may not know PUBREL.
            u16::MAX => qos == QoS::ExactlyOnce,
            _ => true,
        };
        if waits {
            self.unfreed = self.unfreed.saturating_sub(1);
            self.sent.freeing.insert(packet_id);
        } else {
            // A message may have left the window before its PUBCOMP came.
            self.sent.freeing = Default::default();
        }
    }

    pub(crate) fn is_freeing(&self, packet_id: PacketId) -> bool {
        self.sent.freeing.contains(&packet_id)
    }

    /// The client has freed the identifier. Returns the PUBLISH, if that is to be sent now.
    pub(crate) fn freed(&mut self, packet_id: PacketId, now: Timestamp) -> Option<ServerPacket> {
        self.sent.freeing.remove(&packet_id);
        self.sent.freeing.shrink();
        if self.freeing_answers.probe.take_if(|probe| *probe == packet_id).is_some() {
            return None;
        }
        self.first_publish(packet_id, now)
    }

    /// The PUBLISH of the first message that waits for its identifier, unless a probe is under way.
    pub(crate) fn probe(&mut self, now: Timestamp) -> Option<ServerPacket> {
        let first =
            *self.waiting_for_ids().first().filter(|first| self.freeing_answers.probe != Some(**first))?;
        self.freeing_answers.probe = Some(first);
        self.first_publish(first, now)
    }

    /// Whether a PUBREL is open that the client may not expect. It may have finished a resumed handshake with the lost cluster.
    pub(crate) fn has_unexpected_pubrel(&self) -> bool {
        (self.unfreed > 0 && self.sent.held.resumed > 0) || !self.waiting_for_ids().is_empty()
    }

    /// Counts a connection that has ended at such a PUBREL. Returns whether it is time to guess.
    pub(crate) fn count_close(&mut self) -> bool {
        self.freeing_answers.closes = self.freeing_answers.closes.saturating_add(1);
        self.freeing_answers.closes
            >= if self.freeing_answers.has_answered { CLOSES_AFTER_ANSWER } else { CLOSES }
    }

    /// Ends the freeing, and sends what has waited for it. Returns the old and the new identifier of each QoS 2 message.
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
        // The distance differs with the era. Otherwise a second fork would lead to the identifiers of the first guess, or to those before it.
        let [low, high, ..] = era.map_or(0, |era| era.0.get()).to_le_bytes();
        let distance = (1 << 14) + u16::from_le_bytes([low, high]) / 2;
        self.next_packet_id =
            PacketId::new(self.next_packet_id.get().wrapping_add(distance)).unwrap_or(PacketId::MIN);
        let mut moved = Vec::new();
        for old in waiting.into_iter().filter(|old| Some(*old) != probe) {
            let Some(message) = self.take(old) else { continue };
            let mut new = old;
            // No client takes a message at QoS 1 for a repetition.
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

    /// The identifiers of the messages that wait for a PUBCOMP before they are sent, in their order.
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

    /// Adds nothing without a fork, so that older releases get the same digest.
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
