//! The events that a member handles.

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{Boot, Broker, ClusterCommand, ConnectionId, LogIndex, NodeId, Timestamp};

use crate::backlog::BacklogReadResult;
use crate::{
    Moment, Parcel, PeerAnswer, Proposals, Publishers, Serving, Sickness, StreamId, Ticket, Vitals, Waiting,
};

/// An event for [`Member::handle`](crate::Member::handle).
pub enum Input<'a> {
    /// Commands of local connections, from the [`Outbox`](crate::Outbox). Each is applied exactly once, unless this node is declared down
    /// first.
    Commands(Parcel),
    /// A command that belongs to no client connection is to be proposed. It is sent once and may be lost, so the caller must watch the
    /// state and retry.
    Cluster(&'a ClusterCommand),
    /// The deadline from [`due`](crate::Member::due) has passed, or the stream to the leader can accept messages again.
    Turn {
        /// The number of messages that the stream to the leader can accept now.
        free_slots: usize,
    },
    /// The periodic check is due (see [`check_due`](crate::Member::check_due)). Carries the current status of Raft, the disk and the peers.
    Check(&'a Report),
    /// The Raft term, the leader or the leader's address has changed.
    Leader {
        /// The current Raft term.
        term: u64,
        /// The term's leader, if one is known.
        leader: Option<NodeId>,
        /// The local wall-clock time. A new leader falls back on it if no time-stamped entry has arrived since the process started.
        wall: Timestamp,
    },
    /// A heartbeat or a heartbeat response has arrived from the given node, with that node's health data.
    Heard(NodeId, Vitals),
    /// The leader has closed this node's proposal stream, or the connection broke.
    StreamBroke,
    /// A peer has opened a proposal stream to this leader. The stream replaces any earlier stream of that peer.
    PeerOpened(StreamId),
    /// A peer has sent proposals to this leader. Wait for [`has_capacity`](crate::Member::has_capacity) before passing on the stream's next
    /// message.
    PeerSent(StreamId, Proposals),
    /// An entry requested by [`Append`](crate::Output::Append) has been applied on this node, or has failed.
    EntryDone {
        /// The term in which the entry was proposed.
        term: u64,
        /// Whether Raft has refused the entry, or another leader has replaced it.
        is_refused: bool,
    },
    /// A log entry has been applied, and its effects have been performed.
    Applied(AppliedEntry<'a>),
    /// A snapshot has replaced the state.
    Installed(&'a Broker),
    /// A disk read of queued or stored messages, requested by [`ReadBacklog`](crate::Output::ReadBacklog), has finished. Its result is to
    /// be proposed.
    BacklogRead(BacklogReadResult),
    /// The log that precedes the checkpoint loaded at startup has been measured, so that it can be purged by size too. Each pair is (log
    /// index, bytes from that entry to the checkpoint), newest first.
    EarlierLog(&'a [(u64, u64)]),
    /// The node has begun to write a checkpoint.
    CheckpointBegun,
    /// The new incarnation number that [`NextBoot`](crate::Output::NextBoot) requested is on disk. The node, which was declared down, can
    /// now register again.
    BootStored(Boot),
    /// The attempt to activate a new cluster version, requested by [`Upgrade`](crate::Output::Upgrade), has finished.
    UpgradeTried {
        /// Whether the new cluster version is now active.
        is_done: bool,
    },
    /// The comparison that [`CompareLines`](crate::Output::CompareLines) requested has finished.
    LinesCompared {
        /// Whether this node and the voters that have answered in time are a majority.
        are_faster: bool,
    },
    /// A client is connecting to this node. Its CONNECT has to wait until the commands of its old connection on another node are applied.
    AwaitTakeoverDrain(Ticket, ConnectionId),
    /// A peer has answered, or failed to answer, the request to finish a reconnecting client's old connection
    /// ([`AskPeer`](crate::Output::AskPeer)).
    PeerAnswered(Ticket, PeerAnswer),
    /// A client has reconnected to a peer. The peer asks this node to drain the client's old connection: to read and apply its last
    /// commands.
    DrainConnection(Ticket, ConnectionId),
    /// The old socket of a client that has reconnected elsewhere has been read, as [`ReadToEnd`](crate::Output::ReadToEnd) requested. All
    /// its commands have been passed to the member.
    WasRead(Ticket),
    /// Something that kept this node from serving is over, so the next check should not wait for its time.
    GateOpened,
    /// The process is stopping, so the member should declare this node down for good. Pass in all commands from the outbox first.
    Retire,
}

/// An entry that was just applied.
pub struct AppliedEntry<'a> {
    /// The state after the entry.
    pub broker: &'a Broker,
    /// Returns the Raft voters as of this entry.
    pub voters: &'a dyn Fn() -> Vec<NodeId>,
    /// The entry's size in the log, in bytes.
    pub bytes: u64,
    /// Who has published in the entry.
    pub publishers: Publishers,
    /// How long it took to apply the entry.
    pub took: Duration,
    /// Whether the entry has a leader's time stamp.
    pub is_stamped: bool,
    /// Whether this node's commands were skipped, because one with an earlier sequence number never reached the log. They must then be
    /// resent.
    pub has_local_gap: bool,
    /// The number of messages that the next checkpoint deletes from disk.
    pub released_messages: usize,
    /// The bytes of memory that the next checkpoint can free, by writing buffered queue items and long-lived messages.
    pub backlog_bytes: u64,
    /// The number of backlogs (on-disk queues) that have new items for the next checkpoint.
    pub grown_backlogs: usize,
}

/// The status of Raft, the disk and the peers, which the I/O layer collects for each periodic check.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The time since this node last heard from a leader or, as the leader, from a majority. `None` if that is unknown.
    pub since_leader_contact: Option<Duration>,
    /// Whether other nodes report contact with a leader while this node has none.
    pub others_have_leader: bool,
    /// The highest commit index that any leader has reported. This node may not have that entry yet.
    pub committed: LogIndex,
    /// The last entry of this node's log.
    pub last: LogIndex,
    /// How long the running sync of the log has taken so far.
    pub syncing_for: Duration,
    /// The log index of the newest checkpoint that is synced to disk. `None` if there is no checkpoint yet.
    pub checkpoint: Option<LogIndex>,
    /// The last purged entry.
    pub purged: LogIndex,
    /// The entries up to here are to be erased from the disk, so they are not kept for peers that may fall behind later.
    pub erase_until: LogIndex,
    /// What the I/O layer still waits for before clients may be served, such as the commit of the initial settings or ACL. `None` if
    /// nothing.
    pub awaited: Option<Serving>,
    /// The status of all members. Empty unless this node is the leader.
    pub members: Vec<MemberReport>,
    /// The replication progress of the other members, if this node leads. A member may be listed twice: for its log, and for a snapshot.
    pub followers: Vec<FollowerReport>,
    /// Whether this node is a standby: it replicates the log at a backup site, and serves no clients.
    pub is_standby: bool,
    /// The standby members, each with its last replicated index. The index is `None` unless this node leads and knows it.
    pub standbys: Vec<(NodeId, Option<LogIndex>)>,
    /// Whether a node of the cluster is short of disk.
    pub is_short_of_disk: bool,
    /// Whether this node is short of disk or of memory. `None` if it has enough of both.
    pub shortage: Option<Sickness>,
    /// How long the leader's response on this node's proposal stream is overdue. Zero if it is not overdue.
    pub unanswered: Duration,
    /// The peers from which a large message of entries or proposals is arriving, each with the bytes since the last report.
    pub arrived: Vec<(NodeId, u64)>,
    /// The local wall-clock time.
    pub wall: Timestamp,
    /// The amount of message data in the state, and when it was measured. A decrease triggers a checkpoint to free disk space. `None` if
    /// the state was locked.
    pub waiting: Option<(Moment, Waiting)>,
}

/// A follower's replication progress, from which the leader decides how much log to keep.
#[derive(Clone, Copy, Debug)]
pub struct FollowerReport {
    /// The follower's last log index, or the index of the snapshot that it is receiving.
    pub reached: LogIndex,
    /// The time since the follower last answered. Zero while it is receiving a snapshot.
    pub silent: Duration,
}

/// A member as its leader sees it.
#[derive(Clone, Copy, Debug)]
pub struct MemberReport {
    /// The member's Raft id.
    pub node: NodeId,
    /// Whether the member has a vote.
    pub is_voter: bool,
    /// The member's priority for becoming the leader.
    pub rank: crate::LeadRank,
    /// How long ago the member answered; `None` if it never has.
    pub silent: Option<Duration>,
    /// The newest cluster version that the member supports. `None` if the member has not reported one.
    pub cluster_version: Option<u16>,
}
