//! Counters of Raft events and faults. Tests use them to confirm that the simulation injects enough faults.

/// Counters of Raft events, for one simulation run or summed over several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RaftTally {
    /// The number of runs that used openraft.
    pub runs: u64,
    /// Elections that a server won.
    pub elections: u64,
    /// Entries that a server had to replace with its leader's.
    pub truncated: u64,
    /// Power failures while writes waited for their sync.
    pub power_losses: u64,
    /// The number of unsynced writes that were lost in power failures.
    pub unsynced_gone: u64,
    /// Checkpoints written.
    pub checkpoints: u64,
    /// How often a server purged its log.
    pub purges: u64,
    /// Snapshots installed.
    pub installs: u64,
    /// The number of snapshot installs that a crash interrupted.
    pub installs_torn: u64,
    /// Committed changes of membership.
    pub changes: u64,
    /// Servers removed.
    pub removed: u64,
    /// Machines that lost their disk.
    pub disks_lost: u64,
}

impl RaftTally {
    /// Adds each counter of `other` to this tally.
    pub fn add(&mut self, other: &Self) {
        self.runs += other.runs;
        self.elections += other.elections;
        self.truncated += other.truncated;
        self.power_losses += other.power_losses;
        self.unsynced_gone += other.unsynced_gone;
        self.checkpoints += other.checkpoints;
        self.purges += other.purges;
        self.installs += other.installs;
        self.installs_torn += other.installs_torn;
        self.changes += other.changes;
        self.removed += other.removed;
        self.disks_lost += other.disks_lost;
    }
}
