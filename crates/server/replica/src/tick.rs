//! The process's monotonic clock and wall clock, in the types of the core.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quartet_broker::Timestamp;
use quartet_host::clock::start;
pub use quartet_host::clock::tick;
use quartet_raft_log::TestSwitch;
use quartet_replica_core::Moment;
use tokio::time::Instant;

pub(crate) fn now() -> Moment {
    Moment(start().elapsed())
}

pub(crate) fn instant(moment: Moment) -> Instant {
    start() + moment.0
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
