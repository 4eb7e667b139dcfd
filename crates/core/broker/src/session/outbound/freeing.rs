//! After a fork, a subscriber may hold any packet identifier: the lost cluster has sent it messages that this state does not know.
//! It would drop a new message under such an identifier as a repetition (invariant 35). So each identifier is freed before its next use.
//!
//! ```text
//!   PUBREL ─► PUBCOMP ─► PUBLISH ─► …        from the first QoS 2 message on, until all identifiers have had their turn
//! ```

use alloc::vec::Vec;

use quartet_packet::{PacketId, QoS};

use super::Outbound;
use crate::stored::digest::DigestHasher;
use crate::{ServerPacket, Timestamp};

/// The stored form: how many identifiers are left, and those whose PUBCOMP is awaited.
pub type UnfreedIds = (u16, Vec<PacketId>);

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
        let message = self.sent.inflight.get(&packet_id).filter(|message| !message.owed)?;
        Some(self.publish(packet_id, message.sequence, message.step.delivery()?, false, now))
    }

    /// Adds nothing without a fork, so that older releases get the same digest.
    pub(super) fn mix_unfreed(&self, mixer: DigestHasher) -> DigestHasher {
        let awaited = self.sent.freeing.iter().map(|packet_id| packet_id.get());
        (self.unfreed > 0)
            .then_some(self.unfreed)
            .into_iter()
            .chain(awaited)
            .map(u64::from)
            .fold(mixer, DigestHasher::word)
    }
}
