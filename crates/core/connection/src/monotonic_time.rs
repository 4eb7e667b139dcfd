//! The monotonic time of a node, passed to a connection by its driver.
//!
//! Monotonic time is used for keep alive and timeouts. The replicated state never uses it, and has its own type: `Timestamp` in `broker`.

use core::time::Duration;

/// Milliseconds since a fixed moment of this process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MonotonicTime(pub u64);

impl MonotonicTime {
    /// This time plus `duration`; stays at the maximum instead of wrapping.
    #[must_use]
    pub fn plus(self, duration: Duration) -> Self {
        let milliseconds = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(milliseconds))
    }
}
