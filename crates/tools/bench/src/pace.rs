//! The schedule of an open-loop benchmark (`--rate`), which says when each message is due.
//!
//! Messages are due at equal intervals, for one publisher after the other. A publisher that is late sends all due messages at
//! once, each with the time at which it was due. So latency includes the whole delay (no coordinated omission). Tokio's timers
//! have a resolution of a millisecond; the ticks come from a thread with a finer one.

use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};

use tokio::sync::Notify;

/// Shortest time between two ticks. At high rates several messages leave on one tick, each at most this late.
const SHORTEST: Duration = Duration::from_micros(200);

/// Longest time between two ticks.
const LONGEST: Duration = Duration::from_millis(50);

/// The times at which messages are due.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace {
    /// When the first message is due, in nanoseconds since the run began.
    pub(crate) start: u64,
    /// Nanoseconds between two messages of all publishers together.
    interval: f64,
}

impl Pace {
    /// Creates a schedule of `rate` messages per second. `start` is in nanoseconds since the run began.
    pub(crate) fn new(start: u64, rate: f64) -> Self {
        Self { start, interval: 1e9 / rate }
    }

    /// When message `number` is due, in nanoseconds since the run began. The messages of all publishers together are numbered from 0.
    pub(crate) fn due(self, number: u64) -> u64 {
        self.start + (number as f64 * self.interval) as u64
    }

    /// Number of messages that are due by now.
    pub(crate) fn due_by(self, now: u64) -> u64 {
        match now.checked_sub(self.start) {
            Some(passed) => (passed as f64 / self.interval) as u64 + 1,
            None => 0,
        }
    }

    /// Starts a timer that ticks once for each message, with a period between `SHORTEST` and `LONGEST`.
    pub(crate) fn ticks(self) -> io::Result<FineTimer> {
        FineTimer::new(Duration::from_nanos(self.interval as u64).clamp(SHORTEST, LONGEST))
    }
}

/// A periodic timer that is finer than tokio's. It runs on its own thread, which ends when the timer is dropped.
pub(crate) struct FineTimer(Arc<Notify>);

impl FineTimer {
    fn new(period: Duration) -> io::Result<Self> {
        let notify = Arc::new(Notify::new());
        let held = Arc::downgrade(&notify);
        thread::Builder::new().name("bench-ticks".to_owned()).spawn(move || {
            let mut next = Instant::now();
            while let Some(notify) = held.upgrade() {
                notify.notify_one();
                drop(notify);
                // The next tick follows from the planned time, so that a late tick does not delay it.
                next += period;
                thread::sleep(next.saturating_duration_since(Instant::now()));
            }
        })?;
        Ok(Self(notify))
    }

    /// Waits for the next tick. Several missed ticks count as one.
    pub(crate) async fn tick(&self) {
        self.0.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_due_at_equal_intervals_from_the_start() {
        let pace = Pace::new(500, 1000.0);
        assert_eq!([pace.due(0), pace.due(1), pace.due(10)], [500, 1_000_500, 10_000_500]);
        assert_eq!([pace.due_by(499), pace.due_by(500), pace.due_by(1_000_499)], [0, 1, 1]);
        assert_eq!(pace.due_by(10_000_500), 11);
    }

    #[test]
    fn fine_timer_ticks_repeatedly_and_waits_between_ticks() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let began = Instant::now();
            let ticks = Pace::new(0, 1000.0).ticks().expect("a timer");
            for _ in 0..5 {
                ticks.tick().await;
            }
            assert!(began.elapsed() >= Duration::from_millis(1));
        });
    }
}
