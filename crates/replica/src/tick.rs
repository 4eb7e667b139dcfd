//! One clock for the regular checks of a process. Checks that are due together wake their thread once.
//!
//! An idle node spends most of its processor time on waking up, not on the checks.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

/// The interval of checks that have found nothing to do. Other intervals divide it, or are multiples of it.
pub const IDLE_TICK: Duration = Duration::from_millis(500);

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Waits for the next multiple of `interval` on this clock: for `interval` at most.
pub fn tick(interval: Duration) -> Sleep {
    let ticks = START.elapsed().as_nanos() / interval.as_nanos() + 1;
    sleep_until(*START + Duration::from_nanos_u128(ticks * interval.as_nanos()))
}
