//! The errors that stop a replica or refuse a request, each as one line for an operator.
//!
//! A replica that fails stops applying and answering. The process should print the line and exit. The next start continues from the data
//! on disk, unless that is lost ([`Error::is_lost_disk`]).

use std::path::PathBuf;

use quartet_broker::{Boot, LogIndex, NEWEST_CLUSTER_VERSION, NodeId};
use quartet_replica_core::own_disk::{EntryId, Stale};
use quartet_replica_core::sites::{Lineage, Predecessor};

/// Records that another cluster has replaced this node's cluster, so that the node must not run on its current data.
#[derive(Clone, Debug)]
pub struct Fence {
    /// The cluster that has replaced this node's cluster.
    pub by: Lineage,
    /// This node's cluster, and the last of its entries that the new cluster has. Later entries exist only in the old log.
    pub cut: Predecessor,
    /// Whether the fence is permanent and is stored on disk. If not, the other cluster may still give up in favour of this one.
    pub is_lasting: bool,
}

impl Fence {
    /// Builds a `Fence` from the last shared entry alone, which is all that release 0.5.0 has stored.
    pub(crate) fn at(cut: Predecessor) -> Self {
        Self { by: Lineage { predecessors: vec![cut.clone()], ..Lineage::default() }, cut, is_lasting: true }
    }
}

