//! [`PurgedPositions`]: the messages that operators have deleted from the middle of a stream.
//!
//! Their items stay on disk and in the stream's runs, since scattered gaps would make the runs too many. Readers and the sweep of message
//! files skip them. The positions are notes of the stream, one for each *block* of 65,536, so a checkpoint writes only what has changed.
//! A note has the ascending offsets within its block, of two bytes each, or else a bitmap if that is smaller.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;

use crate::receivers::link::notes::{LinkNote, LinkNotes};
use crate::values::digest::length;
use crate::values::receiver::SessionSlot;

const PREFIX: &str = "purged/";
const BLOCK: u64 = 1 << 16;
const BITMAP_BYTES: usize = 8192;

/// The purged positions of one stream, or of a part of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PurgedPositions(BTreeMap<u64, Bytes>);

impl PurgedPositions {
    /// The blocks of a stream that overlap these positions.
    pub(crate) fn stored(notes: &LinkNotes, stream: SessionSlot, positions: Range<u64>) -> Self {
        let mut purged = Self::default();
        if !positions.is_empty() {
            for (key, value) in
                notes.between(stream, key_of(positions.start / BLOCK)..key_of(positions.end.div_ceil(BLOCK)))
            {
                purged.add_note(key, value);
            }
        }
        purged
    }

    /// Deletes the notes of the blocks that lie wholly before `position`.
    pub(crate) fn forget_below(notes: &mut LinkNotes, stream: SessionSlot, position: u64) {
        let passed = notes.between(stream, key_of(0)..key_of(position / BLOCK));
        for deletion in Vec::from_iter(passed.map(|(key, _)| LinkNote::deletion(key))) {
            notes.set(stream, deletion);
        }
    }

    /// Takes the positions from a note of the stream, if it has any.
    pub fn add_note(&mut self, key: &str, value: &Bytes) {
        if let Some(block) = key.strip_prefix(PREFIX).and_then(|block| u64::from_str_radix(block, 16).ok()) {
            self.0.insert(block, value.clone());
        }
    }

    /// Whether no position is purged.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the message at this position is purged.
    #[must_use]
    pub fn contains(&self, position: u64) -> bool {
        let Some(block) = self.0.get(&(position / BLOCK)) else { return false };
        let offset = offset_of(position);
        if block.len() == BITMAP_BYTES {
            return has_bit(block, offset);
        }
        block.as_chunks().0.binary_search(&offset.to_be_bytes()).is_ok()
    }

    /// How many positions from `first` on are purged.
    #[must_use]
    pub fn count_from(&self, first: u64) -> u64 {
        let mut count = 0;
        for (number, block) in self.0.range(first / BLOCK..) {
            count += if *number == first / BLOCK {
                length(offsets_in(block).iter().filter(|offset| **offset >= offset_of(first)).count())
            } else if block.len() == BITMAP_BYTES {
                block.as_chunks().0.iter().map(|word| u64::from(u64::from_be_bytes(*word).count_ones())).sum()
            } else {
                length(block.len() / 2)
            };
        }
        count
    }

    /// Adds positions, and returns the notes that change.
    pub(crate) fn insert(&mut self, positions: impl Iterator<Item = u64>) -> Vec<LinkNote> {
        let mut changed = BTreeMap::<u64, Vec<u16>>::new();
        for position in positions {
            changed.entry(position / BLOCK).or_default().push(offset_of(position));
        }
        let mut notes = Vec::new();
        for (number, mut offsets) in changed {
            let block = self.0.entry(number).or_default();
            offsets.extend(offsets_in(block));
            offsets.sort();
            offsets.dedup();
            *block = block_of(&offsets);
            notes.push(LinkNote { key: key_of(number), value: block.clone() });
        }
        notes
    }
}

/// Keys sort as their blocks do.
fn key_of(block: u64) -> String {
    format!("{PREFIX}{block:013x}")
}

fn offset_of(position: u64) -> u16 {
    u16::try_from(position % BLOCK).unwrap_or(0)
}

fn has_bit(bitmap: &[u8], offset: u16) -> bool {
    bitmap[usize::from(offset / 8)] & 1 << (offset % 8) != 0
}

fn offsets_in(block: &[u8]) -> Vec<u16> {
    if block.len() == BITMAP_BYTES {
        return (0..=u16::MAX).filter(|offset| has_bit(block, *offset)).collect();
    }
    block.as_chunks().0.iter().copied().map(u16::from_be_bytes).collect()
}

fn block_of(offsets: &[u16]) -> Bytes {
    if offsets.len() * 2 < BITMAP_BYTES {
        return offsets.iter().copied().flat_map(u16::to_be_bytes).collect();
    }
    let mut bitmap = vec![0; BITMAP_BYTES];
    for offset in offsets {
        bitmap[usize::from(offset / 8)] |= 1 << (offset % 8);
    }
    bitmap.into()
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;

    #[test]
    fn sparse_and_dense_blocks_answer_as_a_set_does() {
        let (stream, mut notes, mut all) = (SessionSlot(3), LinkNotes::default(), BTreeSet::new());
        // The second round brings a block to exactly the size of a bitmap, and the third one far above it.
        for positions in [(0..4095).step_by(1), (65_535..200_000).step_by(1000), (60_000..140_000).step_by(3)]
        {
            all.extend(positions.clone());
            for note in PurgedPositions::stored(&notes, stream, 0..u64::MAX).insert(positions) {
                assert!(note.value.len() <= BITMAP_BYTES);
                notes.set(stream, note);
            }
            let purged = PurgedPositions::stored(&notes, stream, 0..u64::MAX);
            assert!((0..200_000).filter(|position| purged.contains(*position)).eq(all.iter().copied()));
            for first in [0, 7, 65_535, 65_536, 100_000, 300_000] {
                assert_eq!(purged.count_from(first), length(all.range(first..).count()));
            }
        }
        PurgedPositions::forget_below(&mut notes, stream, 131_071);
        let purged = PurgedPositions::stored(&notes, stream, 0..u64::MAX);
        assert_eq!(purged.count_from(0), length(all.range(65_536..).count()));
    }

    #[test]
    fn note_keeps_its_stored_bytes() {
        let notes = PurgedPositions::default().insert([0x2_0102, 0x2_0001].into_iter());
        assert_eq!(
            notes,
            [LinkNote { key: "purged/0000000000002".into(), value: Bytes::from_static(&[0, 1, 1, 2]) }]
        );
    }
}
