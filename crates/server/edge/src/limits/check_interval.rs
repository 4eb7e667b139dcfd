//! How often the use of memory or disk is measured: more often while it changes.

use std::time::Duration;

use quartet_replica::{IDLE_TICK, tick};

/// Far less than a reserve can be used up in this time.
const WHILE_CHANGING: Duration = Duration::from_millis(125);

/// A smaller difference in bytes is no change.
const CHANGE: u64 = 1 << 20;

/// The last measurement.
#[derive(Default)]
pub(super) struct CheckInterval(u64);

impl CheckInterval {
    /// Waits until the measurement after this one is due.
    pub(super) async fn after(&mut self, bytes: u64) {
        let changes = std::mem::replace(&mut self.0, bytes).abs_diff(bytes) >= CHANGE;
        tick(if changes { WHILE_CHANGING } else { IDLE_TICK }).await;
    }
}
