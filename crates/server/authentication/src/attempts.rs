//! Throttles password guessing: after repeated wrong credentials, a client must wait before its next attempt.
//!
//! ```text
//!   wrong credentials in the record: one more with each, one less after each `forgotten`
//!       up to `free`   no wait
//!       above          `first`, then twice as long each time, up to `longest`
//! ```
//! Failures are counted in three records: per client (user name, client id and address), per user, and per address. Only the per-client
//! record causes long waits, because strangers can trigger a user's waits, and one address may be a whole site or a load balancer.
//! Repeating the same wrong password does not count again (`wrong_passwords.rs`). An attempt during a wait is told to try later; it costs
//! no hash and does not extend the wait.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use quartet_edge::limits::half_open::client_network;
use quartet_edge::limits::keyed_table::KeyedTable;

/// Back-off parameters: `free` failures cause no wait, then the wait doubles from `first` up to `longest`. One failure is forgiven per
/// `forgotten` interval.
#[derive(Debug)]
struct FailurePace {
    free: f64,
    forgotten: Duration,
    first: Duration,
    longest: Duration,
}

/// Back-off for a single client. The free attempts allow for a few typing errors.
const OF_CLIENT: FailurePace = FailurePace {
    free: 5.0,
    forgotten: Duration::from_secs(120),
    first: Duration::from_secs(1),
    longest: Duration::from_secs(60),
};

/// Back-off per user, against guessing with many client ids or from many addresses. Waits are short because they also delay the real user.
const OF_USER: FailurePace = FailurePace {
    free: 50.0,
    forgotten: Duration::from_secs(5),
    first: Duration::from_millis(100),
    longest: Duration::from_secs(2),
};

/// Back-off per IP address. Waits are short, because many clients may share an address and hundreds may still use an old password after a
/// change. The number of free failures comes from the configuration.
const OF_ADDRESS: FailurePace = FailurePace {
    free: 0.0,
    forgotten: Duration::from_secs(1),
    first: Duration::from_millis(100),
    longest: Duration::from_secs(2),
};

#[derive(Clone, Copy, Debug)]
pub(super) struct AttemptKey<'a> {
    pub(super) address: IpAddr,
    pub(super) user: &'a str,
    /// The MQTT client id, or empty if it is not known.
    pub(super) client_id: &'a str,
}

/// The records of failed logins. When the table is full, new offenders are slowed only by the limit on concurrent password hashes.
#[derive(Debug, Default)]
pub(super) struct FailedAttempts {
    records: KeyedTable<Record>,
    /// Number of wrong passwords from one address before waits begin. 0 disables the per-address limit.
    free_of_address: AtomicU32,
}

#[derive(Clone, Copy, Debug)]
struct Record {
    wrong: f64,
    at: Instant,
    until: Instant,
    pace: &'static FailurePace,
}

impl Record {
    /// Returns the failure count at `now`, after subtracting the failures forgiven over time.
    fn left(&self, now: Instant) -> f64 {
        let forgotten =
            now.saturating_duration_since(self.at).as_secs_f64() / self.pace.forgotten.as_secs_f64();
        (self.wrong - forgotten).max(0.0)
    }

    fn one_more(&mut self, now: Instant, free: f64) {
        self.wrong = self.left(now) + 1.0;
        self.at = now;
        let above = self.wrong - free;
        if above > 0.0 {
            // Cap the exponent at 30: the result is then already far above the longest wait.
            let times = (above - 1.0).min(30.0).exp2();
            let wait = (self.pace.first.as_secs_f64() * times).min(self.pace.longest.as_secs_f64());
            self.until = now + Duration::from_secs_f64(wait);
        }
    }
}

impl FailedAttempts {
    /// Sets the number of wrong passwords from one address before waits begin. 0 disables the per-address limit.
    pub(super) fn limit_addresses(&self, free: u32) {
        self.free_of_address.store(free, Ordering::Relaxed);
    }

    /// Whether the client may attempt a login now, because no wait is running for it, its user or its address.
    pub(super) fn admits(&self, who: AttemptKey<'_>, now: Instant) -> bool {
        let records = self.records.lock();
        self.keys(who).all(|(key, _, _)| records.get(key).is_none_or(|record| record.until <= now))
    }

    pub(super) fn note_failure(&self, who: AttemptKey<'_>, now: Instant) {
        let mut records = self.records.lock();
        let matters = |record: &Record| record.until > now || record.left(now) > 0.0;
        for (key, pace, free) in self.keys(who) {
            let fresh = Record { wrong: 0.0, at: now, until: now, pace };
            if let Some(record) = records.remember(key, fresh, now, matters) {
                record.one_more(now, free);
            }
        }
    }

