//! The configuration of a replica, read once at its start.
//!
//! The settings that `apply` reads are replicated. [`Config::settings`] is only proposed when the cluster is formed.

mod memory;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{NEWEST_CLUSTER_VERSION, Settings};
use quartet_raft_log::{Placement, TestSwitch};

use crate::Error;
use crate::dial::{Dial, PlainDial};
use crate::shared_key::NodeKey;
pub(crate) use memory::MemoryShares;

/// One of the nodes that form the cluster. Its Raft id is its position in the list, from 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seed {
    /// The node's name.
    pub name: String,
    /// The address for peers, `host:port`.
    pub peer_address: String,
    /// The address for MQTT clients, `host:port`; may be empty.
    pub client_address: String,
}

/// The configuration of a replica. [`Config::new`] sets all defaults.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node's name. A node that forms the cluster is one of the seeds.
    pub name: String,
    /// The directory of the log and the checkpoints. It is created if it does not exist.
    pub data_dir: PathBuf,
    /// The first members: the same list in the same order on each of them. A node that is not in the list waits to be added.
    pub seeds: Vec<Seed>,
    /// This node's address for peers, `host:port`, if it is configured. If the membership has another one, the peers are informed.
    pub peer_address: String,
    /// How connections to peers are opened. The default is plain TCP.
    pub dial: Arc<dyn Dial>,
    /// The key that callers prove on a cluster port without TLS. The replica loads it, and follows its file.
    pub shared_key: Option<Arc<NodeKey>>,
    /// This node's address for MQTT clients, `host:port`; may be empty.
    pub client_address: String,
    /// The node's site and role. The standby flag applies only when the node joins a site that has no member yet.
    pub placement: Placement,
    /// The initial replicated settings. They are proposed once, when the cluster is formed.
    pub settings: Settings,
    /// Whether the configuration names an ACL. If so, clients are served only after
    /// [`Replica::set_access_list_settled`](crate::Replica::set_access_list_settled).
    pub access_list: bool,
    /// The path where an import from another broker leaves its state. While that state is there, this node refuses to form an empty
    /// cluster.
    pub first_state: Option<PathBuf>,
    /// Whether the command that starts this process has just made the data directory, for a new cluster. No configuration key sets this:
    /// a file outlives the directory, and an emptied node must wait for the calls of its old cluster.
    pub is_made_for_new_cluster: bool,
    /// The number of threads for the connections to peers. With none, Raft's thread serves them.
    pub peer_threads: usize,
    /// Limits on the sizes of entries, buffers and caches.
    pub limits: Limits,
    /// Intervals and time-outs.
    pub timing: Timing,
    /// A checkpoint is due after this many bytes of applied log. A restart replays about as much.
    pub checkpoint_bytes: u64,
    /// How many bytes of log are kept although the newest checkpoint covers them. A node that missed less than that needs no snapshot.
    pub log_kept: u64,
    /// For the simulation of upgrades: the highest cluster version with which this node forms a cluster.
    pub first_cluster_version: u16,
    /// For tests: each checkpoint is read back, and its digest and messages are checked. From [`TestSwitch::VerifyCheckpoints`].
    pub verify_checkpoints: bool,
    /// For tests: `apply` panics on a PUBLISH to this topic. From [`TestSwitch::PanicOnTopic`].
    pub panic_on_topic: Option<String>,
    /// For tests: this node does not apply a PUBLISH to this topic, so that its state diverges. From [`TestSwitch::DivergeOnTopic`].
    pub diverge_on_topic: Option<String>,
    /// For tests: a PUBLISH to this topic counts as an internal fault. From [`TestSwitch::FaultOnTopic`].
    pub fault_on_topic: Option<String>,
}

