//! Exponential backoff with jitter between connection attempts.

use std::time::Duration;

/// The wait before the first retry, without jitter.
const FIRST: Duration = Duration::from_millis(100);

/// The longest wait: a cluster elects a leader within seconds, and a person waits at the terminal.
const LONGEST: Duration = Duration::from_secs(5);

/// Doubles the wait between connection attempts from `FIRST` up to `LONGEST`. Each wait is scaled by a random factor of 0.5 to 1, so that
/// clients do not all connect at once.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    tries: u32,
}

impl Backoff {
    /// The wait before the next try.
    pub(crate) fn next_wait(&mut self) -> Duration {
        let full = FIRST.saturating_mul(2_u32.saturating_pow(self.tries)).min(LONGEST);
        self.tries = self.tries.saturating_add(1);
        full.mul_f64(rand::random_range(0.5..=1.0))
    }

    /// Starts again at the first wait, after a connection was made.
    pub(crate) fn reset(&mut self) {
        self.tries = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_to_its_maximum_and_restarts_after_reset() {
        let mut backoff = Backoff::default();
        let waits: Vec<Duration> = (0..40).map(|_| backoff.next_wait()).collect();
        assert!(waits[0] <= FIRST && waits[0] >= FIRST / 2);
        assert!(waits[39] <= LONGEST && waits[39] >= LONGEST / 2);
        backoff.reset();
        assert!(backoff.next_wait() <= FIRST);
    }
}
