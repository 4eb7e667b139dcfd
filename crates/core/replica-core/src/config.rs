//! The configuration that a [`Member`](crate::Member) gets at startup.

use core::time::Duration;

use quartet_broker::{LogIndex, Mutants, NodeId};

/// The configuration of a member.
#[derive(Clone, Debug)]
pub struct Config {
    /// The node's Raft id.
    pub node: NodeId,
    /// The last index of the node's log when this process started. Entries up to this index are replayed rather than new.
    pub log_at_start: LogIndex,
    /// The maximum bytes of commands in one log entry. A larger command gets an entry of its own.
    pub batch_bytes: usize,
    /// The maximum number of commands in one log entry.
    pub batch_commands: u32,
    /// The maximum number of entries that a leader has proposed but not yet applied.
    pub entries_in_flight: usize,
    /// The minimum time between two small log entries. With zero, only the leader's adaptive batching delays entries. `None`
    /// leaves it to group commit.
    pub commit_interval: Option<Duration>,
    /// The node closes its client connections after this time without a leader.
    pub leaderless: Duration,
    /// The leader declares a node down after the node has not answered for this long.
    pub silence: Duration,
    /// How long a stopping node waits at most for its clients' last commands to be applied.
    pub last_commands: Duration,
    /// The interval between updates of the `$SYS` topics. Zero turns them off.
    pub system: Duration,
    /// How long all members must have supported a newer cluster version before the leader activates it.
    pub upgrade_after: Duration,
    /// A checkpoint is due after this many bytes of applied log.
    pub checkpoint_bytes: u64,
    /// A checkpoint is due when the write buffer for backlogs (on-disk queues) reaches this many bytes.
    pub backlog_bytes: u64,
    /// Bytes of log before the newest checkpoint that are not purged, so that a peer can catch up without a snapshot.
    pub log_kept: u64,
    /// The bugs that a test has planted, to check that the simulation detects them. Empty in production.
    pub mutants: Mutants,
}

impl Config {
    /// The time unit of all health-check timeouts, called a *beat*: one second by default. It is a fifth of the time for which a node keeps
    /// its clients without a leader.
    pub(crate) fn beat(&self) -> Duration {
        self.leaderless / 5
    }
}
