//! The monotonic time of a process. The caller passes it in, because this crate reads no clock.

use core::ops::{Add, Sub};
use core::time::Duration;

/// The interval of periodic checks on an idle node. Other intervals are divisors or multiples of it, so that their timers fire together.
pub const IDLE_TICK: Duration = Duration::from_millis(500);

/// The time since the start of the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment(pub Duration);

impl Moment {
    /// The start of the process. As a deadline, it means "at once".
    pub const START: Self = Self(Duration::ZERO);

    /// Returns the next multiple of `interval` after this moment. Aligning timers in this way lets several checks share one wake-up.
    #[must_use]
    pub fn next_tick(self, interval: Duration) -> Self {
        Self(Duration::from_nanos_u128((self.0.as_nanos() / interval.as_nanos() + 1) * interval.as_nanos()))
    }
}

impl Add<Duration> for Moment {
    type Output = Self;

    fn add(self, later: Duration) -> Self {
        Self(self.0.saturating_add(later))
    }
}

impl Sub for Moment {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}
