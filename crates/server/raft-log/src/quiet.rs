//! Finds the times in which little is written. Then the log gives back the memory and the disk that it needed under load.

use std::time::{Duration, Instant};

/// Long enough that a pause between two bursts does not count.
const PERIOD: Duration = Duration::from_secs(4);

/// With fewer bytes of entries in a period, writing them a second time costs much less than their syncs did.
pub(crate) const QUIET_BYTES: usize = 4 << 20;

/// Counts the bytes of the current period.
pub(crate) struct QuietPeriods {
    since: Instant,
    bytes: usize,
}

impl QuietPeriods {
    pub(crate) fn new(now: Instant) -> Self {
        Self { since: now, bytes: 0 }
    }

    /// Counts a write. Returns true if it ends a quiet period.
    pub(crate) fn wrote(&mut self, now: Instant, bytes: usize) -> bool {
        self.bytes = self.bytes.saturating_add(bytes);
        now >= self.since + PERIOD && std::mem::replace(self, Self::new(now)).bytes < QUIET_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_period_with_few_bytes_is_quiet() {
        let start = Instant::now();
        let mut periods = QuietPeriods::new(start);
        let writes = [(1, QUIET_BYTES), (2, 1), (3, 1), (4, 1), (5, 1)];
        let quiet = writes.map(|(halves, bytes)| periods.wrote(start + PERIOD / 2 * halves, bytes));
        assert_eq!(quiet, [false, false, false, true, false]);
    }
}
