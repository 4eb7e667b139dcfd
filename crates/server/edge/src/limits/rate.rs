//! Limits how often something may happen for each of many keys, with one token bucket for each key.

use std::hash::Hash;
use std::time::Instant;

use crate::limits::keyed_table::KeyedTable;

/// A rate limit. Full buckets are forgotten. When the table is full, new keys pass without a limit, since the limit is for each key and not
/// for all together.
#[derive(Debug)]
pub(crate) struct RateLimit {
    per_second: f64,
    burst: f64,
    buckets: KeyedTable<Bucket>,
}

#[derive(Clone, Copy, Debug)]
struct Bucket {
    tokens: f64,
    at: Instant,
}

impl Bucket {
    fn refilled(self, now: Instant, per_second: f64, burst: f64) -> f64 {
        let gained = now.saturating_duration_since(self.at).as_secs_f64() * per_second;
        (self.tokens + gained).min(burst)
    }
}

impl RateLimit {
    /// Allows `per_second` events in the long run and `burst` at once; 0 a second is no limit.
    pub(crate) fn new(per_second: u32, burst: u32) -> Self {
        Self {
            per_second: f64::from(per_second),
            burst: f64::from(burst.max(1)),
            buckets: KeyedTable::default(),
        }
    }

    /// Returns whether an event is allowed for `key`, and consumes a token if it is.
    pub(crate) fn admit(&self, key: impl Hash, now: Instant) -> bool {
        if self.per_second == 0.0 {
            return true;
        }
        let key = self.buckets.key(key);
        let mut buckets = self.buckets.lock();
        let full = Bucket { tokens: self.burst, at: now };
        let matters = |bucket: &Bucket| bucket.refilled(now, self.per_second, self.burst) < self.burst;
        let Some(bucket) = buckets.remember(key, full, now, matters) else { return true };
        let tokens = bucket.refilled(now, self.per_second, self.burst);
        let admitted = tokens >= 1.0;
        *bucket = Bucket { tokens: if admitted { tokens - 1.0 } else { tokens }, at: now };
        admitted
    }

    /// Gives back the token of an event that turns out not to count.
    pub(crate) fn refund(&self, key: impl Hash, now: Instant) {
        let key = self.buckets.key(key);
        let mut buckets = self.buckets.lock();
        if let Some(before) = buckets.get(key).copied()
            && let Some(bucket) = buckets.remember(key, before, now, |_| true)
        {
            bucket.tokens += 1.0;
        }
    }

    /// Returns whether an event would be allowed for `key`, without consuming a token.
    pub(crate) fn would_admit(&self, key: impl Hash, now: Instant) -> bool {
        let key = self.buckets.key(key);
        let bucket = self.buckets.lock().get(key).copied();
        bucket.is_none_or(|bucket| bucket.refilled(now, self.per_second, self.burst) >= 1.0)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::limits::keyed_table::MOST;

    #[test]
    fn each_key_gets_a_burst_and_is_then_limited_to_the_rate() {
        let rate = RateLimit::new(2, 3);
        let start = Instant::now();
        let at = |milliseconds| start + Duration::from_millis(milliseconds);
        let first: Vec<_> = (0..4).map(|_| rate.admit("a", at(0))).collect();
        assert_eq!(first, [true, true, true, false]);
        assert!(rate.admit("b", at(0)), "another key has its own bucket");
        assert!(!rate.admit("a", at(499)) && !rate.would_admit("a", at(499)));
        assert!(rate.would_admit("a", at(501)) && rate.admit("a", at(501)));
        assert!(!rate.admit("a", at(502)));
        let later: Vec<_> = (0..4).map(|_| rate.admit("a", at(60_000))).collect();
        assert_eq!(later, [true, true, true, false], "never more than the burst");
    }

    #[test]
    fn rate_of_zero_means_no_limit() {
        let rate = RateLimit::new(0, 1);
        let now = Instant::now();
        assert!((0..10).all(|_| rate.admit("a", now) && rate.would_admit("a", now)));
    }

    #[test]
    fn refilled_buckets_are_removed_from_a_full_table_to_track_new_keys() {
        let rate = RateLimit::new(1, 1);
        let now = Instant::now();
        assert!((0..MOST).all(|id| rate.admit(id, now)));
        assert!(rate.admit("new", now) && rate.admit("new", now), "there is no place to watch it");
        let later = now + Duration::from_secs(5);
        assert!(rate.admit("new", later) && !rate.admit("new", later), "full buckets are forgotten");
    }
}
