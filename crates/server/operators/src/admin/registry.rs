//! Changes the registry (users, tenants, bans and tokens), and answers once the change is in effect on all nodes.
//!
//! ```text
//!   proposed until it is applied here ─► its connections are closed in the state ─► each other node has performed that, or its boot is over
//! ```
//! Commands in the Raft log are subject to a change as soon as it is committed. Waiting for the other nodes covers what bypasses the log:
//! QoS 0 messages, and password checks on a lagging node.

use std::time::Duration;

use futures::future::join_all;
use quartet_admin::plan::Draft;
use quartet_admin::users::{AwaitEntry, Done};
use quartet_admin::{Address, Perform};
use quartet_broker::Intent;
use quartet_broker::Switch;
use quartet_broker::{
    AnnotationKey, Answer, AuditAction, BanTarget, Broker, ChangeRegistry, Changed, ClusterCommand, CookieId,
    LogIndex, NodeId, RegistryChange, Unchanged,
};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Status;

use super::actor::Actor;
use super::clock::Clock;
use super::service::{Service, refused};

/// How many seconds a proposed change stays valid, and the request waits for it: enough for several elections. The two are equal so that no
/// change takes effect after its request has failed.
const VALID_FOR: u32 = 12;

/// The time limit for committing a change and having all nodes confirm it. It includes the ten seconds or so until a dead node is declared
/// down.
const LONGEST: Duration = Duration::from_secs(27);

/// How long a change that revokes no access waits for other nodes to confirm it.
const COURTESY: Duration = Duration::from_secs(1);

const POLL: Duration = Duration::from_millis(10);

/// Annotations to set, or to delete.
pub(super) type Annotations = Vec<(AnnotationKey, Option<Box<str>>)>;

/// Whether a change grants or revokes access. This decides how long it waits for the other nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// The change only grants access, so a short wait is enough. A lagging node merely refuses clients a moment longer.
    Grants,
    /// The change may revoke access, so each node must have applied it or be dead.
    Withdraws,
}

impl Service {
    pub(super) fn clock(&self) -> Clock {
        self.replica().read(Clock::of)
    }

    /// Builds the audit record of the current request. `None` if it has no operator, as when another node forwarded it.
    pub(super) fn deed(&self, action: &str, subject: &str) -> Option<Box<AuditAction>> {
        Some(Actor::now()?.deed(&self.replica().status().name, action, subject))
    }

    /// Commits a registry change on behalf of the current operator, and waits until the other nodes have applied it.
    ///
    /// # Errors
    /// The status that `explain` returns if the state machine rejects the change, or an error if it could not be confirmed in time.
    pub(super) async fn change_registry(
        &self,
        action: &str,
        subject: &str,
        change: RegistryChange,
        reach: Reach,
        explain: impl FnOnce(Unchanged) -> Status,
    ) -> Result<Changed, Status> {
        self.commit_everywhere(self.deed(action, subject), change, reach, explain).await
    }

    pub(super) async fn commit_everywhere(
        &self,
        deed: Option<Box<AuditAction>>,
        change: RegistryChange,
        reach: Reach,
        explain: impl FnOnce(Unchanged) -> Status,
    ) -> Result<Changed, Status> {
        let deadline = Instant::now() + LONGEST;
        let bans_addresses =
            matches!(&change, RegistryChange::Ban(ban) if matches!(ban.target, BanTarget::Address(_)));
        let Answer { index, outcome } = self.commit(deed, change).await?;
        let changed = outcome.map_err(explain)?;
        self.confirm(index, reach, bans_addresses, deadline).await?;
        Ok(changed)
    }

