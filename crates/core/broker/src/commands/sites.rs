//! Failover between sites: the command [`NoteSite`], and the rule that a promoted standby cluster accepts no clients once it has stepped
//! back in favour of another cluster.
//!
//! A cluster that was promoted from a standby site is at first *undecided*. It *stays* once a client or an operator uses it. Until then it
//! may *yield*: it stops serving in favour of the cluster that it was to replace (invariant 34).

use crate::broker::Broker;
use crate::commands::registry::RegistryChange;
use crate::commands::{ClusterCommand, Command, ConnectionCommand};
use crate::mutant;
use crate::stores::cluster::sites::{ForkDecision, SiteState, StandbyGap};
use crate::values::connection_id::NodeId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{CloseReason, Effect};
use crate::values::old_rule::OldRule;

/// The operator actions that change the Raft membership. They have no command of their own, so `apply` sees only their audit records.
const MEMBER_CHANGES: [&str; 4] = ["cluster add", "cluster remove", "cluster replace", "site prefer"];

/// The command that updates the replicated state about failover between sites ([`SiteState`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NoteSite {
    /// Decides whether a cluster that was promoted from a standby site keeps serving, or stops in favour of another cluster. Only the first
    /// decision applies.
    Decide(ForkDecision),
    /// Records how far a standby node lags behind the log, or that it has caught up (`None`). If the command arrives late, the leader
    /// corrects it with another.
    Gap(NodeId, Option<StandbyGap>),
}

impl NoteSite {
    pub(crate) fn apply(self, broker: &mut Broker) {
        let may_lag = |node| !broker.cluster.replays(OldRule::BeforeRankedForks) && !broker.was_removed(node);
        match self {
            Self::Decide(decision) if broker.cluster.sites.standing.decision == ForkDecision::Undecided => {
                broker.cluster.sites.standing.decision = decision
            }
            Self::Decide(_) => {}
            Self::Gap(node, Some(gap)) if may_lag(node) => _ = broker.cluster.sites.gaps.insert(node, gap),
            Self::Gap(node, _) => _ = broker.cluster.sites.gaps.remove(&node),
        }
    }
}

impl Broker {
    /// The replicated state about this cluster's promotion or restore, and about standby nodes that lag behind.
    #[must_use]
    pub fn sites(&self) -> &SiteState {
        &self.cluster.sites
    }

    /// Whether a cluster that was promoted from a standby site may apply this command. The first command of a client or operator commits
    /// the cluster to keep serving. If it has already stopped in favour of another cluster, such commands are rejected.
    #[cold]
    pub(crate) fn admit_after_promotion(&mut self, command: &Command, effects: &mut Effects) -> bool {
        if !is_use(command) {
            return true;
        }
        NoteSite::Decide(ForkDecision::Stays).apply(self);
        let stays = self.cluster.sites.standing.decision == ForkDecision::Stays
            || mutant!(self.cluster.mutants, UsedAfterYielding);
        if let Some(connection) = command.connection().filter(|_| !stays) {
            effects.push(Effect::Close { connection, reason: CloseReason::Superseded });
        }
        stays
    }
}

/// Whether the command shows that somebody uses the cluster: a CONNECT, a publish without a session, or an operator's change. Commands that
/// nodes propose on their own do not.
fn is_use(command: &Command) -> bool {
    use ClusterCommand as C;
    match command {
        Command::Connection(command) => {
            matches!(command, ConnectionCommand::Connect(_) | ConnectionCommand::PublishSuperseded(_))
        }
        Command::Cluster(C::LoadAccess(load)) => !load.from_file,
        Command::Cluster(C::ChangeRegistry(command)) => match &command.change {
            RegistryChange::Record => {
                command.action.as_ref().is_some_and(|action| MEMBER_CHANGES.contains(&&*action.action))
            }
            RegistryChange::Failed(_)
            | RegistryChange::SignOut(..)
            | RegistryChange::Stage(..)
            | RegistryChange::Unstage(_)
            | RegistryChange::Erase
            | RegistryChange::Annotate(..) => false,
            RegistryChange::Switch(switch) => !switch.actions.is_empty() || switch.stage.is_some(),
            RegistryChange::EditUsers(_)
            | RegistryChange::RemoveUser(_)
            | RegistryChange::RemoveUsers(_)
            | RegistryChange::EditUsersInScope(..)
            | RegistryChange::RemoveUserInScope(..)
            | RegistryChange::EditTenants(_)
            | RegistryChange::RemoveTenant { .. }
            | RegistryChange::Ban(_)
            | RegistryChange::Unban(_)
            | RegistryChange::ChangeSession(..)
            | RegistryChange::Purge(_)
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
            | C::RetryLetters(_)
            | C::ClearLetters(_)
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
