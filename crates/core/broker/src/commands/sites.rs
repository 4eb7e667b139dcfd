//! [`NoteSite`], and the rule that a promoted cluster accepts no clients after it has yielded.

use crate::broker::Broker;
use crate::commands::registry::RegistryChange;
use crate::commands::{ClusterCommand, Command, ConnectionCommand};
use crate::mutant;
use crate::stores::cluster::sites::{Resolve, SiteState, StandbyGap};
use crate::values::capability::Capability;
use crate::values::connection_id::NodeId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{CloseReason, Effect};

/// The changes of operators that the log's commands show only as a record in the audit trail.
const MEMBER_CHANGES: [&str; 4] = ["cluster add", "cluster remove", "cluster replace", "site prefer"];

/// A change of [`SiteState`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NoteSite {
    /// An undecided cluster decides. The first decision holds.
    Decide(Resolve),
    /// A standby is behind, or has caught up. The leader corrects a note that comes late.
    Gap(NodeId, Option<StandbyGap>),
}

impl NoteSite {
    pub(crate) fn apply(self, broker: &mut Broker) {
        let may_lag = |node| broker.cluster.has(Capability::RankedForks) && !broker.was_removed(node);
        match self {
            Self::Decide(resolve) if broker.cluster.sites.standing.resolve == Resolve::Undecided => {
                broker.cluster.sites.standing.resolve = resolve
            }
            Self::Decide(_) => {}
            Self::Gap(node, Some(gap)) if may_lag(node) => _ = broker.cluster.sites.gaps.insert(node, gap),
            Self::Gap(node, _) => _ = broker.cluster.sites.gaps.remove(&node),
        }
    }
}

impl Broker {
    /// What the state knows of forks and standbys.
    #[must_use]
    pub fn sites(&self) -> &SiteState {
        &self.cluster.sites
    }

    /// In a cluster that does not stay yet: the first use makes it stay, and none is let in once it has yielded.
    #[cold]
    pub(crate) fn lets_use(&mut self, command: &Command, effects: &mut Effects) -> bool {
        if !is_use(command) {
            return true;
        }
        NoteSite::Decide(Resolve::Stays).apply(self);
        let stays = self.cluster.sites.standing.resolve == Resolve::Stays
            || mutant!(self.cluster.mutants, UsedAfterYielding);
        if let Some(connection) = command.connection().filter(|_| !stays) {
            effects.push(Effect::Close { connection, reason: CloseReason::Superseded });
        }
        stays
    }
}

/// Whether the command is a client's CONNECT, a publish or an operator's change. Nodes make the others by themselves.
fn is_use(command: &Command) -> bool {
    use ClusterCommand as C;
    match command {
        Command::Connection(command) => matches!(command, ConnectionCommand::Connect(_)),
        Command::Cluster(C::LoadAccess(load)) => !load.from_file,
        Command::Cluster(C::ChangeRegistry(command)) => match &command.change {
            RegistryChange::Record => {
                command.deed.as_ref().is_some_and(|deed| MEMBER_CHANGES.contains(&&*deed.action))
            }
            RegistryChange::Failed(_) | RegistryChange::SignOut(..) | RegistryChange::Annotate(..) => false,
            RegistryChange::EditUsers(_)
            | RegistryChange::RemoveUser(_)
            | RegistryChange::RemoveUsers(_)
            | RegistryChange::EditUsersInScope(..)
            | RegistryChange::RemoveUserInScope(..)
            | RegistryChange::EditTenants(_)
            | RegistryChange::RemoveTenant { .. }
            | RegistryChange::Ban(_)
            | RegistryChange::Unban(_)
            | RegistryChange::AddToken(_)
            | RegistryChange::RemoveToken(_) => true,
        },
        Command::Cluster(
            C::Configure(_)
            | C::EndSession(_)
            | C::RemoveRetained(_)
            | C::ChangeLink(_)
            | C::PublishOnce(_)
            | C::PublishBatch(_)
            | C::PublishSaved(_)
            | C::SetQueueRule(_)
            | C::CancelDelayed(_),
        ) => true,
        Command::Cluster(
            C::NodeUp(_)
            | C::NodeDown(_)
            | C::AdvanceTime(_)
            | C::Upgrade(_)
            | C::VoteDigest(_)
            | C::ReportNode(_)
            | C::ReportDisk(_)
            | C::PublishSystem(_)
            | C::TakeLink(_)
            | C::ReportRefusal(_)
            | C::Refill(_)
            | C::ReportRoom(_)
            | C::History(_)
            | C::PublishDue(_)
            | C::RaiseBudget(_)
            | C::SetDate(_)
            | C::NoteSite(_),
        ) => false,
    }
}
