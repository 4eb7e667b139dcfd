//! [`TenantRate`]: how fast all clients of one tenant publish through one node.

use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicU32, AtomicU64};

use crate::MonotonicTime;
use crate::read_pause::{RETRY, RateMeter};

/// A publish rate limiter shared by a tenant's connections, which must all use the same monotonic clock. It allows bursts of up to one
/// second's quota.
#[derive(Debug, Default)]
pub struct TenantRate {
    /// The allowed messages per second; 0 means no limit.
    quota: AtomicU32,
    meter: AtomicU64,
    published: AtomicU64,
    slowed: AtomicU64,
    /// The end of the latest pause imposed on a publisher, in monotonic milliseconds. 0 if there was none since the quota was set.
    slowed_until: AtomicU64,
}

impl TenantRate {
    /// Sets the quota in messages per second (`None` for no limit). Changing it resets the limiter, so earlier excess causes no more
    /// waiting.
    pub fn set_quota(&self, per_second: Option<u64>) {
        let quota = per_second.map_or(0, |most| u32::try_from(most).unwrap_or(u32::MAX).max(1));
        if self.quota.swap(quota, Relaxed) != quota {
            self.meter.store(0, Relaxed);
            self.slowed_until.store(0, Relaxed);
        }
    }

    /// Returns the quota if a batch of `messages` exceeds one second's worth. Such a batch would block the tenant's other clients for too
    /// long.
    #[must_use]
    pub fn exceeded_by(&self, messages: usize) -> Option<u32> {
        Some(self.quota.load(Relaxed))
            .filter(|quota| (1..messages.try_into().unwrap_or(u32::MAX)).contains(quota))
    }

    /// Charges `messages` against the quota. If that exceeds the burst allowance, returns the time until which the publisher must wait.
    fn add(&self, messages: u32, now: MonotonicTime) -> Option<MonotonicTime> {
        self.published.fetch_add(messages.into(), Relaxed);
        let (quota, mut until) = (self.quota.load(Relaxed), None);
        let advance = |done_at| {
            let mut meter = RateMeter(done_at);
            until = meter.more(usize::try_from(messages).ok()?, quota, now);
            (quota > 0).then_some(meter.0)
        };
        self.meter.fetch_update(Relaxed, Relaxed, advance).ok()?;
        until.inspect(|until| {
            self.slowed.fetch_add(1, Relaxed);
            self.slowed_until.fetch_max(until.0, Relaxed);
        })
    }

    /// Returns whether `messages` may be published now, for a publisher that is rejected instead of paused. Rejected messages are not
    /// charged against the quota.
    pub fn admits(&self, messages: usize, now: MonotonicTime) -> bool {
        let is_ahead = self.add(0, now).is_some();
        if !is_ahead {
            self.add(messages.try_into().unwrap_or(u32::MAX), now);
        }
        !is_ahead
    }

    /// Whether the next message would have to wait beyond this time.
    fn is_booked_until(&self, time: MonotonicTime) -> bool {
        RateMeter(self.meter.load(Relaxed)).more(0, self.quota.load(Relaxed), time).is_some()
    }

    /// Milliseconds since a publisher last had to wait for the present quota; 0 while one waits.
    #[must_use]
    pub fn slowed_ago(&self, now: MonotonicTime) -> Option<u64> {
        let until = self.slowed_until.load(Relaxed);
        (until > 0).then(|| now.0.saturating_sub(until))
    }

    /// Returns the total number of messages published, and the number of times that a publisher had to wait.
    #[must_use]
    pub fn counts(&self) -> (u64, u64) {
        (self.published.load(Relaxed), self.slowed.load(Relaxed))
    }
}

/// Whether a connection's next PUBLISH has reserved its share of the tenant's publish rate.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Turn {
    #[default]
    Unasked,
    /// The reservation has failed this many times, because the tenant's rate was already reserved too far into the future.
    Waiting(u32),
    /// The message is already charged against the tenant's rate.
    Booked,
}

impl Turn {
    /// Tries to reserve rate for the next PUBLISH. Returns the time until which it stays unread, or `None` to read it now. A client may
    /// reserve only as far ahead as it has waited, so short-lived clients cannot reserve hours, and no client starves.
    pub(crate) fn wait(&mut self, rate: &TenantRate, now: MonotonicTime) -> Option<MonotonicTime> {
        let tries = match *self {
            Self::Booked => return None,
            Self::Unasked => 1,
            Self::Waiting(tries) => tries.saturating_add(1),
        };
        if rate.is_booked_until(now.plus(RETRY.saturating_mul(tries))) {
            *self = Self::Waiting(tries);
            return Some(now.plus(RETRY));
        }
        *self = Self::Booked;
        rate.add(1, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_of_short_lived_clients_does_not_starve_a_waiting_publisher() {
        let (rate, mut patient) = (TenantRate::default(), Turn::Unasked);
        rate.set_quota(Some(10));
        let flood =
            |now| (0..1000).filter(|_| Turn::default().wait(&rate, MonotonicTime(now)).is_none()).count();
        assert_eq!((flood(5000), patient.wait(&rate, MonotonicTime(5000))), (10, Some(MonotonicTime(6000))));
        assert_eq!((flood(6000), patient.wait(&rate, MonotonicTime(6000))), (0, Some(MonotonicTime(7200))));
        assert_eq!(patient.wait(&rate, MonotonicTime(7200)), None);
    }

    #[test]
    fn tenant_rate_allows_a_one_second_burst_and_resets_when_the_quota_changes() {
        let (rate, now) = (TenantRate::default(), MonotonicTime(5000));
        assert_eq!(rate.add(1000, now), None);
        rate.set_quota(Some(10));
        assert_eq!(
            [10, 1, 9].map(|messages| rate.add(messages, now).map(|until| until.0)),
            [None, Some(5100), Some(6000)]
        );
        assert_eq!([10, 11].map(|messages| rate.exceeded_by(messages)), [None, Some(10)]);
        rate.set_quota(Some(20));
        assert_eq!((rate.add(20, now), rate.counts()), (None, (1040, 2)));
    }
}