/// Limits on the sizes of entries, buffers and caches. They are independent of each other: an item that exceeds a limit is sent alone.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Maximum bytes of commands in one log entry. A larger command gets its own entry.
    pub batch_bytes: usize,
    /// Maximum commands in one log entry. It bounds the time for which one entry delays the next.
    pub batch_commands: u32,
    /// The maximum number of entries that the leader has proposed and not yet applied. A higher number only makes batches smaller.
    pub entries_in_flight: usize,
    /// Largest gRPC message accepted from a peer. Do not lower it: an entry that a node cannot receive stops that node. So it has room
    /// for the largest packet that any configuration allows.
    pub grpc_message: usize,
    /// The node's memory budget (`limits.memory_mark`), in bytes. Buffers and caches each take at most a fixed share of it, whatever the
    /// other limits say.
    pub memory: u64,
    /// Bytes of commands that this node may have proposed and not yet applied.
    pub window: usize,
    /// Bytes of messages in memory, besides those that no checkpoint has written yet. Beyond it the oldest messages are kept on disk
    /// only.
    pub message_memory: u64,
    /// The size of the Raft log's memtable in bytes; twice as much is in use during a flush. A smaller memtable makes RocksDB write more
    /// entries twice.
    pub log_memory: u64,
    /// Bytes of QoS 0 messages that wait for one peer. Beyond it the newest message is dropped.
    pub qos0_queue: usize,
}

/// Intervals and time-outs.
#[derive(Clone, Debug)]
pub struct Timing {
    /// Interval between heartbeats.
    pub heartbeat: Duration,
    /// The minimum time between two small log entries. Commands are held back for half of this time before they are sent to the leader.
    /// `None` leaves it to group commit.
    pub commit_interval: Option<Duration>,
    /// Shortest time from the end of the leader's lease until a follower starts an election.
    pub election_min: Duration,
    /// The longest election time-out. It is also the leader's lease: after a heartbeat no node votes for another leader for this long. So a
    /// dead leader is replaced after the lease and one election time-out.
    pub election_max: Duration,
    /// A node closes its clients after this time without a leader.
    pub leaderless: Duration,
    /// The leader declares a node down after it has been silent for this long. The time is longer than any stalled fsync.
    pub silence: Duration,
    /// Interval between updates of `$SYS`; zero disables `$SYS`.
    pub system: Duration,
    /// How long all members must have supported a newer cluster version before the leader activates it. Until then any node can go back to
    /// the previous release.
    pub upgrade_after: Duration,
    /// The time limit for each step of a shutdown: handing over leadership, declaring this node down, and writing a checkpoint.
    pub shutdown: Duration,
    /// How long a stopping node waits for its clients' last commands to be applied before it declares itself down. Long enough for a change
    /// of leader, and short enough to leave time within that step's `shutdown` limit.
    pub last_commands: Duration,
}

impl Config {
    /// The default configuration of a node.
    #[must_use]
    pub fn new(name: impl Into<String>, data_dir: impl Into<PathBuf>, seeds: Vec<Seed>) -> Self {
        Self {
            name: name.into(),
            data_dir: data_dir.into(),
            seeds,
            peer_address: String::new(),
            dial: Arc::new(PlainDial),
            shared_key: None,
            client_address: String::new(),
            placement: Placement::default(),
            settings: Settings::of_new_clusters(),
            access_list: false,
            first_state: None,
            is_made_for_new_cluster: false,
            peer_threads: 0,
            limits: Limits::default(),
            timing: Timing::default(),
            checkpoint_bytes: 64 << 20,
            log_kept: 64 << 20,
            first_cluster_version: NEWEST_CLUSTER_VERSION,
            verify_checkpoints: TestSwitch::VerifyCheckpoints.value().is_some(),
            panic_on_topic: TestSwitch::PanicOnTopic.value(),
            diverge_on_topic: TestSwitch::DivergeOnTopic.value(),
            fault_on_topic: TestSwitch::FaultOnTopic.value(),
        }
    }

