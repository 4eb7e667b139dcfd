//! How often the use of memory or disk is measured: more often while it changes.

use std::time::Duration;

use quartet_host::clock::tick;

/// The time between measurements while usage is changing. Only a small part of a disk or memory reserve can be used up in this time.
const WHILE_CHANGING: Duration = Duration::from_millis(125);

/// The time between measurements otherwise. The other checks of an idle node have the same interval, so that one wake-up serves all.
const WHILE_STEADY: Duration = Duration::from_millis(500);

/// The minimum difference between two measurements, in bytes, that counts as a change.
const CHANGE: u64 = 1 << 20;

/// Paces the measurements of memory or disk. Holds the last measured value, in bytes.
#[derive(Debug, Default)]
pub struct CheckInterval(u64);

impl CheckInterval {
    /// Records the measurement `bytes`, and waits until the next one is due.
    pub async fn after(&mut self, bytes: u64) {
        let changes = std::mem::replace(&mut self.0, bytes).abs_diff(bytes) >= CHANGE;
        tick(if changes { WHILE_CHANGING } else { WHILE_STEADY }).await;
    }
}
