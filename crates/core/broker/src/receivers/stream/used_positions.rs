//! [`UsedPositions`]: lets a stream that is removed and added again continue after its old positions.
//!
//! A reader may have saved a position of the removed stream. If the new stream started at 1, that reader would skip all
//! messages up to there.

use alloc::collections::BTreeMap;

use crate::receivers::stream::position_after_gap;
use crate::values::digest::{DigestHasher, DigestKind};

/// The maximum number of removed streams that are remembered by name, because each checkpoint writes them all.
const MAX_NAMES: usize = 1024;

/// The positions at which removed streams ended, so that a new stream with the same name reuses no position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UsedPositions {
    /// The next position of each removed stream, by the hash of its name. A hash collision only makes a stream skip more positions.
    pub by_name: BTreeMap<u64, u64>,
    /// Every new stream starts at this position or later. That avoids reusing the positions of streams whose names are no longer known,
    /// because `by_name` overflowed or a backup was restored.
    pub of_others: u64,
}

impl UsedPositions {
    /// Returns the first position for a new stream, and forgets the removed stream of that name.
    pub(crate) fn take(&mut self, name: &str) -> u64 {
        self.by_name.remove(&hash(name)).unwrap_or(0).max(self.of_others).max(1)
    }

    /// Remembers a removed stream. `next` is the position that its next message would have had.
    pub(crate) fn keep(&mut self, name: &str, next: u64) {
        if next > self.of_others.max(1) {
            let known = self.by_name.entry(hash(name)).or_default();
            *known = next.max(*known);
        }
        if self.by_name.len() > MAX_NAMES
            && let Some((name, lowest)) =
                self.by_name.iter().map(|(name, next)| (*name, *next)).min_by_key(|(_, next)| *next)
        {
            self.by_name.remove(&name);
            self.of_others = self.of_others.max(lowest);
        }
    }

    /// Skips all positions of streams that the original cluster may have added in the `milliseconds` since the backup was taken.
    pub(crate) fn leave_gap(&mut self, milliseconds: u64) {
        let highest = core::mem::take(&mut self.by_name).into_values().fold(self.of_others, u64::max);
        self.of_others = position_after_gap(highest, milliseconds);
    }

    /// The hash of the remembered positions. It is 0 if there are none, so that older releases get the same digest.
    pub(crate) fn digest(&self) -> u64 {
        let Self { by_name, of_others } = self;
        if *self == Self::default() {
            return 0;
        }
        let words = by_name.iter().flat_map(|(name, next)| [*name, *next]);
        words.fold(DigestHasher::new(DigestKind::Collector).word(*of_others), DigestHasher::word).finish()
    }
}

fn hash(name: &str) -> u64 {
    DigestHasher::new(DigestKind::Collector).bytes(name.as_bytes()).finish()
}