    /// Refuses settings that contradict each other.
    ///
    /// # Errors
    /// [`Error::Config`], with the first contradiction found and its remedy.
    pub fn check(&self) -> Result<(), Error> {
        let refuse = |what: String, remedy| Err(Error::Config { what, remedy });
        let Limits { batch_bytes, batch_commands, entries_in_flight, grpc_message, window, .. } = self.limits;
        // The largest entry must fit in a gRPC message: a peer that cannot receive one entry receives no later one either.
        let entry = batch_bytes.max(quartet_acl::MAXIMUM_TEXT).saturating_add(HEADS);
        if entry > grpc_message {
            let what = format!(
                "a log entry may have {entry} bytes, and a message between nodes holds {grpc_message} bytes"
            );
            return refuse(what, "lower the size of a batch, or raise that of a message");
        }
        if window < SMALLEST_WINDOW {
            let what = format!("a window of {window} bytes has no room for a few commands");
            return refuse(what, "raise it to 256 KiB at least");
        }
        if batch_commands == 0 || entries_in_flight == 0 {
            return refuse("a batch or the entries in flight are zero".into(), "use at least 1");
        }
        let Timing { heartbeat, election_min, election_max, leaderless, silence, .. } = self.timing;
        if heartbeat.saturating_mul(2) > election_min || election_min >= election_max {
            let what = format!(
                "election between {election_min:?} and {election_max:?} with heartbeats of {heartbeat:?}"
            );
            return refuse(
                what,
                "keep two heartbeats below the shortest election time-out, and that below the longest",
            );
        }
        if leaderless <= election_max || silence <= leaderless {
            let what =
                format!("clients are closed after {leaderless:?} and a node declared down after {silence:?}");
            return refuse(what, "keep election below leaderless below silence");
        }
        let mut names: Vec<_> = self.seeds.iter().map(|seed| seed.name.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        if names.len() != self.seeds.len() {
            return refuse("two seeds have the same name".into(), "give every node its own name");
        }
        Ok(())
    }
}

/// Maximum bytes that the headers of commands, entries and messages add to their contents.
const HEADS: usize = 64 << 10;

/// The minimum size of the proposal window (commands proposed but not yet applied), in bytes. A quarter of the window is for large
/// payloads.
const SMALLEST_WINDOW: usize = 256 << 10;

/// The default limit on a gRPC message: the largest MQTT packet (256 MiB), plus 32 MiB for headers and cluster commands such as an ACL.
const LARGEST_MESSAGE: usize = (256 + 32) << 20;

impl Default for Limits {
    fn default() -> Self {
        Self {
            batch_bytes: 2 << 20,
            batch_commands: 4096,
            entries_in_flight: 4,
            grpc_message: LARGEST_MESSAGE,
            memory: u64::MAX,
            window: 64 << 20,
            // Enough for a burst of 200,000 small messages. A healthy peer receives them within a second.
            qos0_queue: 32 << 20,
            message_memory: 512 << 20,
            log_memory: 16 << 20,
        }
    }
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(250),
            commit_interval: None,
            election_min: Duration::from_millis(500),
            election_max: Duration::from_millis(750),
            leaderless: Duration::from_secs(5),
            silence: Duration::from_secs(10),
            system: Duration::ZERO,
            upgrade_after: Duration::from_secs(600),
            shutdown: Duration::from_secs(5),
            last_commands: Duration::from_secs(2),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_valid() {
        Config::new("a", "/nowhere", Vec::new()).check().expect("defaults");
    }

    #[test]
    fn contradicting_limits_are_refused() {
        let mut config = Config::new("a", "/nowhere", Vec::new());
        config.limits.window = SMALLEST_WINDOW - 1;
        assert!(config.check().unwrap_err().to_string().contains("no room for a few commands"));
        let mut config = Config::new("a", "/nowhere", Vec::new());
        config.limits.batch_commands = 0;
        assert!(config.check().unwrap_err().to_string().contains("zero"));
        let mut config = Config::new("a", "/nowhere", Vec::new());
        for (batch, message) in [(2 << 20, 2 << 20), (1 << 10, 1 << 20)] {
            (config.limits.batch_bytes, config.limits.grpc_message) = (batch, message);
            assert!(config.check().unwrap_err().to_string().contains("a log entry may have"));
        }
    }
}
