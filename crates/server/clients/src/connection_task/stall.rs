//! Tells a slow client from a dead one, while its socket takes no more bytes.
//!
//! Progress is a write, an acknowledgement, or bytes that TCP has delivered. A client without any for `write_timeout` is closed.

use std::time::Duration;

use quartet_edge::limits::payloads::Charge;
use tokio::time::Instant;

/// How often within one time-out the system is asked for delivered bytes. So a dead client is closed at most a tenth late.
const LOOKS: u32 = 10;

/// The time during which a socket takes less than is due.
#[derive(Debug)]
pub(super) struct Stall {
    progress_at: Instant,
    /// The last look or progress.
    looked_at: Instant,
    /// The system's count at the last look.
    delivered: Option<u64>,
    /// What waits for the socket, without the large payloads, which count as loans.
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

    /// Notes the count of delivered bytes, and returns whether the client counts as dead. The first count is progress, since nothing is
    /// known of the time before it.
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

    /// The second at which a client counts as dead, whose TCP has delivered `delivered(second)` bytes.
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
    fn a_client_is_dead_one_time_out_after_its_last_progress() {
        assert_eq!(dead_at(0, |_| None), 30, "the system tells nothing");
        assert_eq!(dead_at(0, |_| Some(5)), 33, "nothing is delivered");
        assert_eq!(dead_at(0, |second| Some(second.min(300) / 25)), 330, "a few bytes every 25 s");
        assert_eq!(dead_at(200, |_| Some(5)), 230, "an acknowledgement every 20 s");
    }
}
