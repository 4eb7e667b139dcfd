//! [`Broadcasts`]: messages that very many absent clients still have to get. `fan_out/spreading.rs` gives them out.

use alloc::vec::Vec;

use crate::values::backlog::Sample;
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::receiver::SessionSlot;

/// Each takes a bit for each session. A node proposes one such message at a time, which needs one for each kind of copy.
const MAXIMUM_BROADCASTS: usize = 32;

/// Equal copies of one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broadcast {
    /// The copy. Its message is in the store of backlogs.
    pub delivery: Delivery,
    /// Queues that keep have been asked, and take it.
    pub is_admitted: bool,
    /// The message as a sample, if it is one.
    pub sample: Option<Sample>,
    /// A bit for each slot whose session lacks it. The last word is not 0.
    pub slots: Vec<u64>,
}

/// The oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Broadcasts(pub Vec<Broadcast>);

fn word_and_bit(slot: SessionSlot) -> (usize, u64) {
    (slot.index() / 64, 1 << (slot.0 % 64))
}

impl Broadcast {
    fn owes(&self, slot: SessionSlot) -> bool {
        let (word, bit) = word_and_bit(slot);
        self.slots.get(word).is_some_and(|word| word & bit != 0)
    }
}

impl Broadcasts {
    /// Notes a copy of the newest message; false if there is no room for it.
    pub(crate) fn add(&mut self, slot: SessionSlot, delivery: Delivery, is_admitted: bool) -> bool {
        let at = self
            .0
            .iter()
            .rposition(|other| other.delivery == delivery && !other.owes(slot))
            .unwrap_or(self.0.len());
        if at == self.0.len() && at < MAXIMUM_BROADCASTS {
            self.0.push(Broadcast { delivery, is_admitted, sample: None, slots: Vec::new() });
        }
        let Some(Broadcast { slots, .. }) = self.0.get_mut(at) else { return false };
        let (word, bit) = word_and_bit(slot);
        slots.resize(slots.len().max(word + 1), 0);
        slots[word] |= bit;
        true
    }

    /// The number of copies that a session lacks.
    pub(crate) fn owed(&self, slot: SessionSlot) -> usize {
        self.0.iter().filter(|broadcast| broadcast.owes(slot)).count()
    }

    /// A session that lacks the oldest message.
    pub(crate) fn next_slot(&self) -> Option<SessionSlot> {
        let (last, before) = self.0.first()?.slots.split_last()?;
        Some(SessionSlot(u32::try_from(before.len()).ok()? * 64 + last.checked_ilog2()?))
    }

    /// Removes the oldest copy that a session lacks, and tells whether it is admitted and a sample.
    pub(crate) fn take(&mut self, slot: SessionSlot) -> Option<(Delivery, bool, Option<Sample>)> {
        let at = self.0.iter().position(|broadcast| broadcast.owes(slot))?;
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
            let hasher = delivery.mix(DigestHasher::new(DigestKind::Queued).word(digest)).flag(*is_admitted);
            let hasher = sample.iter().fold(hasher, |hasher, sample| hasher.word(sample.bytes.get()));
            slots.iter().fold(hasher, |hasher, word| hasher.word(*word)).finish()
        })
    }
}
