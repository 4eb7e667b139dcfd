//! What a member is told at its start.

use core::time::Duration;

use quartet_broker::{LogIndex, Mutants, NodeId};

/// The configuration of a member.
#[derive(Clone, Debug)]
pub struct Config {
    /// The node's Raft id.
    pub node: NodeId,
    /// The last entry in the node's log. Entries up to there were made before this process.
    pub log_at_start: LogIndex,
    /// Most bytes of commands in one entry. A larger command gets its own.
    pub batch_bytes: usize,
    /// Most commands in one entry.
    pub batch_commands: u32,
    /// Entries that a leader proposes before the first of them is applied.
    pub entries_in_flight: usize,
    /// The least time between two small entries. With zero the leader decides.
    pub commit_interval: Duration,
    /// Clients are closed after this time without a leader.
    pub leaderless: Duration,
    /// A leader ends the boot of a node that is silent for this long.
    pub silence: Duration,
    /// A stop waits this long until the last commands of clients are applied.
    pub last_commands: Duration,
    /// The interval of `$SYS`; zero turns it off.
    pub system: Duration,
    /// How long all members must have known a newer cluster version before it is put in force.
    pub upgrade_after: Duration,
    /// A checkpoint is due after this many bytes of applied log.
    pub checkpoint_bytes: u64,
    /// A checkpoint is also due when backlogs have this many bytes in memory.
    pub backlog_bytes: u64,
    /// Bytes of log that are kept behind the newest checkpoint.
    pub log_kept: u64,
    /// Guards that a test has removed.
    pub mutants: Mutants,
}

impl Config {
    /// The unit of the times after which a node is sick.
    pub(crate) fn beat(&self) -> Duration {
        self.leaderless / 5
    }
}
