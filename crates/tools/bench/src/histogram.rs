//! A latency histogram that is serializable, so that the benchmark's processes can send it to each other.

use serde::{Deserialize, Serialize};

/// The precision of the histogram. Two significant digits make percentiles accurate to 1 %.
const SIGNIFICANT_DIGITS: u8 = 2;

/// A histogram of nanoseconds.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "Buckets", into = "Buckets")]
pub(crate) struct Histogram(hdrhistogram::Histogram<u64>);

/// The serialized form of a histogram: the value in nanoseconds and the count of each non-empty bucket.
type Buckets = Vec<(u64, u64)>;

impl Default for Histogram {
    fn default() -> Self {
        Self(
            hdrhistogram::Histogram::new_with_max(u64::MAX, SIGNIFICANT_DIGITS)
                .expect("the bounds are valid"),
        )
    }
}

impl From<Histogram> for Buckets {
    fn from(histogram: Histogram) -> Self {
        histogram
            .0
            .iter_recorded()
            .map(|bucket| (bucket.value_iterated_to(), bucket.count_at_value()))
            .collect()
    }
}

impl From<Buckets> for Histogram {
    fn from(buckets: Buckets) -> Self {
        let mut histogram = Self::default();
        buckets
            .into_iter()
            .for_each(|(nanoseconds, count)| histogram.0.saturating_record_n(nanoseconds, count));
        histogram
    }
}

impl Histogram {
    /// Merges the samples of another histogram into this one.
    pub(crate) fn add(&mut self, other: &Self) {
        self.0 += &other.0;
    }

    /// Records one latency sample.
    pub(crate) fn record(&mut self, nanoseconds: u64) {
        self.0.saturating_record(nanoseconds);
    }

    /// The number of recorded samples.
    pub(crate) fn total(&self) -> u64 {
        self.0.len()
    }

    /// The percentile in milliseconds; `share` is between 0 and 1.
    pub(crate) fn percentile(&self, share: f64) -> f64 {
        self.0.value_at_quantile(share) as f64 / 1e6
    }

    /// The longest time in milliseconds.
    pub(crate) fn longest(&self) -> f64 {
        self.0.max() as f64 / 1e6
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_stay_within_one_percent_after_a_json_round_trip() {
        let (mut part, mut sum) = (Histogram::default(), Histogram::default());
        assert_eq!([sum.percentile(0.5), sum.longest()], [0.0; 2]);
        (1..=1000).for_each(|millisecond| part.record(millisecond * 1_000_000));
        sum.add(&serde_json::from_value(serde_json::json!(part)).expect("a histogram"));
        assert_eq!(sum.total(), 1000);
        for (found, exact) in
            [(sum.percentile(0.5), 500.0), (sum.percentile(0.99), 990.0), (sum.longest(), 1000.0)]
        {
            assert!((exact..exact * 1.01).contains(&found), "{found} for {exact}");
        }
    }
}
