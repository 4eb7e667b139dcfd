//! [`TenantRate`]: how fast all clients of one tenant publish through one node.

use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicU32, AtomicU64};
use core::time::Duration;

use crate::MonotonicTime;
use crate::read_pause::RateMeter;

/// How long a publisher that could not book a turn waits before it asks again.
const RETRY: Duration = Duration::from_secs(1);

/// How far takeovers may put a tenant ahead of its rate. Its other publishers wait that long, which is less than a usual keep alive.
const MOST_DEBT: Duration = Duration::from_secs(20);

/// A publish rate limiter shared by a tenant's connections, which must all use the same monotonic clock. It allows bursts of up to one
/// second's quota.
#[derive(Debug, Default)]
pub struct TenantRate {
    /// The allowed messages per second; 0 means no limit.
    quota: AtomicU32,
    meter: AtomicU64,
    /// The meter of publishers that cannot wait. They get half of the quota while others wait for their turns.
    impatient: AtomicU64,
    /// Until when a connection waits for its turn, in monotonic milliseconds.
    contested_until: AtomicU64,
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
            self.impatient.store(0, Relaxed);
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
        self.meter.try_update(Relaxed, Relaxed, advance).ok()?;
        until.inspect(|until| {
            self.slowed.fetch_add(1, Relaxed);
            self.slowed_until.fetch_max(until.0, Relaxed);
        })
    }

    /// Returns whether `messages` may be published now, for a publisher that is rejected instead of paused. Rejected messages are not
    /// charged against the quota.
    pub fn admits(&self, messages: usize, now: MonotonicTime) -> bool {
        let is_ahead = self.add(0, now).is_some() && !self.gives_turn(messages, now);
        if !is_ahead {
            self.add(messages.try_into().unwrap_or(u32::MAX), now);
        }
        !is_ahead
    }

    /// Waiting connections book the whole quota in advance, so a publisher that cannot wait would never find it free.
    fn gives_turn(&self, messages: usize, now: MonotonicTime) -> bool {
        let quota = self.quota.load(Relaxed);
        let advance = |done_at| {
            let mut meter = RateMeter(done_at);
            let is_free = meter.more(0, quota, now).is_none();
            meter.more(messages.saturating_mul(2), quota, now);
            is_free.then_some(meter.0)
        };
        now.0 <= self.contested_until.load(Relaxed)
            && self.impatient.try_update(Relaxed, Relaxed, advance).is_ok()
    }

    /// Whether the next message would have to wait beyond this time.
    fn is_booked_until(&self, time: MonotonicTime) -> bool {
        RateMeter(self.meter.load(Relaxed)).more(0, self.quota.load(Relaxed), time).is_some()
    }

    fn contested(&self, until: MonotonicTime) -> MonotonicTime {
        self.contested_until.fetch_max(until.plus(RETRY).0, Relaxed);
        until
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
    /// The message is dropped and counted: its connection is about to end, and the tenant is too far ahead of its rate.
    Dropped,
}

impl Turn {
    /// Tries to reserve rate for the next PUBLISH. Returns the time until which it stays unread, or `None` to read it now. A client may
    /// reserve only as far ahead as it has waited, so short-lived clients cannot reserve hours, and no client starves.
    pub(crate) fn wait(&mut self, rate: &TenantRate, now: MonotonicTime) -> Option<MonotonicTime> {
        let tries = match *self {
            Self::Booked | Self::Dropped => return None,
            Self::Unasked => 1,
            Self::Waiting(tries) => tries.saturating_add(1),
        };
        if rate.is_booked_until(now.plus(RETRY.saturating_mul(tries))) {
            *self = Self::Waiting(tries);
            return Some(rate.contested(now.plus(RETRY)));
        }
        *self = Self::Booked;
        rate.add(1, now).map(|until| rate.contested(until))
    }

    /// Settles the next PUBLISH of a connection that is being taken over, or whose node stops. The tenant pays for it afterwards.
    /// Beyond `MOST_DEBT`, a message at QoS 1 or 2 stays unread, since its client sends it again.
    pub(crate) fn hurry(&mut self, rate: &TenantRate, is_qos0: bool, now: MonotonicTime) {
        match *self {
            Self::Booked | Self::Dropped => {}
            Self::Unasked | Self::Waiting(_) if !rate.is_booked_until(now.plus(MOST_DEBT)) => {
                rate.add(1, now).map(|until| rate.contested(until));
                *self = Self::Booked;
            }
            Self::Unasked | Self::Waiting(_) if is_qos0 => *self = Self::Dropped,
            Self::Unasked | Self::Waiting(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn takeover_is_paid_for_later_and_its_debt_is_bounded() {
        let (rate, now) = (TenantRate::default(), MonotonicTime(5000));
        rate.set_quota(Some(10));
        let hurried = |is_qos0| {
            let mut turn = Turn::Unasked;
            turn.hurry(&rate, is_qos0, now);
            turn
        };
        assert_eq!((0..1000).filter(|_| matches!(hurried(true), Turn::Booked)).count(), 211);
        assert!(matches!([true, false].map(hurried), [Turn::Dropped, Turn::Unasked]));
    }

    #[test]
    fn http_and_a_flooding_connection_share_the_quota() {
        let (rate, mut turn, mut due, mut passed) = (TenantRate::default(), Turn::Unasked, 0, [0, 0]);
        rate.set_quota(Some(10));
        for now in 0..100_000 {
            while due <= now {
                match turn.wait(&rate, MonotonicTime(now)) {
                    Some(until) => due = until.0,
                    None => (turn, passed[0]) = (Turn::Unasked, passed[0] + 1),
                }
            }
            passed[1] += u32::from(rate.admits(1, MonotonicTime(now)));
        }
        assert!(passed.iter().all(|count| (480..520).contains(count)), "{passed:?}");
    }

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
