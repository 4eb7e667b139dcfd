//! Commands that made `apply` panic. A replay skips them.
//!
//! The list of these poisoned commands is on disk before the replay begins. Purging the log removes the purged entries' commands from the
//! list, since they are never applied again.

use std::fmt;

/// A command that made `apply` panic, identified by its position in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Poisoned {
    /// Log index of the entry.
    pub index: u64,
    /// Position of the command in the entry's batch, from 0.
    pub position: u32,
}

impl fmt::Display for Poisoned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command {} of entry {}", self.position, self.index)
    }
}

/// The maximum number of recorded commands that panicked. One panic is a bug that affects one client. A thousand between two checkpoints
/// mean a broken build, and each panic needs a reload of the checkpoint.
pub const MAX_POISONED: usize = 1024;
