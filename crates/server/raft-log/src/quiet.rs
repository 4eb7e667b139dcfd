//! Detects quiet periods, in which little is written. After one, the log frees the memory and disk space that it needed under load.

use std::time::{Duration, Instant};

/// The period over which writes are measured. Long enough that a pause between two bursts does not count as quiet.
const PERIOD: Duration = Duration::from_secs(4);

/// A period is quiet if fewer than this many bytes are written in it. Flushing so few entries into a table file costs much less than their
/// syncs did.
pub(crate) const QUIET_BYTES: usize = 4 << 20;

/// Counts the bytes written in the current period, to detect low write load.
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
