//! The status of a replica, for inspection and metrics.

use std::time::Duration;

use quartet_broker::{BacklogMeasure, DigestVerdict, Faults, LogIndex, NodeId, Origin, Statistics};
use quartet_host::durations::DurationCounts;
use quartet_replica_core::sites::{Lineage, Placement};

use crate::{CounterValues, Serving};

/// Statistics about one node's message files for backlogs (the on-disk parts of queues).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BacklogFiles {
    /// The total size of the files, in bytes.
    pub bytes: u64,
    /// How much of the data the last garbage-collection sweep found to be still needed; `None` before the first sweep.
    pub measure: Option<BacklogMeasure>,
    /// Damaged files that were repaired from a peer since the start.
    pub repaired: u64,
    /// Damaged or missing files that no peer has supplied so far.
    pub damaged: u64,
}

/// This node's role in Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Not part of a cluster yet.
    Forming,
    /// Applies the log and has no vote.
    Learner,
    /// Follows a leader.
    Follower,
    /// Is a candidate in an election.
    Candidate,
    /// Appends entries and replicates them.
    Leader,
    /// Stopped by request or by a failure.
    Stopped,
}

impl Role {
    /// The role's name in lower case.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Forming => "forming",
            Self::Learner => "learner",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Leader => "leader",
            Self::Stopped => "stopped",
        }
    }
}

/// One member, as this node knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The member's Raft id.
    pub node: NodeId,
    /// The member's name.
    pub name: String,
    /// The member's address for peers.
    pub peer_address: String,
    /// The member's address for clients.
    pub client_address: String,
    /// Whether the member has a vote.
    pub voter: bool,
    /// Whether the member is a learner that does not become a voter.
    pub stays_learner: bool,
    /// The member's site and role.
    pub placement: Placement,
    /// How far this standby member lags: the age of the first entry that it lacks. Known only on the leader.
    pub standby_lag: Option<Duration>,
    /// The member's highest known boot, and whether that boot is live.
    pub boot: Option<(u64, bool)>,
    /// The last log entry on the member's disk. Known only on the leader.
    pub matched: Option<LogIndex>,
    /// The time since the member last answered. Known only on the leader.
    pub silent: Option<Duration>,
    /// Whether the member has not confirmed what the leader sent seconds ago. Known only on the leader.
    pub is_behind: bool,
}

/// Bytes and counts of the data that this node holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaSizes {
    /// Commands that this node has proposed and not yet applied.
    pub window_commands: u64,
    /// The size in bytes of the commands that are proposed and not yet applied.
    pub window_bytes: u64,
    /// Stored messages, in memory and on disk.
    pub messages: u64,
    /// Messages in memory.
    pub messages_in_memory: u64,
    /// Topics, properties and payloads in memory, in bytes.
    pub message_bytes: u64,
    /// Bytes of log applied since the last checkpoint.
    pub log_since_checkpoint: u64,
    /// Bytes of commands that wait on the leader to be batched into log entries.
    pub batcher_bytes: u64,
}

/// How long operations take on this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaTimes {
    /// The time to apply one entry.
    pub apply: DurationCounts,
    /// The time from proposing a command to applying it here. One command at a time is measured.
    pub commit: DurationCounts,
}

/// Something that the operator should know, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advice {
    /// What is wrong.
    pub cause: String,
    /// What to do.
    pub remedy: String,
}

/// The status of a replica.
#[derive(Clone, Debug)]
pub struct Status {
    /// The cluster's id; `None` before this node is formatted.
    pub cluster_id: Option<u128>,
    /// This node's Raft id; `None` before it is formatted.
    pub node: Option<NodeId>,
    /// This node's name.
    pub name: String,
    /// The node's role in Raft.
    pub role: Role,
    /// Raft's term.
    pub term: u64,
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// All members, in order of their ids.
    pub members: Vec<MemberStatus>,
    /// The last entry applied here.
    pub applied: LogIndex,
    /// The last entry known to be committed.
    pub committed: LogIndex,
    /// The last entry in the log.
    pub last_log: LogIndex,
    /// The term of the last entry in the log.
    pub last_log_term: u64,
    /// The cluster's rank among related clusters, and the clusters that it has replaced through recovery or promotion.
    pub lineage: Lineage,
    /// The sets of voters of which a leader needs a majority each. There are two during a change.
    pub voter_sets: Vec<Vec<NodeId>>,
    /// Whether this node and a node of another cluster keep meeting, because one takes the other for its member.
    pub meets_other_cluster: bool,
    /// Set if this node's seeds lack members.
    pub seeds_advice: Option<Advice>,
    /// Set while members are missing that a restore on this node has left out.
    pub restore_advice: Option<Advice>,
    /// Whether there is no leader, and this node lacks an entry that it knows to be committed.
    pub waits_for_entries: bool,
    /// The names of the voters that the leader hears, and that this node cannot call.
    pub unreachable: Vec<String>,
    /// Committed entries that are not applied yet, also those that have not arrived here.
    pub lag: u64,
    /// The last entry in the newest checkpoint.
    pub checkpoint: LogIndex,
    /// The last entry purged from the log.
    pub purged: LogIndex,
    /// This node's id and current boot (incarnation); `None` while the log does not record the node as up.
    pub origin: Option<Origin>,
    /// Whether this node serves clients.
    pub serving: Serving,
    /// Statistics of the replicated state.
    pub statistics: Statistics,
    /// The cluster version in force, and the newest one that this node knows.
    pub cluster_version: (u16, u16),
    /// On the leader, if every member knows a newer cluster version: the time until it is put in force.
    pub upgrade_in: Option<Duration>,
    /// On the leader, if a newer cluster version is due but waits for an operator: why, and what to do.
    pub upgrade_held: Option<String>,
    /// The nodes that are short of disk. While there is one, commands that would make the state grow are refused.
    pub short_of_disk: Vec<NodeId>,
    /// The number of rules in the ACL; `None` without a list, when everything is allowed.
    pub access_rules: Option<usize>,
    /// The newest entry for which the nodes' state digests have been compared, and the result.
    pub voted: Option<(LogIndex, DigestVerdict)>,
    /// Statistics of the log.
    pub log: quartet_raft_log::Statistics,
    /// Counters of the replica.
    pub counters: CounterValues,
    /// Internal faults found on this node. Only a bug in Quartet can cause them.
    pub faults: Faults,
    /// Bytes and counts of the data held.
    pub sizes: ReplicaSizes,
    /// How long operations take.
    pub times: ReplicaTimes,
}

impl MemberStatus {
    /// Whether the member is a standby, which replicates the log without voting.
    #[must_use]
    pub fn stands_by(&self) -> bool {
        self.placement.is_standby && !self.voter
    }
}
