//! Which owner gives way when there is no room: the largest, whatever its kind. So a forgotten subscriber costs nobody else a message.

use crate::mutant;
use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::freeing::Claim;
use crate::receivers::queue::Queue;
use crate::receivers::work_queue::WorkQueue;
use crate::values::capability::Capability;
use crate::values::limit::Limit;
use crate::values::receiver::{GroupId, QueueName, ReceiverKind, SessionSlot};
use crate::values::settings::WhenQueueFull;
use crate::values::tenant::TenantId;

/// Most of the longest queues that are asked to give way for one message. Only those that keep say no, and links are fewer.
pub(super) const ASKED: usize = 256;

/// For a queue that keeps, any receiver above this part of the budget gives way too, even if it is shorter.
const LARGE_PART: u64 = 4;

/// A loser must be larger than this, or owners of one size would take turns in dropping runs.
pub(crate) fn clearly_above(weight: u64) -> u64 {
    weight + weight / 4
}

/// The weight above which others give way for an owner of this weight. `room` is what they share, if the owner keeps its messages.
fn yields_above(weight: u64, room: Option<u64>) -> u64 {
    clearly_above(weight).min(room.map_or(u64::MAX, |room| room / LARGE_PART))
}

/// Merges two lists that descend by size class.
pub(super) fn by_size<'a>(
    sessions: impl Iterator<Item = &'a (u32, SessionSlot)>,
    groups: impl Iterator<Item = &'a (u32, GroupId)>,
) -> impl Iterator<Item = QueueName> {
    let (mut sessions, mut groups) = (sessions.peekable(), groups.peekable());
    core::iter::from_fn(move || match (sessions.peek(), groups.peek()) {
        (Some((one, _)), Some((other, _))) if one < other => {
            groups.next().map(|(_, id)| QueueName::Group(*id))
        }
        (Some(_), _) => sessions.next().map(|(_, slot)| QueueName::Session(*slot)),
        (None, _) => groups.next().map(|(_, id)| QueueName::Group(*id)),
    })
}

impl Ledger<'_> {
    /// Sessions and groups with the longest queues, about the longest first.
    pub(crate) fn longest(&self) -> impl Iterator<Item = QueueName> {
        by_size(
            self.receivers.sessions.indexes().by_size().iter().rev(),
            self.receivers.groups.by_size().iter().rev(),
        )
    }

    /// The receiver that gives way for the receiver `name` at this limit.
    pub(crate) fn loser(&self, name: QueueName, limit: Limit) -> Option<QueueName> {
        let weight = |name| self.size(name).weight();
        let (least, rule) = (clearly_above(weight(name)), |name| self.limits(name).when_full);
        if limit == Limit::BacklogBudget {
            return self.budget_losers(self.claim_of(name)).first().map(|(loser, _)| *loser);
        }
        if limit == Limit::TenantStorage {
            let tenant = self.tenant_of(name)?;
            let quota = self.stored_quota(tenant).filter(|_| rule(name) == WhenQueueFull::Keep);
            return self.largest_of(tenant, yields_above(weight(name), quota));
        }
        let session = self.session(name).filter(|_| limit == Limit::UserQueue)?;
        // Absent sessions do not count for a connected one, so their messages would make no room.
        let kinds: &[bool] = if session.connection.is_some() { &[true] } else { &[false, true] };
        let longest_of = |is_connected: &bool| {
            let of_user = self
                .receivers
                .sessions
                .indexes()
                .of_user_by_size(session.user, *is_connected)
                .map(QueueName::Session);
            let mut longer = of_user.take(ASKED).take_while(|other| weight(*other) > least);
            longer.find(|other| matches!(rule(*other), WhenQueueFull::Drop | WhenQueueFull::DropOldest))
        };
        kinds.iter().filter_map(longest_of).max_by_key(|other| weight(*other))
    }

    /// From whom the receiver `name` may take room at the budget.
    pub(crate) fn claim_of(&self, name: QueueName) -> Claim {
        self.claim(
            self.tenant_of(name),
            self.size(name).weight(),
            self.limits(name).when_full == WhenQueueFull::Keep,
        )
    }

    /// From whom an owner of this weight may take room at the budget.
    pub(crate) fn claim(&self, tenant: Option<TenantId>, weight: u64, keeps: bool) -> Claim {
        let budget = keeps.then(|| self.usage().budget).flatten();
        let above = yields_above(weight, budget);
        // A tenant's rule `keep` takes nothing from a smaller tenant.
        let tenant = tenant.map(|tenant| (tenant, clearly_above(self.tenant_size(tenant).weight())));
        Claim { above, oldest_above: above, keeps, tenant }
    }

    /// The largest receiver without a tenant above so many bytes that may lose messages.
    pub(crate) fn largest_above(&self, least: u64) -> Option<QueueName> {
        let weight = |name: &QueueName| self.size(*name).weight();
        let may_lose = |name: &QueueName| self.tenant_of(*name).is_none() && self.may_lose(*name);
        let queue = self.longest().take(ASKED).take_while(|name| weight(name) > least).find(may_lose);
        let others = self.beyond_queues(1).filter(|_| {
            self.cluster.has(Capability::EvictionBySize)
                && !mutant!(self.cluster.mutants, SmallerStreamGivesWay)
        });
        others.filter(|name| weight(name) > least && may_lose(name)).chain(queue).max_by_key(weight)
    }

    /// The receivers that own more than their queues, which are all that the index of sizes knows: all streams and work queues, and so
    /// many of the largest groups.
    pub(super) fn beyond_queues(&self, groups: usize) -> impl Iterator<Item = QueueName> {
        let collectors = self.receivers.collectors.iter().map(|(slot, _)| QueueName::Session(slot));
        collectors.chain(self.receivers.groups.with_returned().take(groups).map(QueueName::Group))
    }

    pub(super) fn may_lose(&self, name: QueueName) -> bool {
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
                | ReceiverKind::DeadLetters,
                _,
            )
            | (_, QueueName::Group(_)) => true,
        };
        has_any && self.limits(name).when_full != WhenQueueFull::Keep
    }
}
