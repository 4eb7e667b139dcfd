//! [`UsedPositions`]: where a stream begins that is added again.
//!
//! A reader may have saved a position of the removed stream. If the new one began at 1, that reader would skip messages up to there.

use alloc::collections::BTreeMap;

use crate::receivers::stream::behind_gap;
use crate::values::digest::{DigestHasher, DigestKind};

/// Most names that are remembered. Each checkpoint writes all of them.
const MOST_NAMES: usize = 1024;

/// The ends of removed streams.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UsedPositions {
    /// The next position for each name, by the name's hash. Two names with one hash would only skip more.
    pub by_name: BTreeMap<u64, u64>,
    /// The next position for all other names: those that are not remembered, and those that a restore has undone.
    pub of_others: u64,
}

impl UsedPositions {
    /// The first position of a new stream.
    pub(crate) fn take(&mut self, name: &str) -> u64 {
        self.by_name.remove(&hash(name)).unwrap_or(0).max(self.of_others).max(1)
    }

    /// A stream is removed, and would have used `next` for its next message.
    pub(crate) fn keep(&mut self, name: &str, next: u64) {
        if next > self.of_others.max(1) {
            let known = self.by_name.entry(hash(name)).or_default();
            *known = next.max(*known);
        }
        if self.by_name.len() > MOST_NAMES
            && let Some((name, lowest)) =
                self.by_name.iter().map(|(name, next)| (*name, *next)).min_by_key(|(_, next)| *next)
        {
            self.by_name.remove(&name);
            self.of_others = self.of_others.max(lowest);
        }
    }

    /// The cluster of a backup may have added streams in so many milliseconds after it.
    pub(crate) fn leave_gap(&mut self, milliseconds: u64) {
        let highest = core::mem::take(&mut self.by_name).into_values().fold(self.of_others, u64::max);
        self.of_others = behind_gap(highest, milliseconds);
    }

    /// 0 while it is empty, so that older releases get the same digest.
    pub(crate) fn digest(&self) -> u64 {
        if *self == Self::default() {
            return 0;
        }
        let words = self.by_name.iter().flat_map(|(name, next)| [*name, *next]);
        words.fold(DigestHasher::new(DigestKind::Collector).word(self.of_others), DigestHasher::word).finish()
    }
}

fn hash(name: &str) -> u64 {
    DigestHasher::new(DigestKind::Collector).bytes(name.as_bytes()).finish()
}
