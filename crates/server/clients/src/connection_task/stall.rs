//! Distinguishes a slow client from a dead one while its socket's send buffer is full.
//!
//! A successful write, an MQTT acknowledgement, and bytes delivered by TCP all count as progress. A client without progress for
//! `write_timeout` is disconnected.

use std::time::Duration;

use quartet_edge::limits::payloads::Charge;
use tokio::time::Instant;

/// Number of times per write timeout that the kernel's count of delivered bytes is polled. A dead client is thus closed at most a tenth of
/// the timeout late.
const LOOKS: u32 = 10;

/// Tracks a client's progress while its socket cannot accept all pending output.
#[derive(Debug)]
pub(super) struct Stall {
    progress_at: Instant,
    /// The time of the last progress or the last poll of delivered bytes, whichever is later.
    looked_at: Instant,
    /// The kernel's count of bytes delivered to the client, as of the last poll.
    delivered: Option<u64>,
    /// The memory reservation for the pending output. It excludes large payloads, which are shared and counted separately (`loans.rs`).
    pub(super) charge: Option<Charge>,
}

impl Stall {
    pub(super) fn new(now: Instant) -> Self {
        Self { progress_at: now, looked_at: now, delivered: None, charge: None }
    }

    pub(super) fn progress(&mut self, now: Instant) {
        (self.progress_at, self.looked_at) = (now, now);
    }

    pub(super) fn next_look(&self, timeout: Duration) -> Instant {
        self.looked_at + timeout / LOOKS
    }

    /// Records the kernel's count of delivered bytes, and returns whether the client has made no progress for `timeout`. The first count is
    /// treated as progress, because there is no earlier one to compare with.
    pub(super) fn look(&mut self, now: Instant, delivered: Option<u64>, timeout: Duration) -> bool {
        if std::mem::replace(&mut self.delivered, delivered) != delivered {
            self.progress_at = now;
        }
        self.looked_at = now;
        now >= self.progress_at + timeout
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    /// Simulates a stalled client, and returns the second at which it is declared dead. `delivered` gives TCP's count of delivered bytes
    /// for each second.
    fn dead_at(acknowledges_until: u64, delivered: impl Fn(u64) -> Option<u64>) -> u64 {
        let start = Instant::now();
        let mut stall = Stall::new(start);
        let is_dead = |second: &u64| {
            let now = start + Duration::from_secs(*second);
            if second.is_multiple_of(20) && *second <= acknowledges_until {
                stall.progress(now);
            }
            now >= stall.next_look(TIMEOUT) && stall.look(now, delivered(*second), TIMEOUT)
        };
        (0..1000).find(is_dead).expect("it ends")
    }

    #[test]
    fn client_is_dead_one_timeout_after_its_last_progress() {
        assert_eq!(dead_at(0, |_| None), 30, "the system tells nothing");
        assert_eq!(dead_at(0, |_| Some(5)), 33, "nothing is delivered");
        assert_eq!(dead_at(0, |second| Some(second.min(300) / 25)), 330, "a few bytes every 25 s");
        assert_eq!(dead_at(200, |_| Some(5)), 230, "an acknowledgement every 20 s");
    }
}
