//! Detects a heavy write load, under which the disk's throughput matters more than the number of syncs.

use std::time::{Duration, Instant};

/// The period over which writes are measured. It is short, so that few bytes are written twice before a heavy load is noticed.
const PERIOD: Duration = Duration::from_millis(250);

/// A load is heavy from this many bytes in a period, which is 16 MiB a second. Written two or three times, they take a third of the
/// 125 MiB a second that a usual cloud disk has.
const HEAVY_BYTES: usize = 4 << 20;

/// Counts the bytes of the current period, and remembers those of the one before.
pub(crate) struct WriteLoad {
    since: Instant,
    bytes: usize,
    bytes_before: usize,
}

impl WriteLoad {
    pub(crate) fn new(now: Instant) -> Self {
        Self { since: now, bytes: 0, bytes_before: 0 }
    }

    /// Counts a write that is about to begin.
    pub(crate) fn add(&mut self, now: Instant, bytes: usize) {
        let elapsed = now.saturating_duration_since(self.since);
        if elapsed >= PERIOD {
            // A pause, or a disk that has held up the writer, has made the period longer.
            let bytes_before = self.bytes as f64 * PERIOD.div_duration_f64(elapsed);
            *self = Self { since: now, bytes: 0, bytes_before: bytes_before as usize };
        }
        self.bytes = self.bytes.saturating_add(bytes);
    }

    pub(crate) fn is_heavy(&self) -> bool {
        self.bytes.max(self.bytes_before) >= HEAVY_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_is_heavy_from_the_bytes_that_show_it_until_a_light_period_or_a_pause() {
        let start = Instant::now();
        let mut load = WriteLoad::new(start);
        let mut is_heavy_after = |milliseconds, bytes| {
            load.add(start + Duration::from_millis(milliseconds), bytes);
            load.is_heavy()
        };
        assert!(!is_heavy_after(0, HEAVY_BYTES - 1));
        assert!(is_heavy_after(100, 1));
        assert!(is_heavy_after(250, 1), "the period before was heavy");
        assert!(!is_heavy_after(500, 1));
        assert!(is_heavy_after(600, 2 * HEAVY_BYTES));
        assert!(!is_heavy_after(5000, 1), "the same bytes over a long time");
    }
}
