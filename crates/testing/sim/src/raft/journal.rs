//! A file that is written row by row and synced sometimes.
//!
//! ```text
//!   rows   1 … synced | synced+1 … written
//!          survive    | survive a killed process; a power failure leaves the first of them, or none
//! ```
//!
//! One fsync covers all rows before it (group commit). Rows are whole or absent, and in order, as a checksummed write-ahead log returns
//! them.

use std::collections::VecDeque;

use crate::seed::Random;

/// The contents of a file.
pub(crate) trait Image: Clone {
    /// One atomic write.
    type Row: Clone;

    /// Applies a write.
    fn apply(&mut self, row: Self::Row);
}

type AfterSync = Box<dyn FnOnce() + Send>;

/// A file.
pub(crate) struct Journal<I: Image> {
    written: I,
    synced: I,
    pending: VecDeque<(I::Row, Vec<AfterSync>)>,
}

impl<I: Image> Journal<I> {
    /// A file with these contents, synced.
    pub(crate) fn new(image: I) -> Self {
        Self { written: image.clone(), synced: image, pending: VecDeque::new() }
    }

    /// What the process sees.
    pub(crate) fn written(&self) -> &I {
        &self.written
    }

    /// What a power failure leaves at least.
    pub(crate) fn synced(&self) -> &I {
        &self.synced
    }

    /// Writes a row.
    pub(crate) fn write(&mut self, row: I::Row) -> &mut Self {
        self.written.apply(row.clone());
        self.pending.push_back((row, Vec::new()));
        self
    }

    /// Calls `synced` once all rows so far are synced.
    pub(crate) fn then(&mut self, synced: impl FnOnce() + Send + 'static) {
        match self.pending.back_mut() {
            Some((_, waiting)) => waiting.push(Box::new(synced)),
            None => synced(),
        }
    }

    /// An fsync of the first `most` waiting rows.
    pub(crate) fn sync(&mut self, most: usize) {
        for (row, waiting) in self.pending.drain(..most.min(self.pending.len())) {
            self.synced.apply(row);
            waiting.into_iter().for_each(|synced| synced());
        }
    }

    /// How many rows wait for a sync.
    pub(crate) fn pending(&self) -> usize {
        self.pending.len()
    }

    /// The process dies. With `power`, most of what was not synced is lost. Returns the number of lost rows.
    pub(crate) fn crash(&mut self, power: bool, random: &mut Random) -> usize {
        let kept = match power {
            false => self.pending.len(),
            true if random.chance(60) => 0,
            true => random.below(self.pending.len() + 1),
        };
        self.sync(kept);
        self.lose_unsynced()
    }

    /// Loses all rows that wait for a sync, and returns their number.
    pub(super) fn lose_unsynced(&mut self) -> usize {
        self.written = self.synced.clone();
        self.pending.drain(..).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Debug, Default, PartialEq)]
    struct Rows(Vec<u8>);

    impl Image for Rows {
        type Row = u8;

        fn apply(&mut self, row: u8) {
            self.0.push(row);
        }
    }

    #[test]
    fn a_power_loss_leaves_a_first_part_and_never_less_than_was_synced() {
        let mut lengths = [0_usize; 5];
        for seed in 0..200 {
            let mut file = Journal::new(Rows::default());
            (0..4).for_each(|row| file.write(row).then(|| ()));
            file.sync(2);
            let lost = file.crash(true, &mut Random::new(seed));
            let left = file.written().0.len();
            assert!(file.pending() == 0 && left >= 2 && left + lost == 4);
            assert_eq!(file.written().0, (0..left as u8).collect::<Vec<_>>());
            lengths[left] += 1;
        }
        assert!(lengths[2] > lengths[3] && lengths[3] > 0 && lengths[4] > 0, "{lengths:?}");
    }

    #[test]
    fn a_killed_process_loses_nothing_that_it_wrote() {
        let mut file = Journal::new(Rows::default());
        file.write(1);
        file.crash(false, &mut Random::new(1));
        assert_eq!((file.written().0.len(), file.synced().0.len()), (1, 1));
    }
}
