//! Facts about the machine.

use std::num::NonZeroUsize;
use std::time::Duration;

use crate::simulator::installed;

/// The cores that this process may use. A simulated machine has one, so that a seed runs the same everywhere.
pub fn cores() -> usize {
    match installed() {
        None => std::thread::available_parallelism().map_or(1, NonZeroUsize::get),
        Some(_) => 1,
    }
}

/// The text of a file under `/proc` or `/sys`, if the system has it.
pub fn system_file(path: &str) -> Option<String> {
    match installed() {
        None => std::fs::read_to_string(path).ok(),
        Some(simulator) => simulator.system_file(path),
    }
}

/// On a simulated machine, a function that tells how long the next sync takes. A real disk takes its time by itself.
pub fn simulated_sync_time() -> Option<fn() -> Duration> {
    installed().and(Some(|| installed().map_or(Duration::ZERO, |simulator| simulator.sync_time())))
}
