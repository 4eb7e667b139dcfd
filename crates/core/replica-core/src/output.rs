//! The actions that a member asks of its driver.

use core::time::Duration;

use bytes::Bytes;
use quartet_broker::{Boot, ConnectionId, DigestVerdict, LogIndex, NodeId, Origin};

use crate::backlog::BacklogRead;
use crate::{HandOverReason, Proposals, Serving, StreamEnd, Ticket, WindowCost};

/// An action that the member asks its driver (the I/O layer) to perform. Actions must be performed in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Open a stream of proposals to this leader.
    OpenStream(NodeId),
    /// Close the stream to the leader, and discard any proposals that it has not sent yet.
    CloseStream,
    /// Send these proposals on the stream to the leader.
    Send(Proposals),
    /// Close the proposal streams of all peers, because this node no longer leads or Raft rejected an entry. The peers then resend their
    /// commands.
    EndPeerStreams,
    /// Append this batch to the log, and answer with [`EntryDone`](crate::Input::EntryDone).
    Append {
        /// The term in which this node leads.
        term: u64,
        /// The content of the entry.
        batch: Bytes,
        /// The number of the entry's commands.
        commands: u32,
    },
    /// Release this capacity for new commands. The commands that occupied it were applied or dropped.
    Free(WindowCost),
    /// This node's boot has become live, or has ended (`None`). Call [`Outbox::set_live`](crate::Outbox::set_live) before the next input.
    Live(Option<Origin>),
    /// Increment the node's boot number on disk, and answer with [`BootStored`](crate::Input::BootStored).
    NextBoot,
    /// The node has started or stopped serving clients, or its reason for not serving has changed.
    Serving(Serving),
    /// Close all connections of this node, before the next entry is applied.
    CloseAll(CloseAllReason),
    /// Transfer the leadership to this voter.
    HandOver(NodeId, HandOverReason),
    /// Begin a checkpoint, unless one is being written.
    Checkpoint,
    /// Perform this disk read with [`BacklogRead::run`], and answer with [`BacklogRead`](crate::Input::BacklogRead).
    ReadBacklog(BacklogRead),
    /// Purge the log up to this entry.
    Purge(LogIndex),
    /// Confirm that all members support the next cluster version, activate it, and answer with
    /// [`UpgradeTried`](crate::Input::UpgradeTried).
    Upgrade,
    /// Ask the node that has this connection to drain it ([`DrainConnection`](crate::Input::DrainConnection)), and answer with
    /// [`PeerAnswered`](crate::Input::PeerAnswered).
    AskPeer(Ticket, ConnectionId),
    /// The peer is still draining the client's old connection. This wait has ended, so start a new one.
    AskAgain(Ticket),
    /// Read the socket of the connection with this serial to its end, and answer with [`WasRead`](crate::Input::WasRead).
    ReadToEnd(Ticket, u64),
    /// The wait for the last commands of a client's old connection has ended.
    WaitOver {
        /// Identifies the wait.
        ticket: Ticket,
        /// True if the old connection's commands are all applied. False if the wait timed out or the peer failed.
        is_complete: bool,
    },
    /// This node must stop.
    Fail(Failure),
    /// Record this event in the node's log output or metrics.
    Notice(Notice),
}

/// Why all connections of this node are to be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseAllReason {
    /// The cluster has declared this boot (incarnation of the node) down, which ends its connections. The node continues under its next
    /// boot.
    BootEnded(Origin),
    /// The node has had no leader for [`leaderless`](crate::Config::leaderless), has become a standby, or its cluster was replaced.
    NoLeader,
    /// A snapshot was installed, and the effects of its entries were skipped. Connections that wait for CONNACK are closed too.
    SnapshotInstalled,
    /// This node is unhealthy and has left service. Its clients should reconnect to another node.
    Sick,
}

/// Why a node must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The node was removed from the cluster.
    Removed,
    /// The log has a higher boot number for this node than its disk has, so the data directory is an old copy.
    StaleBoot {
        /// The boot number of this process.
        own: Boot,
        /// The highest boot number that the log has for this node.
        known: Boot,
    },
    /// The node's state differed from the majority's after this entry.
    Diverged(LogIndex),
}

/// An event that is only logged or counted, and needs no other action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A latency sample: the time from a command's arrival until it was applied on this node.
    CommandTook(Duration),
    /// This many commands were dropped, because the node was declared down after they were made.
    DeadBoot(u32),
    /// The stream to the leader has ended.
    StreamEnded(StreamEnd),
    /// Unapplied commands are being sent to the leader again.
    Resent,
    /// Raft rejected an entry that this leader proposed.
    EntryRefused,
    /// This new leader's wall clock is far ahead of replicated time. The jump was capped, and the duration is the part that was cut off.
    ClockJumped(Duration),
    /// This leader declares a node down because the node has not answered for the given time.
    DeclaredDown(Origin, Duration),
    /// This leader declares a node down that still answers, but has been out of service for the given time.
    DeclaredOut(Origin, Duration),
    /// The comparison of the nodes' state digests at this log index has a new result.
    Voted(LogIndex, DigestVerdict),
    /// The stopping node has given up waiting for its clients' last commands to be applied.
    LastCommandsLate,
}
