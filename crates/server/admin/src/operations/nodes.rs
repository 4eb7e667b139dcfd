//! Admin operations on nodes: status, metrics, backup, configuration reload and graceful stop.

use bytes::Bytes;

use super::alarms::{Alarm, AlarmKind, LoginFile};
use super::backlog::Backlog;
use std::collections::BTreeMap;

use super::prelude::*;
use super::sites::{ClusterRank, ReplacedCluster, Site, VoterSet};
use super::users::Done;

/// Why a node does not serve clients, although it could, and serves operators.
pub const HELD_BY_DEV: &str = "quartet dev has not finished preparing the cluster";

operations! {
    GetNode => Node: route(GET, "/node", Reads).protobuf("NodeStatus");
    ListNodes => Nodes: route(GET, "/nodes", Reads).within(ALL_TIMEOUT);
    Reload => Reloaded: route(POST, "/reload", Harmless).protobuf("Reload").refuses(409)
        .audited(|_| Some(("reload", String::new())));
    Drain => Draining: route(POST, "/drain", Harmless).protobuf("Drain").gives(202, "The stop has begun").refuses(409)
        .audited(|_| Some(("drain", String::new())));
    DrainMember => Draining: route(POST, "/members/{name}/drain", Harmless).gives(202, "The stop has begun").refuses(409)
        .audited(|it| Some(("drain", it.name.clone())));
    GetMetrics => Metrics: call("Metrics", Reads);
    Backup => Parts<BackupPart>: stream("Backup", Harmless);
    ConfirmBackup => Done: between_nodes("confirmBackup", Harmless);
}

/// The status of this node, and the members that it knows
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct GetNode {}

/// The status. A node gives it at once, with or without a leader
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Node {
    #[prost(string, tag = 2)]
    pub cluster_id: String,
    /// The node's Raft id; 0 while forming
    #[prost(uint64, tag = 3)]
    pub node_id: u64,
    #[prost(string, tag = 4)]
    pub name: String,
    #[prost(enumeration = "Role", tag = 5)]
    #[serde(with = "Named::<Role>")]
    pub role: i32,
    #[prost(uint64, tag = 6)]
    pub term: u64,
    /// The Raft id of the leader that it knows; 0: none
    #[prost(uint64, tag = 7)]
    pub leader_id: u64,
    #[prost(uint64, tag = 8)]
    pub last_log: u64,
    #[prost(uint64, tag = 9)]
    pub committed: u64,
    #[prost(uint64, tag = 10)]
    pub applied: u64,
    /// Whether clients are served: a leader is known, the log is applied far enough, and this boot of the node is in force
    #[prost(bool, tag = 11)]
    pub serving: bool,
    #[prost(string, tag = 12)]
    pub not_serving_reason: String,
    /// Connections of clients on this node. The other counts are those of the cluster
    #[prost(uint64, tag = 13)]
    pub connections: u64,
    #[prost(uint64, tag = 14)]
    pub sessions: u64,
    #[prost(uint64, tag = 15)]
    pub subscriptions: u64,
    #[prost(uint64, tag = 16)]
    pub queued_messages: u64,
    #[prost(uint64, tag = 17)]
    pub overflowed_messages: u64,
    /// Commands skipped because they made `apply` panic
    #[prost(uint64, tag = 18)]
    #[serde(skip)]
    pub poisoned_commands: u64,
    #[prost(string, tag = 19)]
    pub version: String,
    #[prost(uint64, tag = 20)]
    pub uptime_milliseconds: u64,
    #[prost(uint32, tag = 21)]
    #[serde(skip)]
    pub process_id: u32,
    #[prost(uint64, tag = 22)]
    pub boot: u64,
    /// While forming, the seeds
    #[prost(message, repeated, tag = 23)]
    pub members: Vec<KnownMember>,
    #[prost(message, optional, tag = 24)]
    #[serde(skip)]
    pub digests: Option<Digests>,
    /// `None`: there is no ACL
    #[prost(uint32, optional, tag = 25)]
    #[serde(skip)]
    pub access_rules: Option<u32>,
    /// Raft ids. While there is one, the cluster accepts nothing that makes its state grow
    #[prost(uint64, repeated, tag = 26)]
    #[serde(skip)]
    pub short_of_disk: Vec<u64>,
    /// The cluster version in force
    #[prost(uint32, tag = 27)]
    #[serde(rename = "behaviour")]
    pub cluster_version: u32,
    /// The newest cluster version that this node knows
    #[prost(uint32, tag = 28)]
    #[serde(rename = "newest_behaviour")]
    pub newest_cluster_version: u32,
    /// On the leader, while every member knows a newer cluster version: the time until it is put in force
    #[prost(uint64, optional, tag = 29)]
    #[serde(skip)]
    pub upgrade_in_milliseconds: Option<u64>,
    /// On the leader, in place of that time: why the newer cluster version waits for an operator
    #[prost(string, optional, tag = 49)]
    #[serde(skip)]
    pub upgrade_held: Option<String>,
    /// PUBLISH packets of this process
    #[prost(uint64, tag = 30)]
    #[serde(skip)]
    pub messages_received: u64,
    #[prost(uint64, tag = 31)]
    #[serde(skip)]
    pub messages_sent: u64,
    #[prost(double, repeated, tag = 32)]
    #[serde(skip)]
    pub received_per_second: Vec<f64>,
    #[prost(double, repeated, tag = 33)]
    #[serde(skip)]
    pub sent_per_second: Vec<f64>,
    /// The switches for tests that are set in its environment, if there are any
    #[prost(string, repeated, tag = 34)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub test_switches: Vec<String>,
    /// What is wrong now, as far as this node sees by itself, if anything
    #[prost(message, repeated, tag = 35)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "troubles")]
    pub alarms: Vec<Alarm>,
    #[prost(message, repeated, tag = 36)]
    #[serde(skip)]
    pub login_files: Vec<LoginFile>,
    #[prost(message, optional, tag = 37)]
    #[serde(skip)]
    pub backlog: Option<Backlog>,
    #[prost(message, optional, tag = 38)]
    #[serde(skip)]
    pub machine: Option<Machine>,
    #[prost(message, repeated, tag = 39)]
    #[serde(skip)]
    pub notices: Vec<Alarm>,
    #[prost(uint64, tag = 40)]
    #[serde(skip)]
    pub last_log_term: u64,
    /// The date of its state, in milliseconds since 1970
    #[prost(uint64, tag = 41)]
    #[serde(skip)]
    pub date: u64,
    #[prost(message, repeated, tag = 42)]
    #[serde(skip)]
    pub predecessors: Vec<ReplacedCluster>,
    /// The node is healthy, and serves no clients only because it is a standby. Omitted unless true
    #[prost(bool, tag = 43)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standing_by: bool,
    /// The node is a member, and has the role `forming` only until it has loaded its data
    #[prost(bool, tag = 47)]
    #[serde(skip)]
    pub is_loading: bool,
    /// `None`: there are no keys
    #[prost(message, optional, tag = 44)]
    #[serde(skip)]
    pub idempotency_keys: Option<IdempotencyKeys>,
    #[prost(message, required, tag = 45)]
    #[serde(skip)]
    pub rank: ClusterRank,
    /// There are two during a change
    #[prost(message, repeated, tag = 46)]
    #[serde(skip)]
    pub voter_sets: Vec<VoterSet>,
    #[prost(message, optional, tag = 48)]
    #[serde(skip)]
    pub drops: Option<Drops>,
    /// The backups that this process has made, and that were stored. `None`: its release does not say
    #[prost(uint64, optional, tag = 50)]
    #[serde(skip)]
    pub backups_made: Option<u64>,
}