/// An error of the replica. Its message says what went wrong, where, and what the operator should do.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The configuration contradicts itself.
    #[error("configuration: {what}; {remedy}")]
    Config {
        /// Which settings are wrong, and how.
        what: String,
        /// What the operator should change.
        remedy: &'static str,
    },
    /// The Raft log refused an operation or failed.
    #[error("raft log: {0}")]
    Log(#[from] quartet_raft_log::Error),
    /// Raft stopped by itself, usually because the log failed.
    #[error("raft stopped: {why}; start this node again")]
    Raft {
        /// The reason that openraft gives.
        why: String,
    },
    /// A checkpoint could not be written or read.
    #[error("checkpoint {}: {why}; {remedy}", .path.display())]
    Checkpoint {
        /// The file or directory.
        path: PathBuf,
        /// Why the read or write failed.
        why: String,
        /// What the operator should do.
        remedy: &'static str,
    },
    /// The checkpoint on this node's disk is damaged.
    #[error("checkpoint {}: {why}; rebuild this node from its peers", .path.display())]
    DamagedCheckpoint {
        /// The file or directory.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// A snapshot from a peer is incomplete or damaged, or its transfer was given up.
    #[error("checkpoint {}: {why}; the peer sends it again", .path.display())]
    SnapshotTransfer {
        /// The directory that received it.
        path: PathBuf,
        /// What went wrong.
        why: String,
    },
    /// Entries are missing between the newest checkpoint and the start of the log.
    #[error("the log starts at entry {first}, but the newest readable checkpoint ends at entry {checkpoint}")]
    Hole {
        /// Last entry in the checkpoint; 0 without one.
        checkpoint: u64,
        /// First entry in the log.
        first: u64,
    },
    /// The requested state is older than the checkpoint and the log on this disk.
    #[error(
        "the state after entry {} cannot be made from this disk: its checkpoint is at entry {}, and the \
         log before that is purged; ask for a later entry, or use the disk of a node with an older \
         checkpoint", .wanted.0, .earliest.0
    )]
    TooEarly {
        /// The requested entry.
        wanted: LogIndex,
        /// The earliest entry whose state can be reconstructed from this disk.
        earliest: LogIndex,
    },
    /// A committed entry cannot be decoded.
    #[error("entry {} cannot be applied: {why}; run the release that its leader runs", .index.0)]
    Entry {
        /// The index of the entry.
        index: LogIndex,
        /// Why the entry cannot be applied.
        why: String,
    },
    /// The replicated state has a cluster version that this release does not know.
    #[error(
        "this cluster has behaviour {needed} and this release knows {NEWEST_CLUSTER_VERSION}: install \
         {release} on this node and start it again on the same data"
    )]
    Outdated {
        /// The cluster version in force.
        needed: u16,
        /// The release to install: the first that supports the needed cluster version, if a peer has named one.
        release: String,
    },
    /// The boot counter on this disk is lower than the one that the cluster knows for this node.
    #[error("this node begins boot {}, but the cluster knows boot {} of it: its disk was restored from \
        an old copy, or has lost synced writes, and must not vote", .own.0, .known.0)]
    StaleBoot {
        /// The boot number that this disk's counter produced.
        own: Boot,
        /// The highest boot number that the cluster has seen from this node.
        known: Boot,
    },
    /// The log lacks entries that this node has confirmed, up to this one.
    #[error("this node has confirmed entries that its log lacks (up to entry {}): its disk was restored from \
        an old copy, or has lost synced writes, and must not vote", .0.index)]
    ConfirmedEntryMissing(EntryId),
    /// This node is not a member any more.
    #[error(
        "this node (id {node}) was removed from its cluster, which goes on without it; to add it again, set cluster.join = true, \
         remove its cluster.seeds, and then empty its data directory"
    )]
    Removed {
        /// The node's Raft id.
        node: u64,
    },
    /// Another cluster has replaced this node's.
    #[error("this node is fenced: another cluster has replaced its own after entry {}; `quartet site \
        rejoin` saves the messages that only this disk has, and makes the node ready to join", .0.cut.index)]
    Fenced(Box<Fence>),
    /// The node joins another cluster. The process has to [retire](crate::StoppedDisk::retire) its data.
    #[error("this node leaves its cluster for the one that has taken its place")]
    Follows,
    /// This disk is a copy, and another process is running on the original.
    #[error(
        "this disk is a copy: its node was found running at {address}; to use the copy as a cluster of its own, give it its own \
         cluster.seeds and run `quartet cluster recover`; to start it as it is, where it reaches no original, delete {}", .mark.display()
    )]
    Twin {
        /// The address at which the original node is running.
        address: String,
        /// The file that keeps the copy from starting again.
        mark: PathBuf,
    },
    /// The node has started on the disk of another member.
    #[error(
        "this disk belongs to {owner}, but node.name is {name}, which is another member; mount the disk of {name}, or use the \
         configuration of {owner}"
    )]
    DiskOfAnother {
        /// The member to which the disk belongs.
        owner: String,
        /// The name in the configuration.
        name: String,
    },
    /// An operator has promoted this node's site to replace the lost main site. The process must now call [`take_over`](crate::take_over).
    #[error("this node takes over from the lost site")]
    TakesOver(String),
    /// Only the leader can do this, and this node does not lead.
    #[error("{}", match .leader {
        Some(node) => format!("node id {} leads, not this node; ask that one", node.0),
        None => "no leader is known; try again in a moment".to_owned(),
    })]
    NotLeader {
        /// The leader, if this node knows one.
        leader: Option<NodeId>,
    },
    /// A change of the members was refused or is not complete.
    #[error("{what}; {remedy}")]
    Members {
        /// Why the change was rejected or is incomplete.
        what: String,
        /// What the operator should do.
        remedy: &'static str,
    },
    /// No node answers at the address of a new member: it has not started yet, or its name does not resolve yet.
    #[error(
        "no node answers at {address}: {why}; start the node there first; its address is its cluster.address"
    )]
    Absent {
        /// The address that was called.
        address: String,
        /// The error of the network.
        why: String,
    },
    /// All seeds are empty, and the file at this path holds an imported state. The cluster must be started by restoring that file.
    #[error("{} has the state of an import, with which this cluster begins", .0.display())]
    FirstStateWaits(PathBuf),
    /// A backup could not be made, read or restored.
    #[error("{what}; {remedy}")]
    Backup {
        /// What is wrong with the backup or the operation.
        what: String,
        /// What the operator should do.
        remedy: &'static str,
    },
    /// An ACL could not be put in force.
    #[error("{what}; {remedy}")]
    Access {
        /// Why the ACL could not be activated.
        what: String,
        /// What the operator should do.
        remedy: &'static str,
    },
    /// A session or retained messages could not be removed.
    #[error("{what}; {remedy}")]
    Removal {
        /// Why the removal failed.
        what: String,
        /// What the operator should do.
        remedy: &'static str,
    },
    /// The data directory and the peers belong to different clusters.
    #[error(
        "this node's disk belongs to cluster {own:032x}, but its peers are of cluster {theirs:032x}; check data_dir and seeds, \
         or after a promotion run `quartet site rejoin`"
    )]
    OtherCluster {
        /// The cluster of the data directory.
        own: u128,
        /// The cluster of the peers that answer.
        theirs: u128,
    },
    /// The data directory contains files that are not Quartet's.
    #[error("{} holds {found:?}, which is not quartet's; set data_dir to an empty directory", .dir.display())]
    Foreign {
        /// The data directory.
        dir: PathBuf,
        /// The first unknown file name, in sorted order.
        found: String,
    },
    /// This node's state differs from the majority's.
    #[error("the state after entry {} differs from that of most nodes: this node stops; start it again \
        and it is rebuilt from its peers (the state is set aside in its data directory); report this", .index.0)]
    Diverged {
        /// The entry after which the digests were compared.
        index: LogIndex,
    },
    /// The operating system refused to start a thread.
    #[error("no thread for raft: {why}; raise the limit of threads")]
    Threads {
        /// The error of the operating system.
        why: String,
    },
    /// The replica was shut down.
    #[error("this replica was shut down")]
    Stopped,
}

impl From<Stale> for Error {
    fn from(stale: Stale) -> Self {
        match stale {
            Stale::Boot { own, known } => Self::StaleBoot { own, known },
            Stale::Entry(entry) => Self::ConfirmedEntryMissing(entry),
        }
    }
}

impl Error {
    /// Whether the node must never run on its disk again, and has to be replaced.
    #[must_use]
    pub fn is_lost_disk(&self) -> bool {
        match self {
            Self::Log(error) => error.is_damage(),
            other => {
                matches!(
                    other,
                    Self::DamagedCheckpoint { .. }
                        | Self::Hole { .. }
                        | Self::StaleBoot { .. }
                        | Self::ConfirmedEntryMissing(_)
                )
            }
        }
    }

    /// The error for a state with a cluster version that this release does not know. `release` is the first release that knows it, if a peer
    /// has reported one.
    pub(crate) fn outdated(needed: u16, release: Option<&str>) -> Self {
        let release = release.map_or_else(
            || "the release that its peers run".to_owned(),
            |release| format!("{release} or newer"),
        );
        Self::Outdated { needed, release }
    }
}
