//! Faults of one machine that a node plays when a file says so (`QUARTET_TEST_…`). They need no privileges.

use std::path::{Path, PathBuf};

use crate::Error;

/// A fault of a node's machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ailment {
    /// Each sync of the log takes so many milliseconds longer.
    SlowDisk(u64),
    /// The disk has so many bytes free.
    FreeDisk(u64),
    /// The clock is so many seconds ahead.
    ClockAhead(u64),
}

impl Ailment {
    /// A machine that is well.
    pub const NONE: [Self; 3] = [Self::SlowDisk(0), Self::FreeDisk(8 << 30), Self::ClockAhead(0)];

    /// Writes its file in a node's directory. Returns the environment variable that names it.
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