/// The messages that were not delivered. Reasons without any are left out
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Drops {
    /// Copies of stored messages, by reason, since the cluster was formed
    #[prost(btree_map = "string, uint64", tag = 1)]
    pub of_cluster: BTreeMap<String, u64>,
    /// What this node has dropped since it started, by reason: mostly QoS 0. `peer`: on the way to another node
    #[prost(btree_map = "string, uint64", tag = 2)]
    pub of_node: BTreeMap<String, u64>,
}

/// The idempotency keys that the cluster remembers
#[derive(Clone, Copy, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct IdempotencyKeys {
    #[prost(uint64, tag = 1)]
    pub keys: u64,
    /// Their memory on each node
    #[prost(uint64, tag = 2)]
    pub bytes: u64,
    /// The most that they may take
    #[prost(uint64, tag = 3)]
    pub room_bytes: u64,
    /// How long the keys of the busiest client last now: from 10 minutes to a day
    #[prost(uint32, tag = 4)]
    pub lifetime_seconds: u32,
}

/// What a node has of its machine
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Machine {
    #[prost(uint64, tag = 1)]
    pub memory_bytes: u64,
    /// The memory use above which new clients are refused
    #[prost(uint64, tag = 2)]
    pub memory_mark_bytes: u64,
    /// On the disk of its data; null without a reserve, since the disk is not watched then
    #[prost(uint64, optional, tag = 3)]
    pub free_disk_bytes: Option<u64>,
    /// Where the node listens for the console, the API and probes
    #[prost(string, optional, tag = 4)]
    pub http_address: Option<String>,
}

impl Node {
    pub(crate) fn has(&self, kind: AlarmKind) -> bool {
        self.alarms.iter().any(|alarm| alarm.kind() == kind)
    }

