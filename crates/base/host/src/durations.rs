//! Histograms of durations, cheap enough for every sync and every entry.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The upper bounds of the histogram's buckets in microseconds.
pub const DURATION_BOUNDS: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000, 10_000_000,
];

/// A histogram that any thread can write. Relaxed ordering is enough: no decision depends on it.
#[derive(Debug, Default)]
pub struct DurationHistogram {
    counts: [AtomicU64; DURATION_BOUNDS.len() + 1],
    microseconds: AtomicU64,
}

/// The counts of a [`DurationHistogram`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DurationCounts {
    /// One count for each of [`DURATION_BOUNDS`], and one for longer durations.
    pub counts: [u64; DURATION_BOUNDS.len() + 1],
    /// The sum of all durations.
    pub sum: Duration,
}

impl DurationHistogram {
    /// Counts a duration.
    pub fn add(&self, took: Duration) {
        let microseconds = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let place = DURATION_BOUNDS.partition_point(|bound| *bound < microseconds);
        if let Some(count) = self.counts.get(place) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        self.microseconds.fetch_add(microseconds, Ordering::Relaxed);
    }

    /// The current counts.
    #[must_use]
    pub fn read(&self) -> DurationCounts {
        DurationCounts {
            counts: self.counts.each_ref().map(|count| count.load(Ordering::Relaxed)),
            sum: Duration::from_micros(self.microseconds.load(Ordering::Relaxed)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_equal_to_a_bound_belongs_to_its_bucket() {
        let durations = DurationHistogram::default();
        for microseconds in [0, 100, 101, 10_000_000, 10_000_001] {
            durations.add(Duration::from_micros(microseconds));
        }
        let DurationCounts { counts, sum } = durations.read();
        assert_eq!((counts[0], counts[1], counts[15], counts[16]), (2, 1, 1, 1));
        assert_eq!(sum, Duration::from_micros(20_000_202));
    }
}
