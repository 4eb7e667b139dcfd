//! Reads every message file now and then, so that damage is found while the peers still have good copies.

use std::time::{Duration, Instant};

use super::sweep::Swept;
use crate::disk::backlog::MessageFiles;
use crate::disk::checkpoint::check_file;

/// The pause between two complete passes over the files. The first pass begins when the node starts.
const BETWEEN: Duration = Duration::from_secs(24 * 3600);

/// A scrub step ends once it exceeds this time or `STEP_BYTES`. That is about a tenth of the time between two steps, so a terabyte takes a
/// night.
const STEP: Duration = Duration::from_millis(50);
const STEP_BYTES: u64 = 32 << 20;

pub(super) struct Scrub {
    /// The pass has read the messages below this number.
    below: u64,
    due: Instant,
}

impl Scrub {
    pub(super) fn new() -> Self {
        Self { below: 0, due: Instant::now() }
    }

    pub(super) fn is_due(&self) -> bool {
        self.due <= Instant::now()
    }

    /// If a step is due, reads and checks the next few of the files that the last sweep listed. Blocks the thread.
    pub(super) fn step(&mut self, files: &MessageFiles, swept: Option<&Swept>) {
        if !self.is_due() {
            return;
        }
        let (begun, mut bytes) = (Instant::now(), 0);
        if let Some(swept) = swept {
            let from = swept.files.partition_point(|(last, _)| *last < self.below);
            for ((last, file), live) in swept.files.iter().zip(swept.sweep.files()).skip(from) {
                if bytes >= STEP_BYTES || begun.elapsed() >= STEP {
                    self.due = Instant::now() + begun.elapsed() * super::REST;
                    return;
                }
                self.below = last + 1;
                // Skip a file that no longer exists: it was either read when it was rewritten, or not needed.
                let Some(file) = file.upgrade() else { continue };
                bytes += file.bytes;
                if let Err(damage) = check_file(&file, &swept.sweep, live.count) {
                    files.found(&file, damage);
                }
            }
        }
        *self = Self { below: 0, due: Instant::now() + BETWEEN };
    }
}
