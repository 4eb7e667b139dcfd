//! Commands that made `apply` panic. A replay skips them.
//!
//! The list is on disk before the replay begins. Purging the log also removes the commands of the purged entries, since these are never
//! applied again.

use std::fmt;

/// A command, identified by its position in the log.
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

/// Maximum length of the list. One panic is a bug that affects one client. A thousand between two checkpoints mean a broken build, and
/// each one needs a reload of the checkpoint.
pub const MAX_POISONED: usize = 1024;
