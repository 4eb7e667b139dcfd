//! Exponential backoff with jitter between connection attempts.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};

/// The longest wait: a cluster elects a leader within seconds, and a person waits at the terminal.
pub(crate) const LONGEST: Duration = Duration::from_secs(5);

/// Endless waits that double. The jitter adds up to as much again, so that clients do not all connect at once.
pub(crate) fn waits() -> ExponentialBackoff {
    let waits =
        ExponentialBuilder::new().with_min_delay(Duration::from_millis(50)).with_max_delay(LONGEST / 2);
    waits.with_jitter().without_max_times().build()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_grow_to_their_maximum() {
        let waits: Vec<Duration> = waits().take(40).collect();
        assert!(waits[0] <= Duration::from_millis(100));
        assert!((LONGEST / 2..=LONGEST).contains(&waits[39]));
    }
}
