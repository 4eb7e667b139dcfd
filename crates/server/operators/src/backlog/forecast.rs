//! Estimates how fast a sampled value grows, and when it will reach a limit. The caller supplies the sample times.
//!
//! The rate is the median of the rates in three consecutive intervals. So a single burst, or a jump when disk usage is measured again, is
//! ignored, while the growth during a receiver's outage shows after two intervals.

use std::collections::VecDeque;
use std::time::Duration;

/// The window over which the current growth rate is measured. It is split into three intervals.
const SHORT: Duration = Duration::from_secs(30);

/// The longer window that measures growth which comes in bursts, up to two minutes apart. Older samples are discarded.
const LONG: Duration = Duration::from_secs(360);

/// The minimum history needed to estimate a rate. With less, the rate is 0.
const SHORTEST: Duration = Duration::from_secs(3);

/// The minimum time between two stored samples.
const CLOSEST: Duration = Duration::from_millis(500);

/// No forecast is given beyond this time. It would be meaningless, and might not fit a JavaScript number.
const HORIZON: Duration = Duration::from_secs(10 * 365 * 86_400);

/// The recent samples of a value, each with its time on a monotonic clock.
#[derive(Debug, Default)]
pub(super) struct Trend(VecDeque<(Duration, u64)>);

impl Trend {
    pub(super) fn add(&mut self, at: Duration, value: u64) {
        if self.0.back().is_none_or(|(last, _)| at >= *last + CLOSEST) {
            self.0.push_back((at, value));
        }
        while self.0.get(1).is_some_and(|(second, _)| *second + LONG <= at) {
            self.0.pop_front();
        }
    }

    /// The value's growth per second. Negative while it shrinks.
    pub(super) fn rate(&self) -> f64 {
        let Some(((first, _), (last, _))) = self.0.front().zip(self.0.back()) else { return 0.0 };
        let known = last.saturating_sub(*first);
        let present = if known < SHORTEST { 0.0 } else { self.median(*last, known.min(SHORT)) };
        // A rate of zero may be a pause between bursts. Use the long window then, unless the value did not grow in its last third either.
        let pauses =
            present == 0.0 && known >= LONG && self.between(last.saturating_sub(LONG / 3), *last) > 0.0;
        if pauses { self.median(*last, LONG) } else { present }
    }

    fn median(&self, end: Duration, whole: Duration) -> f64 {
        let back = |spans: u32| end.saturating_sub(whole * spans / 3);
        let mut rates = [0, 1, 2].map(|span| self.between(back(span + 1), back(span)));
        rates.sort_by(f64::total_cmp);
        rates[1]
    }

    /// The growth per second between `from` and `to`, using the latest sample at or before each time.
    fn between(&self, from: Duration, to: Duration) -> f64 {
        let sample = |at| self.0[self.0.partition_point(|(time, _)| *time <= at).saturating_sub(1)];
        let ((begin, before), (end, after)) = (sample(from), sample(to));
        if end > begin {
            (after as f64 - before as f64) / end.saturating_sub(begin).as_secs_f64()
        } else {
            0.0
        }
    }
}

/// How long the free capacity `room` lasts if it shrinks by `rate` per second. Zero only if `room` is 0, and `None` if it does not run out
/// within `HORIZON`.
pub(super) fn lasts(room: u64, rate: f64) -> Option<Duration> {
    if room == 0 {
        return Some(Duration::ZERO);
    }
    let left = Duration::try_from_secs_f64(room as f64 / rate).ok()?;
    (left < HORIZON).then(|| Duration::from_secs(left.as_secs().max(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Samples `value` once a second up to second `until`, and returns the estimated rate.
    fn rate(until: u64, value: impl Fn(u64) -> u64) -> i64 {
        let mut trend = Trend::default();
        (0..=until).for_each(|second| trend.add(Duration::from_secs(second), value(second)));
        assert!(trend.0.len() <= 361);
        trend.rate().round() as i64
    }

    #[test]
    fn rate_follows_the_start_and_the_end_of_steady_growth() {
        let outage = |second: u64| (second.clamp(1000, 2000) - 1000) * 500;
        assert_eq!([1000, 1020, 1999].map(|until| rate(until, outage)), [0, 500, 500]);
        assert_eq!(rate(2121, outage), 0);
        assert_eq!([2, 3].map(|until| rate(until, |second| second * 7)), [0, 7], "after a start");
        assert_eq!(rate(100, |second| 10_000 - second * 9), -9);
    }

    #[test]
    fn single_jump_in_the_value_does_not_affect_the_rate() {
        for until in 500..900 {
            assert_eq!(rate(until, |second| if second < 500 { 0 } else { 1 << 30 }), 0);
            assert_eq!(rate(until, |second| 9000 + second * 10 - if second < 500 { 0 } else { 9000 }), 10);
        }
    }

    #[test]
    fn regular_bursts_give_their_average_rate() {
        for until in 400..520 {
            assert_eq!(rate(until, |second| second / 60 * 6000), 100);
        }
    }

    #[test]
    fn time_left_is_free_space_divided_by_rate_and_none_without_growth() {
        let seconds = |room, rate| lasts(room, rate).map(|left| left.as_secs());
        assert_eq!([seconds(1000, 10.0), seconds(1, 10.0), seconds(0, 0.0)], [Some(100), Some(1), Some(0)]);
        assert_eq!([seconds(1000, 0.0), seconds(1000, -1.0), seconds(u64::MAX, 1.0)], [None; 3]);
    }
}