    /// Drafts a call of [`Self::change_registry`].
    pub(super) fn draft_registry<'a>(
        &'a self,
        differences: Vec<String>,
        (action, subject): quartet_admin::Audited,
        change: RegistryChange,
        reach: Reach,
        explain: impl FnOnce(Unchanged) -> Status + Send + 'a,
    ) -> Draft<'a, Intent, Changed> {
        let intent = self.replica().read(|broker| Intent::of_registry(broker, &change));
        Draft::new(differences, intent, async move {
            self.change_registry(action, &subject, change, reach, explain).await
        })
    }

    /// Invalidates a sign-in cookie on all nodes.
    ///
    /// # Errors
    /// Fails if the sign-out could not be replicated. It may then apply only on this node.
    pub(crate) async fn sign_out(&self, cookie: CookieId, lifetime: u32) -> Result<(), Status> {
        let until = self.replica().time().plus_seconds(lifetime);
        let Answer { index, outcome } = self.commit(None, RegistryChange::SignOut(cookie, until)).await?;
        outcome.map_err(|_| refused("too many cookies were signed out today"))?;
        self.confirm(index, Reach::Grants, false, Instant::now() + COURTESY).await
    }

    /// Sets the registry annotations `keys` to `text`, or deletes them if `text` is `None`.
    pub(super) async fn annotate(&self, keys: Vec<AnnotationKey>, text: Option<&str>) -> Result<(), Status> {
        if keys.is_empty() {
            return Ok(());
        }
        self.commit_annotations(RegistryChange::Annotate(keys, text.map(Box::from))).await
    }

    /// Sets or deletes annotations with different texts.
    pub(super) async fn annotate_each(&self, annotations: Annotations) -> Result<(), Status> {
        if annotations.is_empty() {
            return Ok(());
        }
        self.commit_annotations(RegistryChange::Switch(Box::new(Switch { annotations, ..Switch::default() })))
            .await
    }

    async fn commit_annotations(&self, change: RegistryChange) -> Result<(), Status> {
        let answer = self.commit(None, change).await?;
        answer.outcome.map(drop).map_err(|_| refused("the cluster has no room to note who has made this change; use fewer owners in the files of quartet apply"))
    }

    /// Proposes a registry change repeatedly, until this node has applied it or `VALID_FOR` seconds have passed.
    pub(super) async fn commit(
        &self,
        deed: Option<Box<AuditAction>>,
        change: RegistryChange,
    ) -> Result<Answer, Status> {
        let replica = self.replica();
        let (request, valid_until) = (rand::random(), replica.time().plus_seconds(VALID_FOR));
        let asked_at = self.clock().wall;
        let command = ClusterCommand::ChangeRegistry(ChangeRegistry {
            request,
            valid_until,
            asked_at,
            action: deed,
            change,
        });
        let answer = |broker: &Broker| broker.registry().answer(request);
        let is_decided = |broker: &Broker| answer(broker).is_some() || broker.time() > valid_until;
        timeout(Duration::from_secs(VALID_FOR.into()), replica.propose_until(&command, is_decided))
            .await
            .ok();
        replica.read(answer).ok_or_else(|| {
            Status::unavailable("the change is not confirmed, and may have been made or not; see quartet status, then ask again")
        })
    }

    async fn confirm(
        &self,
        index: LogIndex,
        reach: Reach,
        bans_addresses: bool,
        deadline: Instant,
    ) -> Result<(), Status> {
        let replica = self.replica();
        let late = |what: &str| {
            Status::unavailable(format!("the change is made, but {what}; see quartet status, then ask again"))
        };
        let closed = async {
            loop {
                match replica.read(|broker| broker.has_closed_up_to(index).then(|| broker.index())) {
                    Some(index) => return AwaitEntry { index: index.0, bans_addresses },
                    None => sleep(POLL).await,
                }
            }
        };
        let wait =
            timeout_at(deadline, closed).await.map_err(|_| late("not all its connections are closed yet"))?;
        self.perform(wait.clone()).await?;
        let (own, status) = (self.address()?, replica.status());
        let deadline =
            if reach == Reach::Grants { deadline.min(Instant::now() + COURTESY) } else { deadline };
        // Do not wait for standby nodes, because they have no clients.
        let others = status
            .members
            .iter()
            .filter(|member| member.name != status.name && !member.stands_by())
            .map(|member| {
                let confirmed = self.confirm_at(
                    member.node,
                    own.of_member(&member.name, &member.peer_address),
                    &wait,
                    reach,
                );
                async move { timeout_at(deadline, confirmed).await.is_err().then_some(member.name.as_str()) }
            });
        let silent: Vec<&str> = join_all(others.collect::<Vec<_>>()).await.into_iter().flatten().collect();
        match silent.is_empty() || reach == Reach::Grants {
            true => Ok(()),
            false => Err(late(&format!(
                "{} has not confirmed it, and may still pass on QoS 0 messages",
                silent.join(" and ")
            ))),
        }
    }

    /// Waits until `node` confirms that it has applied the entry, or until it is down or has restarted. A restarted node applies the entry
    /// before it serves any client.
    async fn confirm_at(&self, node: NodeId, address: Address, wait: &AwaitEntry, reach: Reach) {
        let boot =
            || self.replica().read(|broker| broker.highest_boot(node)).filter(|(_, is_alive)| *is_alive);
        let first = boot();
        while first.is_some() && boot() == first {
            if address.ask(wait.clone()).await.is_ok() || reach == Reach::Grants {
                return;
            }
            sleep(10 * POLL).await;
        }
    }
}

impl Perform<AwaitEntry> for Service {
    async fn perform(&self, AwaitEntry { index, .. }: AwaitEntry) -> Result<Done, Status> {
        let applied = timeout(LONGEST, self.replica().wait_until_applied(LogIndex(index))).await;
        applied.map_err(|_| Status::unavailable("this node lags behind"))?;
        Ok(Done {})
    }
}
