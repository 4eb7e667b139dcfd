//! The actions that a member asks the I/O layer to perform.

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
    /// Give this reserved capacity back, so that connections can submit more commands. The commands that held it were applied or dropped.
    Free(WindowCost),
    /// Start accepting client commands, because the log has registered this node as up, or stop (`None`), because it was declared down.
    /// Call [`Outbox::set_live_boot`](crate::Outbox::set_live_boot) before the next input.
    Live(Option<Origin>),
    /// Increment the node's incarnation (boot) number on disk, so that it can register again after it was declared down. Answer with
    /// [`BootStored`](crate::Input::BootStored).
    NextBoot,
    /// The node has started or stopped serving clients, or its reason for not serving has changed.
    Serving(Serving),
    /// Close all connections of this node, before the next entry is applied.
    CloseAll(CloseAllReason),
    /// Transfer the leadership to this voter.
    HandOver(NodeId, HandOverReason),
    /// Send so many bytes to each other follower that votes. Answer with [`LinesCompared`](crate::Input::LinesCompared).
    CompareLines {
        /// The size of the message.
        bytes: u64,
        /// The time in which a majority must have it.
        within: Duration,
    },
    /// Begin a checkpoint, unless one is being written.
    Checkpoint,
    /// Read stored messages that the state machine needs from disk, with [`BacklogRead::read_from`]. Answer with
    /// [`BacklogRead`](crate::Input::BacklogRead).
    ReadBacklog(BacklogRead),
    /// Purge the log up to this entry.
    Purge(LogIndex),
    /// Confirm that all members support the next cluster version, activate it, and answer with
    /// [`UpgradeTried`](crate::Input::UpgradeTried).
    Upgrade,
    /// A client has reconnected here. Ask the node of its old connection to read and apply what the client last sent there
    /// ([`DrainConnection`](crate::Input::DrainConnection)). Answer with [`PeerAnswered`](crate::Input::PeerAnswered).
    AskPeer(Ticket, ConnectionId),
    /// Keep the client's CONNECT waiting and ask the peer again, because it is still busy with the last commands of the client's old
    /// connection. The wait with this ticket has ended.
    AskAgain(Ticket),
    /// A client has reconnected to a peer. Read what remains on its old socket, named by its serial number, and answer with
    /// [`WasRead`](crate::Input::WasRead).
    ReadToEnd(Ticket, u64),
    /// The wait for the last commands of a client's old connection has ended.
    WaitOver {
        /// Identifies the request that was waiting for the client's old connection.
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
    /// The cluster has declared this node down, which ends its connections. The node then registers again as a new incarnation.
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
    /// The log records a later start of this node (a higher boot number) than its disk does, so the data directory is an old copy.
    StaleBoot {
        /// The node's start counter (boot number) according to its data directory.
        own: Boot,
        /// The highest start counter (boot number) that the log has for this node.
        known: Boot,
    },
    /// The node's state differed from the majority's after this entry.
    Diverged(LogIndex),
}

/// An event that is only logged or counted, and needs no other action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A command took this long from its arrival until it was applied on this node. For the latency metric.
    CommandTook(Duration),
    /// This many commands were dropped, because the node was declared down after they were made.
    DeadBoot(u32),
    /// The stream to the leader has ended.
    StreamEnded(StreamEnd),
    /// Unapplied commands are being sent to the leader again.
    Resent,
    /// Raft rejected an entry that this leader proposed.
    EntryRefused,
    /// This new leader's wall clock is far ahead of the log's last time stamp. The jump was capped, so that a wrong clock cannot expire all
    /// sessions. The duration is the part that was cut off.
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