    /// Whether the node has no room for a new client.
    pub fn is_full(&self) -> bool {
        self.has(AlarmKind::MemoryMark) || self.has(AlarmKind::ConnectionLimit)
    }

    fn as_member(&self) -> Option<&KnownMember> {
        self.members.iter().find(|member| member.node_id == self.node_id)
    }

    /// Whether the node only stores and votes.
    pub fn is_witness(&self) -> bool {
        self.as_member().is_some_and(|member| member.witness)
    }

    /// Whether the node is in a standby site, healthy or not.
    pub(crate) fn is_standby(&self) -> bool {
        self.as_member().is_some_and(|member| member.standby)
    }

    /// Whether the node's process is about to exit.
    pub fn is_stopping(&self) -> bool {
        self.has(AlarmKind::Stopping)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Role {
    Unknown = 0,
    // Not yet part of a cluster: it waits for the other seeds.
    Forming = 1,
    Learner = 2,
    Follower = 3,
    Candidate = 4,
    Leader = 5,
    Stopped = 6,
    // No node says this of itself.
    Down = -1,
    // Nor this: it takes itself for the leader, and another node leads in a later term.
    Deposed = -2,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct KnownMember {
    #[prost(uint64, tag = 1)]
    pub node_id: u64,
    #[prost(string, tag = 2)]
    pub name: String,
    /// The member's cluster address: HOST:PORT
    #[prost(string, tag = 3)]
    pub address: String,
    #[prost(bool, tag = 4)]
    pub voter: bool,
    /// The member's address for MQTT clients. It may be empty
    #[prost(string, tag = 5)]
    pub client_address: String,
    #[prost(bool, tag = 6)]
    #[serde(skip)]
    pub stays_learner: bool,
    #[prost(string, tag = 7)]
    #[serde(skip)]
    pub site: String,
    #[prost(bool, tag = 8)]
    #[serde(skip)]
    pub witness: bool,
    #[prost(bool, tag = 9)]
    #[serde(skip)]
    pub standby: bool,
    #[prost(bool, tag = 10)]
    #[serde(skip)]
    pub preferred: bool,
    #[prost(uint64, optional, tag = 11)]
    #[serde(skip)]
    pub standby_lag_milliseconds: Option<u64>,
    /// It has never run in this cluster
    #[prost(bool, tag = 12)]
    #[serde(skip)]
    pub is_new: bool,
    /// It has not confirmed what the leader sent seconds ago. Only the leader says so
    #[prost(bool, tag = 13)]
    #[serde(skip)]
    pub is_behind: bool,
}

/// The result of the nodes' votes on digests of their states
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Digests {
    /// The newest log entry with a result; 0: none yet
    #[prost(uint64, tag = 1)]
    pub index: u64,
    /// With minority, the nodes that differ stop and are rebuilt. With split, no majority has the same state
    #[prost(enumeration = "Verdict", tag = 2)]
    #[serde(with = "Named::<Verdict>")]
    pub verdict: i32,
    /// Raft ids
    #[prost(uint64, repeated, tag = 3)]
    pub differing: Vec<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Verdict {
    None = 0,
    Agreed = 1,
    Minority = 2,
    Split = 3,
}

/// The status of all nodes, and the health of the cluster, as in `quartet cluster status`
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListNodes {}

/// The status. A node that does not answer is listed too
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Nodes {
    pub cluster_id: Option<String>,
    #[schemars(extend("enum" = ["healthy", "degraded", "no-quorum", "no-leader", "forming", "unreachable"]))]
    pub health: String,
    pub sentence: String,
    /// The cluster version in force
    #[serde(rename = "behaviour")]
    pub cluster_version: Option<u32>,
    /// The time until a newer cluster version is put in force
    pub upgrade_in_milliseconds: Option<u64>,
    /// Why a newer cluster version waits for `quartet cluster upgrade --force`. Left out while none does
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_held: Option<String>,
    pub access_rules: Option<u32>,
    /// Left out while there are none
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idempotency_keys: Option<IdempotencyKeys>,
    pub digests: Digests,
    pub nodes: Vec<ListedNode>,
    /// Left out if no node names a site
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sites: Vec<Site>,
    /// What is wrong besides nodes that do not serve, if anything. With one of these the cluster is not healthy
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "troubles")]
    pub alarms: Vec<Alarm>,
    /// What is worth knowing and leaves the cluster healthy: mistakes of single clients, and warnings ahead of time
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<Alarm>,
    /// With the three longest queues. Left out if no node answers
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Backlog")]
    pub backlog: Option<Backlog>,
    /// What to do
    pub advice: Vec<String>,
    /// Messages of the cluster, averaged over 1, 5 and 15 minutes; empty without reports for $SYS
    pub received_per_second: Vec<f64>,
    /// Messages of the cluster, averaged over 1, 5 and 15 minutes; empty without reports for $SYS
    pub sent_per_second: Vec<f64>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListedNode {
    pub name: String,
    pub address: String,
    pub voter: bool,
    pub answers: bool,
    pub role: Role,
    pub serving: bool,
    /// The node serves its clients and has no room for new ones. Left out unless true
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub full: bool,
    /// The node is healthy, and serves no clients only because it is a standby. Omitted unless true
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standing_by: bool,
    /// The node votes, and has no listeners. Left out unless true
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub witness: bool,
    /// Why the node does not answer
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    #[serde(flatten)]
    pub figures: Option<Figures>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Figures {
    pub node_id: u64,
    pub boot: u64,
    pub process_id: u32,
    pub term: u64,
    pub leader_id: u64,
    pub not_serving_reason: String,
    pub last_log: u64,
    pub committed: u64,
    pub applied: u64,
    /// Committed entries that it has not applied
    pub lag: u64,
    pub connections: u64,
    pub sessions: u64,
    pub subscriptions: u64,
    pub queued_messages: u64,
    pub overflowed_messages: u64,
    /// Left out while there are none
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drops: Option<Drops>,
    pub poisoned_commands: u64,
    pub messages_received: u64,
    pub messages_sent: u64,
    pub version: String,
    #[serde(rename = "behaviour")]
    pub cluster_version: u32,
    #[serde(rename = "newest_behaviour")]
    pub newest_cluster_version: u32,
    pub uptime_milliseconds: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Machine")]
    pub machine: Option<Machine>,
    /// The switches for tests that are set in its environment, if there are any
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub test_switches: Vec<String>,
}

/// Reload this node's configuration. If the configuration has errors, nothing changes
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Reload {}

/// The changes
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Reload")]
pub struct Reloaded {
    /// The keys whose written value differs from the one in force, or from the one before
    #[prost(message, repeated, tag = 2)]
    pub changes: Vec<ConfigChange>,
    /// The files for authentication that were read, in words
    #[prost(string, repeated, tag = 3)]
    pub files_read: Vec<String>,
    /// What the open connections of changed and removed listeners keep, in words
    #[prost(string, repeated, tag = 4)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<String>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct ConfigChange {
    /// The key's path, such as `limits.receive_maximum`
    #[prost(string, tag = 1)]
    pub path: String,
    /// In TOML; null: no value
    #[prost(string, optional, tag = 2)]
    pub from: Option<String>,
    #[prost(string, optional, tag = 3)]
    pub to: Option<String>,
    #[prost(enumeration = "TakesEffect", tag = 4)]
    #[serde(with = "Named::<TakesEffect>")]
    pub takes_effect: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum TakesEffect {
    Unknown = 0,
    Done = 1,
    DoneForNewConnections = 2,
    NeedsRestart = 3,
    // The change has no effect: the setting belongs to the cluster.
    ClusterSetting = 4,
}

/// Stop this node gracefully, as SIGTERM does
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Drain {
    /// Even if the other voters could then acknowledge nothing
    #[prost(bool, tag = 3)]
    #[serde(default)]
    pub force: bool,
}

/// Stop a node of the cluster gracefully
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DrainMember {
    pub name: String,
    /// Even if the other voters could then acknowledge nothing
    #[serde(default)]
    pub force: bool,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Drain")]
pub struct Draining {
    /// How long the node still serves clients, so that balancers notice the stop
    #[prost(uint64, tag = 2)]
    pub wait_milliseconds: u64,
    /// How long the stop may take after that
    #[prost(uint64, tag = 3)]
    pub timeout_milliseconds: u64,
    #[prost(uint64, tag = 4)]
    pub connections: u64,
}

/// This node's metrics in the Prometheus text format
#[derive(Clone, PartialEq, Message)]
pub struct GetMetrics {}

#[derive(Clone, PartialEq, Message)]
pub struct Metrics {
    #[prost(string, tag = 2)]
    pub text: String,
}

/// A backup with everything that any node acknowledged before. A node makes one at a time. Parts that end with an error are no backup
#[derive(Clone, PartialEq, Message)]
pub struct Backup {
    /// Whether the caller will confirm that it has stored the backup
    #[prost(bool, tag = 3)]
    pub will_confirm: bool,
}

/// The backup that this node has sent is stored
#[derive(Debug, Serialize, Deserialize)]
pub struct ConfirmBackup {
    pub bytes: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct BackupPart {
    /// The bytes of all parts in order are the file
    #[prost(bytes = "bytes", tag = 1)]
    pub content: Bytes,
    /// About the size of the file; only in the first part
    #[prost(uint64, tag = 2)]
    pub about_bytes: u64,
}
