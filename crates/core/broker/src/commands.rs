//! The top layer of this crate: what each command does, and the background work at the end of each log entry.
//!
//! Commands are named after the packet or event that causes them. Each node numbers its [`ConnectionCommand`]s, so they are applied once
//! and in order. [`ClusterCommand`]s have no number: they may be lost, late or repeated.
//!
//! | modules | what they handle |
//! | --- | --- |
//! | `apply`, `background` | the start of an entry, the dispatch of its commands, and the bounded work at its end |
//! | `connect`, `disconnect`, `set_grants` | the start and end of a connection, and the permissions of its token |
//! | `ownership`, `wills` | which connection owns a session, how a session ends, and when its will is published |
//! | `subscribe`, `unsubscribe`, `publish`, `acknowledge` | the other MQTT packets |
//! | `waiting`, `blocking` | the turns of publishers that wait for room, and the clean sessions that keep them waiting |
//! | `publish_once`, `publish_batch`, `publish_saved` | messages without a session: from HTTP, or recovered from a lost site |
//! | `refill`, `history`, `publish_due` | messages that the leader has read from disk, because `apply` cannot |
//! | `link`, `relay` | links (bridges to other systems), and the definitions of streams and work queues |
//! | `workers`, `dead_letters` | the dispatch of a work queue's jobs, and its failed jobs |
//! | `retry_letters` | the cluster's dead letters |
//! | `registry` | users, bans, tokens, tenants and the audit trail |
//! | `budget`, `delayed` | the disk budget, the limits of single queues, and the cancellation of delayed messages |
//! | `cluster`, `node_removal`, `system` | nodes, settings, the ACL, removals by operators, and `$SYS` |
//! | `sites`, `guess_ids` | a cluster that was promoted from a standby site or restored from a backup |

pub(crate) mod acknowledge;
mod apply;
mod background;
mod blocking;
pub(crate) mod budget;
pub(crate) mod cluster;
pub(crate) mod connect;
mod dead_letters;
pub(crate) mod delayed;
pub(crate) mod disconnect;
mod guess_ids;
pub(crate) mod history;
pub(crate) mod link;
pub(crate) mod migration;
mod node_removal;
mod ownership;
mod publish;
pub(crate) mod publish_batch;
pub(crate) mod publish_due;
pub(crate) mod publish_once;
pub(crate) mod publish_saved;
pub(crate) mod publish_superseded;
pub(crate) mod refill;
pub(crate) mod registry;
pub(crate) mod relay;
mod retained_first;
pub(crate) mod retry_letters;
pub(crate) mod set_grants;
pub(crate) mod sites;
pub(crate) mod subscribe;
mod system;
pub(crate) mod unsubscribe;
pub(crate) mod waiting;
mod wills;
mod workers;

use crate::commands::acknowledge::Acknowledge;
use crate::commands::budget::{RaiseBudget, ReportRoom, SetQueueRule};
use crate::commands::cluster::{
    AdvanceTime, Configure, EndSession, LoadAccess, NodeDown, NodeUp, PublishSystem, RemoveRetained,
    ReportDisk, ReportNode, ReportRefusal, Upgrade, VoteDigest,
};
use crate::commands::connect::Connect;
use crate::commands::delayed::CancelDelayed;
use crate::commands::disconnect::Disconnect;
use crate::commands::history::History;
use crate::commands::link::{ChangeLink, TakeLink};
use crate::commands::publish_batch::PublishBatch;
use crate::commands::publish_due::PublishDue;
use crate::commands::publish_once::PublishOnce;
use crate::commands::publish_saved::PublishSaved;
use crate::commands::publish_superseded::PublishSuperseded;
use crate::commands::refill::Refill;
use crate::commands::registry::ChangeRegistry;
use crate::commands::relay::Relay;
use crate::commands::retry_letters::{ClearLetters, RetryLetters};
use crate::commands::set_grants::SetGrants;
use crate::commands::sites::NoteSite;
use crate::commands::subscribe::Subscribe;
use crate::commands::unsubscribe::Unsubscribe;
use crate::commands::waiting::AwaitRoom;
use crate::values::calendar::SetDate;
use crate::values::connection_id::ConnectionId;
use crate::values::publish::Publish;

/// A command in the Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// A command of one connection.
    Connection(ConnectionCommand),
    /// A command that belongs to no connection.
    Cluster(ClusterCommand),
}

