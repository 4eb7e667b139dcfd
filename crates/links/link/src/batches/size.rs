//! [`BatchSize`]: how many records go into the next batch. It works like TCP's slow start.

use std::time::Duration;

/// If a batch takes longer than this, the next batch is smaller. Twice this time is still within the time-outs.
pub(super) const SLOW: Duration = Duration::from_secs(9);

/// After this many batches of the remembered size have passed, that size grows by a quarter. So a target that stays slow sees a time-out
/// in about one of fifty requests, and one that has recovered gets full batches again.
const PASSES_TO_GROW: u32 = 32;

#[derive(Clone, Copy, Debug)]
pub(super) struct BatchSize {
    pub(super) limit: usize,
    /// Half of the batch that has last timed out. `limit` doubles with each success until it gets here.
    ceiling: usize,
    passes: u32,
}

impl Default for BatchSize {
    fn default() -> Self {
        Self { limit: usize::MAX, ceiling: usize::MAX, passes: 0 }
    }
}

impl BatchSize {
    pub(super) fn passed(&mut self, count: usize, took: Duration) {
        self.passes += u32::from(count >= self.ceiling);
        if self.passes == PASSES_TO_GROW {
            (self.ceiling, self.passes) = (self.ceiling + self.ceiling.div_ceil(4), 0);
        }
        self.limit =
            if took > SLOW { count / 2 } else { self.limit.saturating_mul(2) }.clamp(1, self.ceiling);
    }

    /// If a single record has timed out, the size was not the cause, and none is remembered.
    pub(super) fn timed_out(&mut self, count: usize) {
        *self = Self { limit: 1, ceiling: if count > 1 { count / 2 } else { usize::MAX }, passes: 0 };
    }
}
