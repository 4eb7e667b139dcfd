//! The commands of committed entries, named after the packet or event that causes them.
//!
//! [`ConnectionCommand`]s are numbered in the stream of their node and arrive once, in order. [`ClusterCommand`]s have no number: they
//! may be lost, late or repeated.

pub(crate) mod acknowledge;
mod apply;
mod background;
pub(crate) mod budget;
pub(crate) mod cluster;
pub(crate) mod connect;
mod dead_letters;
pub(crate) mod delayed;
pub(crate) mod disconnect;
mod guess_ids;
pub(crate) mod history;
pub(crate) mod link;
mod node_removal;
mod ownership;
mod publish;
pub(crate) mod publish_batch;
pub(crate) mod publish_due;
pub(crate) mod publish_once;
pub(crate) mod publish_saved;
pub(crate) mod refill;
pub(crate) mod registry;
pub(crate) mod relay;
pub(crate) mod set_grants;
pub(crate) mod sites;
pub(crate) mod subscribe;
mod system;
pub(crate) mod unsubscribe;
mod wills;
mod workers;

use alloc::borrow::Cow;

use quartet_acl::AccessList;
use quartet_packet::ReasonCode;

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
use crate::commands::refill::Refill;
use crate::commands::registry::ChangeRegistry;
use crate::commands::relay::Relay;
use crate::commands::set_grants::SetGrants;
use crate::commands::sites::NoteSite;
use crate::commands::subscribe::Subscribe;
use crate::commands::unsubscribe::Unsubscribe;
use crate::stores::registry::admission::Login;
use crate::values::ack::AckKind;
use crate::values::calendar::SetDate;
use crate::values::capability::Capability;
use crate::values::connection_id::ConnectionId;
use crate::values::publish::Publish;

/// A command of either kind.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// A command of one connection.
    Connection(ConnectionCommand),
    /// A command of the cluster.
    Cluster(ClusterCommand),
}

/// A command of one connection. It is never dropped, since a client waits for its answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ConnectionCommand {
    /// A client connects: creates, resumes or takes over its session.
    Connect(Connect),
    /// A connection is over, by DISCONNECT or by loss.
    Disconnect(Disconnect),
    /// A message at QoS 1 or 2.
    Publish(Publish),
    /// Acknowledgements of one connection, in the order they were read.
    Acknowledge(Acknowledge),
    /// Filters to add.
    Subscribe(Subscribe),
    /// Filters to remove.
    Unsubscribe(Unsubscribe),
    /// The runner of a link moves messages inside the cluster.
    Relay(Relay),
    /// What the connection's token allows from now on.
    SetGrants(SetGrants),
}

/// A command of the cluster. It may be dropped: the proposer checks whether it was applied, and proposes it again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ClusterCommand {
    /// A node begins a boot.
    NodeUp(NodeUp),
    /// A node's boot has ended.
    NodeDown(NodeDown),
    /// No change but the entry's time: lets expiry and left-over work continue in a quiet cluster.
    AdvanceTime(AdvanceTime),
    /// New settings.
    Configure(Configure),
    /// A new cluster version, once every member knows it.
    Upgrade(Upgrade),
    /// One node's digest of its state.
    VoteDigest(VoteDigest),
    /// The counters of a node, for `$SYS`.
    ReportNode(ReportNode),
    /// Whether a node is short of disk.
    ReportDisk(ReportDisk),
    /// Updates `$SYS`.
    PublishSystem(PublishSystem),
    /// A new ACL.
    LoadAccess(LoadAccess),
    /// An operator ends a session.
    EndSession(EndSession),
    /// An operator removes retained messages.
    RemoveRetained(RemoveRetained),
    /// An operator adds, changes or removes a link.
    ChangeLink(ChangeLink),
    /// A node begins to run a link.
    TakeLink(TakeLink),
    /// A message with an idempotency key.
    PublishOnce(PublishOnce),
    /// A node has refused a client.
    ReportRefusal(ReportRefusal),
    /// Items of backlogs come back into memory.
    Refill(Refill),
    /// The room of a node.
    ReportRoom(ReportRoom),
    /// An operator sets limits for the queues of one user, session or link.
    SetQueueRule(SetQueueRule),
    /// An operator changes users, bans or tokens, or adds to the audit trail.
    ChangeRegistry(ChangeRegistry),
    /// The leader has found messages of a stream for a reader.
    History(History),
    /// The leader has read delayed messages and dead jobs.
    PublishDue(PublishDue),
    /// An operator cancels delayed messages.
    CancelDelayed(CancelDelayed),
    /// All nodes have room for a higher budget.
    RaiseBudget(RaiseBudget),
    /// The leader corrects the date.
    SetDate(SetDate),
    /// A promoted cluster stays or yields, or a standby is behind.
    NoteSite(NoteSite),
    /// An operator publishes the messages of a lost site.
    PublishSaved(PublishSaved),
    /// The messages of one request over HTTP.
    PublishBatch(PublishBatch),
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
        }
    }

    /// The command for a cluster in which `cluster_version` is in force: without what its older nodes could not read.
    #[must_use]
    pub fn known_to(&self, cluster_version: u16) -> Cow<'_, Self> {
        if let Self::Connect(connect) = self
            && connect.grants.is_loaded()
            && !Capability::Grants.is_in(cluster_version)
        {
            let without = Self::Connect(Connect { grants: AccessList::default(), ..connect.clone() });
            return Cow::Owned(without.known_to(cluster_version).into_owned());
        }
        if let Self::Acknowledge(answers) = self
            && !Capability::GuessedIds.is_in(cluster_version)
            && answers.acks.iter().any(|ack| ack.kind == AckKind::Overdue)
        {
            let mut answers = answers.clone();
            answers.acks.retain(|ack| ack.kind != AckKind::Overdue);
            return Cow::Owned(Self::Acknowledge(answers));
        }
        if Capability::Deduplication.is_in(cluster_version) {
            return Cow::Borrowed(self);
        }
        Cow::Owned(match self {
            Self::Connect(connect)
                if connect.maximum_packet_size.is_some() || connect.login != Login::default() =>
            {
                Self::Connect(Connect {
                    maximum_packet_size: None,
                    login: Login::default(),
                    ..connect.clone()
                })
            }
            Self::Acknowledge(acknowledge)
                if acknowledge.acks.iter().any(|ack| ack.kind == AckKind::LeftOut) =>
            {
                let mut acknowledge = acknowledge.clone();
                for ack in acknowledge.acks.iter_mut().filter(|ack| ack.kind == AckKind::LeftOut) {
                    (ack.kind, ack.reason) = (AckKind::PubRec, ReasonCode::Success);
                }
                Self::Acknowledge(acknowledge)
            }
            Self::Publish(publish) if publish.dup => Self::Publish(Publish { dup: false, ..publish.clone() }),
            Self::Disconnect(end) if end.by_client => {
                Self::Disconnect(Disconnect { by_client: false, ..end.clone() })
            }
            Self::Connect(_)
            | Self::Disconnect(_)
            | Self::Publish(_)
            | Self::Acknowledge(_)
            | Self::Subscribe(_)
            | Self::Unsubscribe(_)
            | Self::Relay(_)
            | Self::SetGrants(_) => return Cow::Borrowed(self),
        })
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
