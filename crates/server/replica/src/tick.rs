//! The process's monotonic clock and wall clock. Periodic checks are aligned on the monotonic clock, so that those due together wake their
//! thread only once.
//!
//! An idle node spends most of its processor time on waking up, not on the checks.

use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quartet_broker::Timestamp;
use quartet_raft_log::TestSwitch;
use quartet_replica_core::Moment;
use tokio::time::{Instant, Sleep, sleep_until};

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Waits for the next multiple of `interval` on this clock: for `interval` at most.
pub fn tick(interval: Duration) -> Sleep {
    sleep_until(instant(now().next_tick(interval)))
}

pub(crate) fn now() -> Moment {
    Moment(START.elapsed())
}

pub(crate) fn instant(moment: Moment) -> Instant {
    *START + moment.0
}

/// The wall clock; 0 if it is set before 1970.
#[must_use]
pub fn wall_clock() -> Timestamp {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .saturating_add(Duration::from_secs(TestSwitch::ClockAhead.number()));
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}
