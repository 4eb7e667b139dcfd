//! [`Broadcasts`]: messages that still have to be queued for a very large number of offline sessions. `gate/fan_out/spreading.rs` queues
//! them in bounded steps.

use alloc::vec::Vec;

use crate::values::backlog::Sample;
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::receiver::SessionSlot;

/// The maximum number of unfinished fan-outs to very many offline sessions, each of which takes one bit per session. Few are needed: a node
/// proposes one such message at a time, and it needs one entry for each variant of its copy (QoS, RETAIN, subscription identifiers).
const MAX_BROADCASTS: usize = 32;

/// A message that still has to be queued for many offline sessions, which all get the same copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broadcast {
    /// The queue item that each session gets. It refers to the message, which is stored once on disk.
    pub delivery: Delivery,
    /// Whether the message passed the check for full queues when it was published. Queues that must not drop messages then accept it, even
    /// if they have filled up since.
    pub is_admitted: bool,
    /// Set if this is one of the few messages on disk that have a reference count, from which we estimate when disk space shared between
    /// queues becomes free (`stores/samples.rs`).
    pub sample: Option<Sample>,
    /// A bitmap of the session slots that still need the message. The last word is never 0.
    pub slots: Vec<u64>,
}

/// The messages that still have to be queued for many offline sessions, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Broadcasts(pub Vec<Broadcast>);

fn word_and_bit(slot: SessionSlot) -> (usize, u64) {
    (slot.index() / 64, 1 << (slot.0 % 64))
}

impl Broadcast {
    fn is_pending_for(&self, slot: SessionSlot) -> bool {
        let (word, bit) = word_and_bit(slot);
        self.slots.get(word).is_some_and(|word| word & bit != 0)
    }
}

impl Broadcasts {
    /// Records that background work still has to queue `delivery` for this offline session. Returns false if too many fan-outs are
    /// unfinished, so that the caller must queue it now.
    pub(crate) fn add(&mut self, slot: SessionSlot, delivery: Delivery, is_admitted: bool) -> bool {
        let at = self
            .0
            .iter()
            .rposition(|other| other.delivery == delivery && !other.is_pending_for(slot))
            .unwrap_or(self.0.len());
        if at == self.0.len() && at < MAX_BROADCASTS {
            self.0.push(Broadcast { delivery, is_admitted, sample: None, slots: Vec::new() });
        }
        let Some(Broadcast { slots, .. }) = self.0.get_mut(at) else { return false };
        let (word, bit) = word_and_bit(slot);
        slots.resize(slots.len().max(word + 1), 0);
        slots[word] |= bit;
        true
    }

    /// The number of copies that still have to be queued for a session.
    pub(crate) fn pending_for(&self, slot: SessionSlot) -> usize {
        self.0.iter().filter(|broadcast| broadcast.is_pending_for(slot)).count()
    }

    /// The next offline session for which background work should queue the oldest pending message. `None` if no message is pending.
    pub(crate) fn next_slot(&self) -> Option<SessionSlot> {
        let (last, before) = self.0.first()?.slots.split_last()?;
        Some(SessionSlot(u32::try_from(before.len()).ok()? * 64 + last.checked_ilog2()?))
    }

    /// Takes the oldest copy that still has to be queued for this session. Also returns whether the message passed the check for full
    /// queues, and its record for the accounting of shared disk space, if it has one.
    pub(crate) fn take(&mut self, slot: SessionSlot) -> Option<(Delivery, bool, Option<Sample>)> {
        let at = self.0.iter().position(|broadcast| broadcast.is_pending_for(slot))?;
        let (Broadcast { delivery, is_admitted, sample, slots }, (word, bit)) =
            (&mut self.0[at], word_and_bit(slot));
        let taken = (delivery.clone(), *is_admitted, *sample);
        slots[word] &= !bit;
        while slots.pop_if(|word| *word == 0).is_some() {}
        if slots.is_empty() {
            self.0.remove(at);
        }
        Some(taken)
    }

    pub(crate) fn digest(&self) -> u64 {
        self.0.iter().fold(0, |digest, Broadcast { delivery, is_admitted, sample, slots }| {
            let hasher =
                delivery.add_to_digest(DigestHasher::new(DigestKind::Queued).word(digest)).flag(*is_admitted);
            let hasher = sample.iter().fold(hasher, |hasher, sample| hasher.word(sample.bytes.get()));
            slots.iter().fold(hasher, |hasher, word| hasher.word(*word)).finish()
        })
    }
}
