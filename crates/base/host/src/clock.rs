//! The process's monotonic clock. Periodic checks are aligned on it, so that those due together wake their thread only once.
//!
//! An idle node spends most of its processor time on waking up, not on the checks.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

/// The zero of the clock: when it was first read.
#[must_use]
pub fn start() -> Instant {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    *START
}

/// Waits for the next multiple of `interval` on this clock: for `interval` at most.
pub fn tick(interval: Duration) -> Sleep {
    let ticks = start().elapsed().as_nanos() / interval.as_nanos() + 1;
    sleep_until(start() + Duration::from_nanos_u128(ticks * interval.as_nanos()))
}
