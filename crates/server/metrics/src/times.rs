//! Durations as a Prometheus histogram in seconds.

use std::fmt;
use std::time::Duration;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use quartet_host::durations::{DURATION_BOUNDS, DurationCounts};

/// A snapshot of a histogram.
#[derive(Debug)]
pub struct Histogram(pub DurationCounts);

impl EncodeMetric for Histogram {
    fn encode(&self, encoder: MetricEncoder<'_>) -> fmt::Result {
        encode(&self.0, encoder)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

pub(super) fn encode(times: &DurationCounts, mut encoder: MetricEncoder<'_>) -> fmt::Result {
    let bounds = DURATION_BOUNDS.map(|microseconds| Duration::from_micros(microseconds).as_secs_f64());
    let bounds = bounds.into_iter().chain([f64::INFINITY]);
    let buckets: Vec<(f64, u64)> = bounds.zip(times.counts).collect();
    let count = times.counts.iter().sum();
    encoder.encode_histogram::<NoLabelSet>(times.sum.as_secs_f64(), count, &buckets, None)
}
