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
    /// Half of the batch that has last failed. `limit` doubles with each success until it gets here.
    ceiling: usize,
    /// The ceiling that holds again if a single record is rejected, since the size was then not the cause.
    proven_ceiling: usize,
    /// The largest batch that has passed under the ceiling.
    largest: usize,
    passes: u32,
    /// If set, only a batch that takes less time counts as a pass.
    quick: Option<Duration>,
}

impl Default for BatchSize {
    fn default() -> Self {
        Self::below(usize::MAX, usize::MAX)
    }
}

impl BatchSize {
    fn below(limit: usize, ceiling: usize) -> Self {
        Self { limit, ceiling, proven_ceiling: ceiling, largest: 0, passes: 0, quick: None }
    }

    pub(super) fn passed(&mut self, count: usize, took: Duration) {
        self.largest = self.largest.max(count);
        self.passes += u32::from(count >= self.ceiling && self.quick.is_none_or(|quick| took < quick));
        if self.passes == PASSES_TO_GROW {
            (self.ceiling, self.passes) = (self.ceiling + self.ceiling.div_ceil(4), 0);
            self.proven_ceiling = self.proven_ceiling.max(self.ceiling);
        }
        self.limit =
            if took > SLOW { count / 2 } else { self.limit.saturating_mul(2) }.clamp(1, self.ceiling);
    }

    /// If a single record has timed out, the size was not the cause, and none is remembered.
    pub(super) fn timed_out(&mut self, count: usize, quick: Option<Duration>) {
        *self = Self { quick, ..Self::below(1, if count > 1 { count / 2 } else { usize::MAX }) };
    }

    /// A batch of several records has used up its tries. Gateways refuse large requests with any status, so its size is a suspect.
    pub(super) fn rejected(&mut self, count: usize, is_outage: bool) {
        let limit = if is_outage { 1 } else { count / 2 };
        *self =
            Self { proven_ceiling: self.proven_ceiling, quick: self.quick, ..Self::below(limit, count / 2) };
    }

    pub(super) fn rejected_alone(&mut self) {
        (self.limit, self.ceiling) = (1, self.proven_ceiling);
    }

    /// If a rejected batch was only a try at a larger size, returns to the size that has passed. Such a try is worth no wait.
    pub(super) fn falls_back(&mut self, count: usize) -> bool {
        let has_grown = self.ceiling < usize::MAX && (1..count).contains(&self.largest);
        if has_grown {
            (self.limit, self.ceiling, self.passes) = (self.largest, self.largest, 0);
        }
        has_grown
    }
}
