//! [`Outcomes`]: whether the last QoS 2 message under an identifier was accepted, after its handshake has ended.
//!
//! paho sends PUBREL even after a PUBREC with an error code, and reports only the code of PUBCOMP to the application. So that code must
//! distinguish a rejected message from an accepted message whose first PUBCOMP was lost.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;

use quartet_packet::PacketId;

use crate::values::digest::{DigestHasher, DigestKind};

/// Whether the last QoS 2 message of each packet identifier was accepted or rejected.
///
/// A bit per identifier would cost 8 KiB per publisher. So accepted identifiers are stored as one range, and only the rare rejections are
/// exact. An unused identifier within the range appears accepted, which is harmless because no client sends a PUBREL for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcomes {
    /// The lowest and the highest identifier of an accepted message.
    pub accepted: Option<(PacketId, PacketId)>,
    /// A sparse bitmap of the identifiers whose last message was rejected. The key is the identifier divided by 64, and words that are 0
    /// are omitted. Boxed, because few sessions have rejections.
    pub refused: Option<Box<BTreeMap<u16, u64>>>,
}

impl Outcomes {
    pub(super) const NONE: Self = Self { accepted: None, refused: None };

    pub(crate) fn accept(&mut self, packet_id: PacketId) {
        let (lowest, highest) = self.accepted.unwrap_or((packet_id, packet_id));
        self.accepted = Some((lowest.min(packet_id), highest.max(packet_id)));
        let (word, bit) = word_and_bit(packet_id);
        let Some(refused) = &mut self.refused else { return };
        if let Some(bits) = refused.remove(&word).map(|bits| bits & !bit).filter(|bits| *bits != 0) {
            refused.insert(word, bits);
        }
        self.refused.take_if(|refused| refused.is_empty());
    }

    /// The 64-bit words of the bitmap `refused`, each with its index.
    pub fn refused_words(&self) -> impl Iterator<Item = (&u16, &u64)> {
        self.refused.iter().flat_map(|refused| refused.iter())
    }

    pub(crate) fn refuse(&mut self, packet_id: PacketId) {
        let (word, bit) = word_and_bit(packet_id);
        *self.refused.get_or_insert_default().entry(word).or_default() |= bit;
    }

    pub(crate) fn is_accepted(&self, packet_id: PacketId) -> bool {
        let (word, bit) = word_and_bit(packet_id);
        self.accepted.is_some_and(|(lowest, highest)| (lowest..=highest).contains(&packet_id))
            && self.refused.as_ref().and_then(|refused| refused.get(&word)).is_none_or(|bits| bits & bit == 0)
    }

    /// The hash of the outcomes. It is 0 if none are recorded, so that older releases get the same digest.
    pub(super) fn digest_part(&self) -> u64 {
        let Self { accepted, refused } = self;
        if *self == Self::NONE {
            return 0;
        }
        let accepted =
            accepted.iter().flat_map(|(lowest, highest)| [lowest.get().into(), highest.get().into()]);
        let refused =
            refused.iter().flat_map(|words| words.iter()).flat_map(|(word, bits)| [u64::from(*word), *bits]);
        accepted.chain(refused).fold(DigestHasher::new(DigestKind::Unreleased), DigestHasher::word).finish()
    }
}

fn word_and_bit(packet_id: PacketId) -> (u16, u64) {
    (packet_id.get() / 64, 1 << (packet_id.get() % 64))
}
