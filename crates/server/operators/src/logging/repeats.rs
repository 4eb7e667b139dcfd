//! Limits warnings that repeat, so that other lines stay visible.
//!
//! Each call in the code that logs a warning may write [`MAXIMUM_LINES`] within [`INTERVAL`]. Further lines are counted, and the count is
//! logged before the next line of that call.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::callsite::Identifier;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// How many warnings one call site may log per `INTERVAL`: enough to see that it repeats, and whether its fields change.
const MAXIMUM_LINES: u32 = 10;

const INTERVAL: Duration = Duration::from_secs(10);

/// A tracing layer that rate-limits warnings and errors, with one counter per call site.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    calls: Mutex<HashMap<Identifier, RepeatedLine>>,
}

#[derive(Clone, Copy, Debug)]
struct RepeatedLine {
    since: Instant,
    written: u32,
    left_out: u64,
}

impl RepeatedLine {
    fn new(now: Instant) -> Self {
        Self { since: now, written: 0, left_out: 0 }
    }

    /// Counts one more line. If it may be written, returns how many were left out before it.
    fn next(&mut self, now: Instant) -> Option<u64> {
        let mut before = 0;
        if now.saturating_duration_since(self.since) >= INTERVAL {
            before = self.left_out;
            *self = Self::new(now);
        }
        if self.written < MAXIMUM_LINES {
            self.written += 1;
            Some(before)
        } else {
            self.left_out += 1;
            None
        }
    }
}

impl<S: Subscriber> Layer<S> for Repeats {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        // Never limit info, debug and trace lines: an operator who enables those levels wants all of them.
        if *event.metadata().level() > Level::WARN {
            return true;
        }
        let now = Instant::now();
        let call = event.metadata().callsite();
        let left_out = self.calls.lock().entry(call).or_insert_with(|| RepeatedLine::new(now)).next(now);
        if let Some(left_out @ 1..) = left_out {
            tracing::warn!(left_out, "repetitions of the next log line were suppressed");
        }
        left_out.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_lines_beyond_the_limit_are_suppressed_and_counted() {
        let start = Instant::now();
        let mut line = RepeatedLine::new(start);
        let written = (0..100).filter(|_| line.next(start).is_some()).count();
        assert_eq!(written, 10);
        assert_eq!(line.next(start + INTERVAL), Some(90));
        assert_eq!(line.next(start + INTERVAL), Some(0));
    }
}