/// A command of one connection. It is never dropped, since a client waits for its answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ConnectionCommand {
    /// A client connects: creates, resumes or takes over its session.
    Connect(Connect),
    /// A connection has ended, with or without DISCONNECT.
    Disconnect(Disconnect),
    /// A client publishes a message. Most QoS 0 messages bypass the log and need no command.
    Publish(Publish),
    /// Acknowledgements of one connection, in the order they were read.
    Acknowledge(Acknowledge),
    /// A client subscribes to filters.
    Subscribe(Subscribe),
    /// A client unsubscribes from filters.
    Unsubscribe(Unsubscribe),
    /// A link (a bridge to another system) moves messages inside the cluster, for example to its dead-letter queue or to subscribers.
    Relay(Relay),
    /// Replaces the topic permissions that a connection has from its token.
    SetGrants(SetGrants),
    /// A client whose CONNECT was superseded publishes at QoS 0.
    PublishSuperseded(PublishSuperseded),
    /// A publisher asks for a turn for its next waiting message.
    AwaitRoom(AwaitRoom),
}

/// A command that belongs to no connection. It may be lost, so the proposer checks whether it was applied, and proposes it again if not.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ClusterCommand {
    /// A node announces that a new run of its process has begun.
    NodeUp(NodeUp),
    /// Declares a node's process stopped or lost, which ends all of its connections.
    NodeDown(NodeDown),
    /// Only advances replicated time, so that expiry and background work continue in an idle cluster.
    AdvanceTime(AdvanceTime),
    /// Replaces the replicated settings.
    Configure(Configure),
    /// Raises the cluster version, once every member supports the new one.
    Upgrade(Upgrade),
    /// A node reports the digest of its state, so that a diverged node can be detected.
    VoteDigest(VoteDigest),
    /// A node reports its counters for `$SYS`.
    ReportNode(ReportNode),
    /// A node reports whether it is short of disk.
    ReportDisk(ReportDisk),
    /// Updates `$SYS`.
    PublishSystem(PublishSystem),
    /// Replaces the ACL.
    LoadAccess(LoadAccess),
    /// An operator ends a session.
    EndSession(EndSession),
    /// An operator removes retained messages.
    RemoveRetained(RemoveRetained),
    /// An operator adds, changes or removes a link (a bridge to another system), a stream or a work queue.
    ChangeLink(ChangeLink),
    /// A node takes over the running of a link (a bridge to another system).
    TakeLink(TakeLink),
    /// Publishes a message without a session, unless its idempotency key was used before.
    PublishOnce(PublishOnce),
    /// A node reports that it has rejected a client's request, so that an event is published.
    ReportRefusal(ReportRefusal),
    /// Moves the next items of queues from disk into memory.
    Refill(Refill),
    /// A node reports its disk and memory capacity.
    ReportRoom(ReportRoom),
    /// An operator sets limits for the queues of one user, session or link.
    SetQueueRule(SetQueueRule),
    /// An operator changes users, bans or tokens, or adds to the audit trail.
    ChangeRegistry(ChangeRegistry),
    /// Carries past messages of a stream, which the leader has read from disk for a reader.
    History(History),
    /// Publishes due delayed messages and the dead letters of failed jobs, which the leader has read from disk.
    PublishDue(PublishDue),
    /// An operator cancels delayed messages.
    CancelDelayed(CancelDelayed),
    /// Raises the disk budget for queued messages, once all nodes have the space.
    RaiseBudget(RaiseBudget),
    /// The leader corrects the cluster's wall-clock date.
    SetDate(SetDate),
    /// Records a fact about failover between sites: whether a promoted standby cluster keeps serving or stops in favour of another cluster,
    /// or how far a standby node lags behind.
    NoteSite(NoteSite),
    /// An operator publishes messages recovered from a lost site.
    PublishSaved(PublishSaved),
    /// Publishes the messages of one HTTP request.
    PublishBatch(PublishBatch),
    /// An operator retries dead letters of the cluster.
    RetryLetters(RetryLetters),
    /// An operator deletes dead letters of the cluster.
    ClearLetters(ClearLetters),
}

impl ConnectionCommand {
    /// The connection that sent the command.
    #[must_use]
    pub fn connection(&self) -> ConnectionId {
        match self {
            Self::Connect(command) => command.connection,
            Self::Disconnect(command) => command.connection,
            Self::Publish(command) => command.connection,
            Self::Acknowledge(command) => command.connection,
            Self::Subscribe(command) => command.connection,
            Self::Unsubscribe(command) => command.connection,
            Self::Relay(command) => command.connection,
            Self::SetGrants(command) => command.connection,
            Self::PublishSuperseded(command) => command.connection,
            Self::AwaitRoom(command) => command.connection,
        }
    }
}

impl Command {
    /// The connection that sent the command, if any.
    #[must_use]
    pub fn connection(&self) -> Option<ConnectionId> {
        match self {
            Self::Connection(command) => Some(command.connection()),
            Self::Cluster(_) => None,
        }
    }
}

impl From<ConnectionCommand> for Command {
    fn from(command: ConnectionCommand) -> Self {
        Self::Connection(command)
    }
}

impl From<ClusterCommand> for Command {
    fn from(command: ClusterCommand) -> Self {
        Self::Cluster(command)
    }
}
