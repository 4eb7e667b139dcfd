//! Chooses the receiver from which messages are evicted at a shared limit: the largest, whatever its kind. So an abandoned subscriber does
//! not cause other receivers to lose messages.

use crate::mutant;
use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::freeing::Claim;
use crate::receivers::queue::Queue;
use crate::receivers::work_queue::WorkQueue;
use crate::values::limit::Limit;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{GroupId, QueueName, ReceiverKind, SessionSlot};
use crate::values::settings::WhenQueueFull;
use crate::values::tenant::TenantId;

/// The maximum number of queues that are examined for one eviction, longest first. Queues with the policy `keep` are skipped. Those usually
/// belong to links, and a cluster has fewer links than this.
pub(crate) const MAX_CANDIDATES: usize = 256;

/// Normally a queue can evict only from larger receivers. A queue that must not drop messages (policy `keep`) may also evict from a smaller
/// receiver that uses more than `1 / LARGE_PART` of the disk budget.
const LARGE_PART: u64 = 4;

/// The size that a receiver must exceed to lose messages in favour of a receiver of `weight` bytes. Without the margin of 25%, receivers of
/// equal size would evict from each other in turn.
pub(crate) fn clearly_above(weight: u64) -> u64 {
    weight + weight / 4
}

/// When a receiver of `weight` bytes needs space, others lose messages only if they are larger than the returned size. If that receiver has
/// the policy `keep`, pass the disk budget or quota in bytes as `shared_limit`, which caps the result.
fn eviction_threshold(weight: u64, shared_limit: Option<u64>) -> u64 {
    clearly_above(weight).min(shared_limit.map_or(u64::MAX, |shared_limit| shared_limit / LARGE_PART))
}

/// Merges sessions and shared subscriptions into one list, largest first. Both inputs must be sorted by descending size class.
pub(super) fn by_size<'a>(
    sessions: impl Iterator<Item = &'a (u32, SessionSlot)>,
    groups: impl Iterator<Item = &'a (u32, GroupId)>,
) -> impl Iterator<Item = QueueName> {
    let (mut sessions, mut groups) = (sessions.peekable(), groups.peekable());
    core::iter::from_fn(move || match (sessions.peek(), groups.peek()) {
        (Some((session_class, _)), Some((other, _))) if session_class < other => {
            groups.next().map(|(_, id)| QueueName::Group(*id))
        }
        (Some(_), _) => sessions.next().map(|(_, slot)| QueueName::Session(*slot)),
        (None, _) => groups.next().map(|(_, id)| QueueName::Group(*id)),
    })
}

