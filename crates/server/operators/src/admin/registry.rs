//! Makes a change of the registry, and answers when it holds everywhere.
//!
//! ```text
//!   proposed until it is applied here ─► its connections are closed in the state ─► each other node has performed that, or its boot is over
//! ```
//! The log alone fences what goes through it. The last step is for what does not: QoS 0, and the check of a password on a node that lags.

use std::time::Duration;

use futures::future::join_all;
use quartet_admin::users::{AwaitEntry, Done};
use quartet_admin::{Address, Perform};
use quartet_broker::{
    AnnotationKey, Answer, AuditAction, BanTarget, Broker, Capability, ChangeRegistry, Changed,
    ClusterCommand, CookieId, LogIndex, NodeId, RegistryChange, Unchanged,
};
use quartet_connection::StopReason;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Status;

use super::actor::Actor;
use super::clock::Clock;
use super::service::{Service, check_cluster_version, refused};

/// Seconds for which a proposal counts and is waited for: enough for several elections. So none is made after its request has failed.
const VALID_FOR: u32 = 12;

/// Longest time for all steps. A dead node's boot ends after about ten seconds.
const LONGEST: Duration = Duration::from_secs(27);

/// How long a change that withdraws nothing waits for another node.
const COURTESY: Duration = Duration::from_secs(1);

const POLL: Duration = Duration::from_millis(10);

/// How long a change waits for the other nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// The change grants access. A node that lags refuses for a moment longer.
    Grants,
    /// The change may withdraw access, so each node must have applied it or be dead.
    Withdraws,
}

impl Service {
    pub(super) fn clock(&self) -> Clock {
        self.replica().read(Clock::of)
    }

    /// What the audit trail gets for the present request.
    pub(super) fn deed(&self, action: &str, subject: &str) -> Option<Box<AuditAction>> {
        Some(Actor::now()?.deed(&self.replica().status().name, action, subject))
    }

    /// Makes a change for the present operator.
    ///
    /// # Errors
    /// `explain` of its refusal, or why its result is unknown.
    pub(super) async fn change_registry(
        &self,
        action: &str,
        subject: &str,
        change: RegistryChange,
        reach: Reach,
        explain: impl FnOnce(Unchanged) -> Status,
    ) -> Result<Changed, Status> {
        let deadline = Instant::now() + LONGEST;
        let bans_addresses =
            matches!(&change, RegistryChange::Ban(ban) if matches!(ban.target, BanTarget::Address(_)));
        let Answer { index, outcome } = self.commit(self.deed(action, subject), change).await?;
        let changed = outcome.map_err(explain)?;
        self.confirm(index, reach, bans_addresses, deadline).await?;
        Ok(changed)
    }

    /// Ends a cookie on all nodes.
    ///
    /// # Errors
    /// Why it holds on this node alone.
    pub(crate) async fn sign_out(&self, cookie: CookieId, lifetime: u32) -> Result<(), Status> {
        let until = self.replica().time().plus_seconds(lifetime);
        let Answer { index, outcome } = self.commit(None, RegistryChange::SignOut(cookie, until)).await?;
        outcome.map_err(|_| refused("too many cookies were signed out today"))?;
        self.confirm(index, Reach::Grants, false, Instant::now() + COURTESY).await
    }

    /// Gives annotations this text, or deletes them.
    pub(super) async fn annotate(&self, keys: Vec<AnnotationKey>, text: Option<&str>) -> Result<(), Status> {
        if keys.is_empty() {
            return Ok(());
        }
        let answer = self.commit(None, RegistryChange::Annotate(keys, text.map(Box::from))).await?;
        answer.outcome.map(drop).map_err(|_| refused("the cluster has no room to note who has made this change; use fewer owners in the files of quartet apply"))
    }

    /// Proposes a change until it is applied here.
    pub(super) async fn commit(
        &self,
        deed: Option<Box<AuditAction>>,
        change: RegistryChange,
    ) -> Result<Answer, Status> {
        let replica = self.replica();
        check_cluster_version(
            replica,
            Capability::Registry.since(),
            "users, bans and tokens of the cluster",
        )?;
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
        // A standby has no clients.
        let others = status
            .members
            .iter()
            .filter(|member| member.name != status.name && !member.stands_by())
            .map(|member| {
                let confirmed =
                    self.confirm_at(member.node, own.beside(member.peer_address.clone()), &wait, reach);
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

    /// A boot that begins later has the entry before it serves a client.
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
    async fn perform(&self, AwaitEntry { index, bans_addresses }: AwaitEntry) -> Result<Done, Status> {
        let applied = timeout(LONGEST, self.replica().wait_until_applied(LogIndex(index))).await;
        applied.map_err(|_| Status::unavailable("this node lags behind"))?;
        if bans_addresses {
            let (bans, now) = self.replica().read(|broker| (broker.registry().bans().clone(), broker.time()));
            self.handle.context.mailboxes.stop_where(StopReason::Administrative, |mailbox| {
                mailbox.view().is_some_and(|client| {
                    client.lacks_login && bans.of("", "", Some(client.address.ip()), now).is_some()
                })
            });
        }
        Ok(Done {})
    }
}
