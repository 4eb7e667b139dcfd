//! Decides when a client that waits, and leaves its deliveries unacknowledged, is reported as *stalled*.
//!
//! It may be waiting for its own answer, and the state then lets its messages pass (`commands/waiting/circles.rs` there). A client that has
//! just stalled is likely to do so with each message, for as long as its queue is full. So each delivery that it finishes earns it a quick
//! pass for one message, which leaves the queue no longer than it was.

use core::time::Duration;

use crate::MonotonicTime;

/// How long a client has to be silent.
const PATIENCE: Duration = Duration::from_secs(2);

/// The same for one that has earned a pass. It is about the time for the next acknowledgements of a batch to come.
const SHORT_PATIENCE: Duration = Duration::from_millis(10);

/// For so long after a stall, a client earns passes.
const EARNS_FOR: Duration = Duration::from_secs(10);

/// The usual window. Others refill the queue meanwhile, so passes that are saved up let it exceed its limit.
const MOST_EARNED: u16 = 1024;

#[derive(Debug, Default)]
pub(super) struct Stalls {
    /// How often the client was reported after the full patience since it last acknowledged anything.
    in_a_row: u8,
    earned: u16,
    earns_until: MonotonicTime,
}

impl Stalls {
    /// A client may need several answers before it acknowledges one delivery, so it can stall again. But that takes twice as long each
    /// time, or one that never acknowledges would grow its own queue steadily.
    pub(super) fn due_at(&self, silent_since: MonotonicTime) -> MonotonicTime {
        if self.earned > 0 {
            return silent_since.plus(SHORT_PATIENCE);
        }
        silent_since.plus(PATIENCE.saturating_mul(2_u32.saturating_pow(self.in_a_row.into())))
    }

    pub(super) fn is_repeated(&self) -> bool {
        self.in_a_row > 1
    }

    /// Records a stall, and returns how many of the `waiting` messages may pass.
    pub(super) fn count_stall(&mut self, now: MonotonicTime, waiting: usize) -> usize {
        self.earns_until = now.plus(EARNS_FOR);
        if self.earned == 0 {
            self.in_a_row = self.in_a_row.saturating_add(1);
            return waiting;
        }
        let passes = self.earned.min(u16::try_from(waiting).unwrap_or(u16::MAX));
        self.earned -= passes;
        passes.into()
    }

    pub(super) fn note_acknowledgement(&mut self, now: MonotonicTime, ends_delivery: bool) {
        self.in_a_row = 0;
        self.earned =
            if now < self.earns_until { MOST_EARNED.min(self.earned + u16::from(ends_delivery)) } else { 0 };
    }
}
