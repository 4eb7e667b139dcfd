//! The actions that a member asks of its driver.

use core::time::Duration;

use bytes::Bytes;
use quartet_broker::{Boot, ConnectionId, DigestVerdict, LogIndex, NodeId, Origin};

use crate::backlog::BacklogRead;
use crate::{HandOverReason, Proposals, Serving, StreamEnd, Ticket, WindowCost};

/// An action, to be carried out in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Open a stream of proposals to this leader.
    OpenStream(NodeId),
    /// Drop the stream to the leader, with all that it has not sent.
    CloseStream,
    /// Send these proposals on the stream to the leader.
    Send(Proposals),
    /// End the streams of all peers: this node leads no more, or an entry was refused. They send their commands again.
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
    /// These bytes of the window are free again.
    Free(WindowCost),
    /// This boot is live now, or none. Tell the [`Outbox`](crate::Outbox) before the next input.
    Live(Option<Origin>),
    /// Store the next boot, and answer with [`BootStored`](crate::Input::BootStored).
    NextBoot,
    /// Whether clients are served has changed.
    Serving(Serving),
    /// Close all connections of this node, before the next entry is applied.
    CloseAll(CloseAllReason),
    /// Transfer the leadership to this voter.
    HandOver(NodeId, HandOverReason),
    /// Begin a checkpoint, unless one is being written.
    Checkpoint,
    /// [`Run`](BacklogRead::run) this, and answer with [`BacklogRead`](crate::Input::BacklogRead).
    ReadBacklog(BacklogRead),
    /// Purge the log up to this entry.
    Purge(LogIndex),
    /// Ask all members once more, put the next cluster version in force, and answer with [`UpgradeTried`](crate::Input::UpgradeTried).
    Upgrade,
    /// Pass [`Finish`](crate::Input::Finish) to the node of this connection, and answer with [`PeerAnswered`](crate::Input::PeerAnswered).
    AskPeer(Ticket, ConnectionId),
    /// A wait is over, but the peer is still at work on the last commands. Begin another one.
    AskAgain(Ticket),
    /// Read the socket of the connection with this serial to its end, and answer with [`WasRead`](crate::Input::WasRead).
    ReadToEnd(Ticket, u64),
    /// A wait for last commands is over.
    WaitOver {
        /// The wait.
        ticket: Ticket,
        /// False if the wait was given up.
        is_complete: bool,
    },
    /// This node must stop.
    Fail(Failure),
    /// Something for the log or the metrics.
    Notice(Notice),
}

/// Why all connections of this node are to be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseAllReason {
    /// The boot of the connections is over. The node continues with the next boot.
    BootEnded(Origin),
    /// No leader was heard for the time [`leaderless`](crate::Config::leaderless), so nothing can be acknowledged here.
    NoLeader,
    /// A snapshot was installed, and the effects of its entries were skipped. Connections that wait for CONNACK are closed too.
    SnapshotInstalled,
    /// This node has left service, and its clients are better off at another.
    Sick,
}

/// Why a node must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The node was removed from the cluster.
    Removed,
    /// The log knows a later boot than the disk, so the disk is an old copy.
    StaleBoot {
        /// The boot of this process.
        own: Boot,
        /// The boot in the log.
        known: Boot,
    },
    /// The node's state differed from the majority's after this entry.
    Diverged(LogIndex),
}

/// An event that changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A command took this long until it was applied here.
    CommandTook(Duration),
    /// This many commands were dropped, because their boot is over.
    DeadBoot(u32),
    /// The stream to the leader has ended.
    StreamEnded(StreamEnd),
    /// Commands are sent again.
    Resent,
    /// An entry of this leader was refused.
    EntryRefused,
    /// This new leader's wall clock is far ahead, and this much of the jump is left out.
    ClockJumped(Duration),
    /// This leader ends the boot of a node that has been silent for so long.
    DeclaredDown(Origin, Duration),
    /// The same for a node that answers, and has been out of service for this time.
    DeclaredOut(Origin, Duration),
    /// The votes on the state after this entry have a new result.
    Voted(LogIndex, DigestVerdict),
    /// The boot ends although not all of its commands are applied.
    LastCommandsLate,
}
