//! Rate-limits log lines about clients, both when many clients have the same problem and when one client repeats it.
//!
//! ```text
//!   the same event of one client within AGAIN     counted, and shown in its next line
//!   more than LINES clients within WHILE          counted, and summed up in one line at the end of WHILE; then a single line
//!                                                 for each WHILE, until a WHILE without further ones
//! ```

use std::collections::HashMap;
use std::hash::Hash;
use std::time::{Duration, Instant};

/// Maximum number of clients logged individually for one reason within [`WHILE`]. That is enough to see what they have in common.
const LINES: u32 = 10;

/// The rate-limiting period, after which one summary line reports the clients that were not logged individually.
pub(super) const WHILE: Duration = Duration::from_secs(60);

/// Minimum time between two log lines for the same client and reason.
const AGAIN: Duration = Duration::from_secs(600);

/// Maximum number of logged clients remembered to suppress their repeats. It is enough for ten reasons logging at the full rate.
const REMEMBERED: usize = 1000;

/// The rate limiter's state: the recently logged clients, and the remaining lines for each reason `K`.
#[derive(Debug)]
pub(super) struct LogGroups<K> {
    clients: HashMap<(K, u64), Told>,
    reasons: HashMap<K, Reason>,
}

#[derive(Clone, Copy, Debug)]
struct Told {
    at: Instant,
    again: u64,
}

#[derive(Clone, Copy, Debug)]
struct Reason {
    since: Instant,
    lines: u32,
    left_out: u64,
}

/// What to log for one event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogDecision {
    /// Log a line for this client. `again` is the number of repeats suppressed since its last line.
    TraceLine { again: u64 },
    /// Log nothing now, but schedule a summary: this is the first suppressed client, so call [`together`](LogGroups::together) after
    /// [`WHILE`].
    Later,
    /// Log nothing. The event was counted for a later line.
    Nothing,
}

impl<K: Copy + Eq + Hash> LogGroups<K> {
    pub(super) fn new() -> Self {
        Self { clients: HashMap::new(), reasons: HashMap::new() }
    }

    /// Records an event, and decides whether to log it. `client` is a hash that identifies the client.
    pub(super) fn meets(&mut self, now: Instant, reason: K, client: u64) -> LogDecision {
        let told = self.clients.get_mut(&(reason, client));
        if let Some(told) = told
            && now.saturating_duration_since(told.at) < AGAIN
        {
            told.again += 1;
            return LogDecision::Nothing;
        }
        let of_reason =
            self.reasons.entry(reason).or_insert(Reason { since: now, lines: LINES, left_out: 0 });
        if of_reason.left_out == 0 && now.saturating_duration_since(of_reason.since) >= WHILE {
            *of_reason = Reason { since: now, lines: LINES, left_out: 0 };
        }
        if of_reason.lines == 0 {
            of_reason.left_out += 1;
            return if of_reason.left_out == 1 { LogDecision::Later } else { LogDecision::Nothing };
        }
        of_reason.lines -= 1;
        if self.clients.len() >= REMEMBERED {
            self.clients.retain(|_, told| now.saturating_duration_since(told.at) < AGAIN);
        }
        let before = match self.clients.len() < REMEMBERED {
            true => self.clients.insert((reason, client), Told { at: now, again: 0 }),
            false => None,
        };
        LogDecision::TraceLine { again: before.map_or(0, |told| told.again) }
    }

    /// Returns the number of clients suppressed for `reason`, and starts a new period. Call it once, [`WHILE`] after `LogDecision::Later`.
    pub(super) fn together(&mut self, now: Instant, reason: K) -> u64 {
        let Some(of_reason) = self.reasons.get_mut(&reason) else { return 0 };
        std::mem::replace(of_reason, Reason { since: now, lines: 1, left_out: 0 }).left_out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_event_of_one_client_is_logged_every_ten_minutes_with_a_count() {
        let (mut groups, start) = (LogGroups::new(), Instant::now());
        let lines: Vec<_> = (0..1300)
            .filter_map(|second| match groups.meets(start + Duration::from_secs(second), 'a', 7) {
                LogDecision::TraceLine { again } => Some((second, again)),
                LogDecision::Later | LogDecision::Nothing => None,
            })
            .collect();
        assert_eq!(lines, [(0, 0), (600, 599), (1200, 599)]);
    }

    #[test]
    fn clients_beyond_the_first_ten_are_summarized_in_one_log_line() {
        let (mut groups, now) = (LogGroups::new(), Instant::now());
        let said: Vec<_> = (0..10_000).map(|client| groups.meets(now, 'a', client)).collect();
        assert_eq!(said.iter().filter(|say| matches!(say, LogDecision::TraceLine { .. })).count(), 10);
        assert_eq!(said.iter().filter(|say| **say == LogDecision::Later).count(), 1);
        assert_eq!(
            groups.meets(now, 'b', 1),
            LogDecision::TraceLine { again: 0 },
            "another reason is another matter"
        );
        let later = now + WHILE;
        assert_eq!(groups.together(later, 'a'), 9990);
        let more = (0..10_000).map(|client| groups.meets(later, 'a', 20_000 + client));
        assert_eq!(
            more.filter(|say| matches!(say, LogDecision::TraceLine { .. })).count(),
            1,
            "it goes on: one is enough"
        );
        assert_eq!(groups.together(later + WHILE, 'a'), 9999);
        let quiet = later + WHILE * 2;
        let again = (0..20).filter(|client| {
            groups.meets(quiet, 'a', 90_000 + client) == LogDecision::TraceLine { again: 0 }
        });
        assert_eq!(again.count(), 10, "after a while without more");
    }

    #[test]
    fn number_of_remembered_clients_is_bounded() {
        let (mut groups, now) = (LogGroups::new(), Instant::now());
        for reason in 0..1000 {
            for client in 0..10 {
                assert_eq!(groups.meets(now, reason, client), LogDecision::TraceLine { again: 0 });
            }
        }
        assert_eq!(groups.clients.len(), REMEMBERED);
        assert_eq!(groups.meets(now + AGAIN, 0, 0), LogDecision::TraceLine { again: 0 });
        assert_eq!(groups.clients.len(), 1);
    }
}
