//! The events that a member handles.

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{Boot, Broker, ClusterCommand, ConnectionId, LogIndex, NodeId, Timestamp};

use crate::backlog::BacklogFind;
use crate::{Moment, Parcel, PeerAnswer, Proposals, Serving, Sickness, StreamId, Ticket, Vitals, Waiting};

/// An event for [`Member::handle`](crate::Member::handle).
pub enum Input<'a> {
    /// Commands of connections, from the [`Outbox`](crate::Outbox). Each is applied exactly once, unless its boot ends first.
    Commands(Parcel),
    /// A command of the cluster. It is sent once and may be lost: its proposer looks at the state, and proposes it again.
    Cluster(&'a ClusterCommand),
    /// The time of [`due`](crate::Member::due) has come, or the stream to the leader has room again.
    Turn {
        /// The messages that this stream takes now.
        room: usize,
    },
    /// The time of [`check_due`](crate::Member::check_due) has come.
    Check(&'a Report),
    /// Raft has another term or leader, or the leader has another address.
    Leader {
        /// The term.
        term: u64,
        /// The term's leader, if one is known.
        leader: Option<NodeId>,
        /// The wall clock, for a leader that has never heard a time stamp.
        wall: Timestamp,
    },
    /// A heartbeat or its answer has come from this node.
    Heard(NodeId, Vitals),
    /// The stream to the leader has ended at the other side, or broke.
    StreamBroke,
    /// A peer has opened a stream to this leader. It replaces that peer's earlier one.
    PeerOpened(StreamId),
    /// A message of such a stream. Wait for [`has_room`](crate::Member::has_room) before the next.
    PeerSent(StreamId, Proposals),
    /// An entry of [`Append`](crate::Output::Append) is applied here, or will never be.
    EntryDone {
        /// The term in which the entry was proposed.
        term: u64,
        /// Whether Raft has refused the entry, or another leader has replaced it.
        is_refused: bool,
    },
    /// An entry is applied, and its effects are performed.
    Applied(AppliedEntry<'a>),
    /// A snapshot has replaced the state.
    Installed(&'a Broker),
    /// The result of [`ReadBacklog`](crate::Output::ReadBacklog).
    BacklogRead(BacklogFind),
    /// The log behind the checkpoint of this start: some entries, descending, each with the bytes from there up to that checkpoint.
    EarlierLog(&'a [(u64, u64)]),
    /// A checkpoint begins.
    CheckpointBegun,
    /// The boot of [`NextBoot`](crate::Output::NextBoot) is on disk.
    BootStored(Boot),
    /// The work of [`Upgrade`](crate::Output::Upgrade) is over.
    UpgradeTried {
        /// Whether the cluster version is in force.
        is_done: bool,
    },
    /// A CONNECT here waits for the last commands of a connection on another node.
    AwaitTakeoverDrain(Ticket, ConnectionId),
    /// The answer to [`AskPeer`](crate::Output::AskPeer).
    PeerAnswered(Ticket, PeerAnswer),
    /// A peer waits for the last commands of a connection here.
    Finish(Ticket, ConnectionId),
    /// The work of [`ReadToEnd`](crate::Output::ReadToEnd) is done, and the outbox was emptied since.
    WasRead(Ticket),
    /// The process stops: its boot is to end, and no other follows. Empty the outbox first.
    Retire,
}

/// An entry that was just applied.
pub struct AppliedEntry<'a> {
    /// The state after the entry.
    pub broker: &'a Broker,
    /// Lists the voters after it.
    pub voters: &'a dyn Fn() -> Vec<NodeId>,
    /// The entry's size in the log, in bytes.
    pub bytes: u64,
    /// How long it took to apply the entry.
    pub took: Duration,
    /// Whether the entry has a leader's time stamp.
    pub is_stamped: bool,
    /// Whether the entry has a gap in this node's stream.
    pub has_own_gap: bool,
    /// The messages that the next checkpoint deletes.
    pub released_messages: usize,
    /// The bytes that it takes out of memory: those of backlogs, and of messages that last.
    pub backlog_bytes: u64,
    /// The number of these backlogs.
    pub grown_backlogs: usize,
}

/// What the driver knows of Raft, the disk and the peers.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// How long ago a leader was heard, or this leader heard a majority.
    pub led: Option<Duration>,
    /// Whether other nodes say that they hear a leader, while this one does not.
    pub are_others_led: bool,
    /// The last committed entry, as far as any leader has told. This node may not have it yet.
    pub committed: LogIndex,
    /// The last entry of this node's log.
    pub last: LogIndex,
    /// The last entry of the newest checkpoint that is synced.
    pub checkpoint: Option<LogIndex>,
    /// The last purged entry.
    pub purged: LogIndex,
    /// What clients wait for in a new cluster or after a start: its first settings, or its ACL.
    pub awaited: Option<Serving>,
    /// All members, if this node leads.
    pub members: Vec<MemberReport>,
    /// How far the other members are, if this node leads. A member may be listed twice: with its log, and with a snapshot.
    pub followers: Vec<FollowerReport>,
    /// Whether this node is a standby.
    pub stands_by: bool,
    /// The members that are, each with its last entry if this node leads and knows that.
    pub standbys: Vec<(NodeId, Option<LogIndex>)>,
    /// Whether a node of the cluster is short of disk.
    pub is_short_of_disk: bool,
    /// What this node itself is short of.
    pub shortage: Option<Sickness>,
    /// How long the answer of a leader to the stream of proposals is overdue.
    pub unanswered: Duration,
    /// The wall clock.
    pub wall: Timestamp,
    /// What waits in the state, and when that was read; `None` while the state is busy.
    pub waiting: Option<(Moment, Waiting)>,
}

/// The place in the log from which a follower goes on.
#[derive(Clone, Copy, Debug)]
pub struct FollowerReport {
    /// The last entry that the follower has, or that it will have with the snapshot that is under way.
    pub reached: LogIndex,
    /// How long ago the follower answered. It is zero while a snapshot is under way.
    pub silent: Duration,
}

/// A member as its leader sees it.
#[derive(Clone, Copy, Debug)]
pub struct MemberReport {
    /// The member's Raft id.
    pub node: NodeId,
    /// Whether the member has a vote.
    pub is_voter: bool,
    /// Whether the member should lead.
    pub rank: crate::LeadRank,
    /// How long ago the member answered; `None` if it never has.
    pub silent: Option<Duration>,
    /// The newest cluster version that the member knows; `None` if it has not said.
    pub cluster_version: Option<u16>,
}