    /// Clears the record of this client after correct credentials. The records of the user and the address stay.
    pub(super) fn note_success(&self, who: AttemptKey<'_>) {
        if let Some((own, _, _)) = self.keys(who).next() {
            self.records.lock().forget(own);
        }
    }

    /// Returns the records that apply to an attempt, the per-client record first, each as (table key, back-off parameters, free failures).
    fn keys(&self, who: AttemptKey<'_>) -> impl Iterator<Item = (u64, &'static FailurePace, f64)> {
        let AttemptKey { address, user, client_id } = who;
        let address = client_network(address);
        let of_address = match self.free_of_address.load(Ordering::Relaxed) {
            0 => None,
            free => Some((self.records.key((1_u8, address)), &OF_ADDRESS, f64::from(free))),
        };
        let own = (self.records.key((0_u8, address, user, client_id)), &OF_CLIENT, OF_CLIENT.free);
        let of_user = (self.records.key((2_u8, user)), &OF_USER, OF_USER.free);
        [own, of_user].into_iter().chain(of_address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quartet_edge::limits::keyed_table::MOST;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
    const THERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2));

    fn who(address: IpAddr, user: &'static str, client_id: &'static str) -> AttemptKey<'static> {
        AttemptKey { address, user, client_id }
    }

    #[test]
    fn wait_grows_with_failed_logins_and_resets_after_a_success() {
        let attempts = FailedAttempts::default();
        let ann = who(HERE, "ann", "desk");
        let mut now = Instant::now();
        let mut waits = Vec::new();
        for _ in 0..14 {
            attempts.note_failure(ann, now);
            let before = now;
            while !attempts.admits(ann, now) {
                now += Duration::from_millis(500);
            }
            waits.push((now - before).as_secs());
        }
        assert!(waits[..5].iter().all(|wait| *wait == 0) && waits[5] == 1, "{waits:?}");
        assert!(waits.is_sorted() && waits.last() == Some(&60), "{waits:?}");
        attempts.note_failure(ann, now);
        assert!(!attempts.admits(ann, now));
        for other in [who(THERE, "ann", "desk"), who(HERE, "bob", "desk"), who(HERE, "ann", "phone")] {
            assert!(attempts.admits(other, now), "{other:?} is free");
        }
        attempts.note_success(ann);
        assert!(attempts.admits(ann, now), "it remembered");
        attempts.note_failure(ann, now);
        assert!(attempts.admits(ann, now), "and begins anew");
    }

    #[test]
    fn address_is_throttled_only_if_a_limit_is_configured() {
        let attempts = FailedAttempts::default();
        let now = Instant::now();
        let many = |attempts: &FailedAttempts| {
            for guess in 0..60_u32 {
                let user = guess.to_string();
                attempts.note_failure(AttemptKey { address: HERE, user: &user, client_id: "" }, now);
            }
        };
        many(&attempts);
        assert!(attempts.admits(who(HERE, "ann", "desk"), now), "neighbours are free");
        attempts.limit_addresses(20);
        many(&attempts);
        assert!(!attempts.admits(who(HERE, "ann", "desk"), now));
        assert!(attempts.admits(who(THERE, "ann", "desk"), now));
        assert!(attempts.admits(who(HERE, "ann", "desk"), now + Duration::from_secs(2)), "never for long");
    }

    #[test]
    fn guessing_from_many_addresses_briefly_throttles_the_user() {
        let attempts = FailedAttempts::default();
        let now = Instant::now();
        for address in 0..100 {
            attempts.note_failure(who(IpAddr::from([10, 1, 0, address]), "ann", "guess"), now);
        }
        assert!(!attempts.admits(who(THERE, "ann", "desk"), now));
        assert!(attempts.admits(who(THERE, "ann", "desk"), now + Duration::from_secs(2)), "never for long");
    }

    #[test]
    fn expired_records_are_removed_when_the_table_is_full() {
        let attempts = FailedAttempts::default();
        let now = Instant::now();
        for user in 0..MOST {
            attempts.note_failure(AttemptKey { address: HERE, user: &user.to_string(), client_id: "" }, now);
        }
        let is_kept = |now| {
            (0..6).for_each(|_| attempts.note_failure(who(THERE, "new", ""), now));
            !attempts.admits(who(THERE, "new", ""), now)
        };
        assert!(!is_kept(now), "there is no place");
        assert!(is_kept(now + Duration::from_secs(100_000)));
    }
}
