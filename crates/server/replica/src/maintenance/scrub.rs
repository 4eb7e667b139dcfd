//! Reads every message file now and then, so that damage is found while the peers still have good copies.

use std::time::{Duration, Instant};

use super::sweep::Swept;
use crate::disk::backlog::MessageFiles;
use crate::disk::checkpoint::check_file;

/// From the end of one pass to the next. The first begins with the node.
const BETWEEN: Duration = Duration::from_secs(24 * 3600);

/// A step ends with the file that takes it beyond these, about a tenth of the time between two steps. So a terabyte takes a night.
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

    /// Reads the next files of the last sweep, if that is due. Blocks.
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
                // One that is gone was read for its rewrite, or not needed.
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
