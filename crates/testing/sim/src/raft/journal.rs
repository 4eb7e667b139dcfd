//! A simulated file. It is changed by atomic writes, called rows, which become durable only when they are synced.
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

/// A simulated file that tracks its written and its synced contents separately.
pub(crate) struct Journal<I: Image> {
    written: I,
    synced: I,
    pending: VecDeque<(I::Row, Vec<AfterSync>)>,
}

impl<I: Image> Journal<I> {
    /// Creates a file whose initial contents are already synced.
    pub(crate) fn new(image: I) -> Self {
        Self { written: image.clone(), synced: image, pending: VecDeque::new() }
    }

    /// The file's contents as the process sees them, including unsynced writes.
    pub(crate) fn written(&self) -> &I {
        &self.written
    }

    /// The file's synced contents, which survive any power failure.
    pub(crate) fn synced(&self) -> &I {
        &self.synced
    }

    /// Performs one atomic write, without syncing it.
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

    /// Makes the oldest `most` unsynced writes durable, and runs their callbacks.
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

    /// Simulates a crash of the process. With `power` (a power failure), only a random prefix of the unsynced writes survives, usually
    /// none. Returns the number of lost writes.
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
    fn power_loss_keeps_a_prefix_of_the_writes_that_includes_all_synced_ones() {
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
    fn process_crash_without_power_loss_keeps_unsynced_writes() {
        let mut file = Journal::new(Rows::default());
        file.write(1);
        file.crash(false, &mut Random::new(1));
        assert_eq!((file.written().0.len(), file.synced().0.len()), (1, 1));
    }
}