impl Ledger<'_> {
    /// The queues of sessions and shared subscriptions, in approximately descending order of size.
    pub(crate) fn longest(&self) -> impl Iterator<Item = QueueName> {
        by_size(
            self.receivers.sessions.indexes().by_size().iter().rev(),
            self.receivers.groups.by_size().iter().rev(),
        )
    }

    /// Chooses another receiver to evict from when the receiver `name` has reached `limit`. Returns `None` if no receiver qualifies.
    pub(crate) fn eviction_victim(&self, name: QueueName, limit: Limit) -> Option<QueueName> {
        let weight = |name| self.size_charged_to(name).weight();
        let (threshold, rule) = (clearly_above(weight(name)), |name| self.limits(name).when_full);
        if limit == Limit::BacklogBudget {
            return self.budget_victims(self.claim_of(name)).first().map(|(loser, _)| *loser);
        }
        if limit == Limit::TenantStorage {
            let tenant = self.tenant_of(name)?;
            let quota = self.stored_quota(tenant).filter(|_| rule(name) == WhenQueueFull::Keep);
            return self.largest_of(tenant, eviction_threshold(weight(name), quota));
        }
        let session = self.session(name).filter(|_| limit == Limit::UserQueue)?;
        // The user limit of a connected session ignores offline sessions, so evicting their messages would not help it.
        let kinds: &[bool] = if session.connection.is_some() { &[true] } else { &[false, true] };
        let longest_of = |is_connected: &bool| {
            let of_user = self
                .receivers
                .sessions
                .indexes()
                .of_user_by_size(session.user, *is_connected)
                .map(QueueName::Session);
            let mut longer = of_user.take(MAX_CANDIDATES).take_while(|other| weight(*other) > threshold);
            longer.find(|other| matches!(rule(*other), WhenQueueFull::Drop | WhenQueueFull::DropOldest))
        };
        kinds.iter().filter_map(longest_of).max_by_key(|other| weight(*other))
    }

    /// Determines which receivers may lose messages in favour of the receiver `name` when the disk budget is used up.
    pub(crate) fn claim_of(&self, name: QueueName) -> Claim {
        self.claim(
            self.tenant_of(name),
            self.size_charged_to(name).weight(),
            self.limits(name).when_full == WhenQueueFull::Keep,
        )
    }

    /// Determines which receivers may lose messages in favour of an owner of `weight` bytes when the disk budget is used up. `keeps` says
    /// whether that owner has the policy `keep`.
    pub(crate) fn claim(&self, tenant: Option<TenantId>, weight: u64, keeps: bool) -> Claim {
        let budget = keeps.then(|| self.budget_usage().budget).flatten();
        let above = eviction_threshold(weight, budget);
        // The threshold for other tenants ignores `keeps`, so that a tenant cannot use that policy to evict from a smaller tenant.
        let tenant = tenant.map(|tenant| (tenant, clearly_above(self.tenant_size(tenant).weight())));
        Claim { above, oldest_above: above, keeps, tenant }
    }

    /// The largest receiver that has no tenant, exceeds `threshold` bytes, and allows eviction.
    pub(crate) fn largest_above(&self, threshold: u64) -> Option<QueueName> {
        let weight = |name: &QueueName| self.size_charged_to(*name).weight();
        let may_lose = |name: &QueueName| self.tenant_of(*name).is_none() && self.is_evictable(*name);
        let queue =
            self.longest().take(MAX_CANDIDATES).take_while(|name| weight(name) > threshold).find(may_lose);
        let others = self.beyond_queues(1).filter(|_| {
            !self.cluster.replays(OldRule::BeforeEvictionBySize)
                && !mutant!(self.cluster.mutants, SmallerStreamEvicted)
        });
        others.filter(|name| weight(name) > threshold && may_lose(name)).chain(queue).max_by_key(weight)
    }

    /// The receivers that a search by queue size could miss, because they also store messages outside their queue. These are all streams
    /// and work queues, and up to `groups` of the largest shared subscriptions to which consumers have returned messages.
    pub(super) fn beyond_queues(&self, groups: usize) -> impl Iterator<Item = QueueName> {
        let collectors = self.receivers.collectors.iter().map(|(slot, _)| QueueName::Session(slot));
        collectors.chain(self.receivers.groups.with_returned().take(groups).map(QueueName::Group))
    }

    /// Whether messages may be evicted from a receiver. Its policy must not be `keep`, and a work queue must have an evictable job.
    pub(super) fn is_evictable(&self, name: QueueName) -> bool {
        let has_any = match (self.kind(name), name) {
            (ReceiverKind::WorkQueue, QueueName::Session(slot)) => {
                !self.receivers.queue(name).is_none_or(Queue::is_empty)
                    || self.receivers.collectors.queue(slot).and_then(WorkQueue::longest_key_queue).is_some()
            }
            (
                ReceiverKind::Client
                | ReceiverKind::SharedGroup
                | ReceiverKind::Link
                | ReceiverKind::Stream
                | ReceiverKind::DeadLetters
                | ReceiverKind::SideQueue,
                _,
            )
            | (_, QueueName::Group(_)) => true,
        };
        has_any && self.limits(name).when_full != WhenQueueFull::Keep
    }
}
