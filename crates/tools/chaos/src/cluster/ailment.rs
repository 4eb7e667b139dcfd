//! Disk and clock faults that a node simulates itself. Each is controlled by a file that a `QUARTET_TEST_…` environment variable names, so
//! it needs no privileges.

use std::path::{Path, PathBuf};

use crate::Error;

/// A fault of a node's machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ailment {
    /// Each sync of the log is delayed by this many milliseconds.
    SlowDisk(u64),
    /// The disk appears to have this many bytes free.
    FreeDisk(u64),
    /// The wall clock is this many seconds ahead.
    ClockAhead(u64),
}

impl Ailment {
    /// The values for a healthy machine: no sync delay, 8 GiB of free disk, and a correct clock.
    pub const NONE: [Self; 3] = [Self::SlowDisk(0), Self::FreeDisk(8 << 30), Self::ClockAhead(0)];

    /// Writes the control file of this fault into a node's directory. Returns the environment variable to set, and the file's path as its
    /// value.
    pub(super) fn write(self, directory: &Path) -> Result<(&'static str, PathBuf), Error> {
        let (variable, number) = match self {
            Self::SlowDisk(number) => ("QUARTET_TEST_SYNC_DELAY", number),
            Self::FreeDisk(number) => ("QUARTET_TEST_DISK_ROOM", number),
            Self::ClockAhead(number) => ("QUARTET_TEST_CLOCK_AHEAD", number),
        };
        let (next, path) = (directory.join("next"), directory.join(variable));
        match std::fs::write(&next, number.to_string()).and_then(|()| std::fs::rename(next, &path)) {
            Ok(()) => Ok((variable, path)),
            Err(cause) => Err(Error::File { path, cause }),
        }
    }
}
