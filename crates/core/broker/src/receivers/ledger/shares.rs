//! How much of the disk budget and of a tenant's quota one receiver may take, and what it has to leave free for others.

use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::limits::{Excess, LEFT_FOR_OTHERS, QueueLoad};
use crate::receivers::stream::BoundedStreams;
use crate::receivers::waiters::Line;
use crate::stores::user_usage::ANONYMOUS;
use crate::values::amount::{Amount, weight};
use crate::values::capability::Capability;
use crate::values::limit::Limit;
use crate::values::receiver::QueueName;
use crate::values::settings::WhenQueueFull;
use crate::values::tenant::TenantId;

/// The queues of one user may grow only while the free budget is at least their size divided by this number. That is half of what one
/// queue leaves free, so a user with one abandoned session still has room for the others.
const LEFT_FOR_OTHER_USERS: u64 = 2 * LEFT_FOR_OTHERS;

/// The bytes that streams with a maximum still need to reach it, which no other receiver may take.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KeptFree {
    of_quota: u64,
    of_budget: u64,
}

impl Ledger<'_> {
    /// By how much `load` would exceed what a queue that holds `size` may take of its tenant's quota or of the budget.
    pub(super) fn over_share_of_queue(
        &self,
        name: QueueName,
        size: Amount,
        load: QueueLoad,
    ) -> Option<Excess> {
        let tenant = self.tenant_of(name);
        let excess = self.over_quota_or_budget(tenant, load, self.headroom_of(name, size.weight()))?;
        if !self.cluster.has(Capability::WaitingLine) {
            return Some(excess);
        }
        // A receiver that keeps up has no part in a full budget. One message lets its publishers go on at its pace.
        if excess.limit == Limit::BacklogBudget
            && load.count == 1
            && self.keeps_up(name)
            && self.could_store(tenant, load)
        {
            return None;
        }
        Some(excess)
    }

    /// Whether this is the empty queue of a connected client, or an empty work queue with a connected worker.
    pub(super) fn keeps_up(&self, name: QueueName) -> bool {
        let (QueueName::Session(slot), Some(session)) = (name, self.session(name)) else { return false };
        if self.size_charged_to(name).messages > 0 {
            return false;
        }
        match self.receivers.collectors.queue(slot) {
            Some(queue) => self.receivers.has_connected_worker(queue),
            None => session.link.is_none() && session.connection.is_some(),
        }
    }

    /// What all queues of this receiver's user hold. Anonymous clients and shared subscriptions count as one user, and so do all links,
    /// streams and work queues. A message for several queues is counted for each, so the result is capped at all that is stored.
    fn weight_of_user(&self, name: QueueName) -> u64 {
        let indexes = self.receivers.sessions.indexes();
        let of_links = indexes.queued_for_links().weight();
        let own = match self.session(name) {
            Some(session) if session.user != ANONYMOUS => indexes.users().of(session.user).queued.weight(),
            Some(session) if session.link.is_some() => {
                let collectors = self.receivers.collectors.sums();
                of_links + collectors.on_disk.plus(collectors.in_memory).weight()
            }
            Some(_) | None => {
                let all = self.queue_totals_in_memory().plus(self.queue_totals_on_disk());
                all.weight().saturating_sub(indexes.users().queued().weight() + of_links)
            }
        };
        own.min(self.budget_usage().used)
    }

    /// The bytes that a receiver of `weight` bytes has to leave free. A tenant as a whole leaves more (`tenant_headroom`).
    pub(super) fn headroom_of(&self, name: QueueName, weight: u64) -> u64 {
        let own = weight / LEFT_FOR_OTHERS;
        if !self.cluster.has(Capability::WaitingLine) || self.tenant_of(name).is_some() {
            return own;
        }
        own.max(self.weight_of_user(name) / LEFT_FOR_OTHER_USERS)
    }

    /// By how much `load` would exceed the tenant's quota or, if it fits there, the disk budget. `headroom` bytes must stay free, beside
    /// what is kept for streams.
    pub(super) fn over_quota_or_budget(
        &self,
        tenant: Option<TenantId>,
        load: QueueLoad,
        headroom: u64,
    ) -> Option<Excess> {
        self.over_quota_or_budget_with(tenant, load, headroom, self.kept_for_streams(tenant, true))
    }

    pub(super) fn over_quota_or_budget_with(
        &self,
        tenant: Option<TenantId>,
        load: QueueLoad,
        headroom: u64,
        kept: KeptFree,
    ) -> Option<Excess> {
        let divisor = if load.skips_queue_limits { 2 } else { 1 };
        let Some(tenant) = tenant else { return self.over_budget(load, headroom / divisor + kept.of_budget) };
        self.over_quota(tenant, load, headroom / divisor + kept.of_quota).or_else(|| {
            self.over_budget(load, self.tenant_headroom(tenant).max(headroom) / divisor + kept.of_budget)
        })
    }

    /// A stream deletes its oldest messages only at its maximum. If others took its room before that, it would hold its publishers for
    /// ever, among them the workers that could free that room. So its maximum is its own, up to half of the budget or quota for all streams.
    /// With `only_unused`, what the streams hold already is left out.
    fn kept_for_streams(&self, tenant: Option<TenantId>, only_unused: bool) -> KeptFree {
        let all = self.receivers.collectors.sums().bounded_streams;
        if all.maximum == 0 || !self.cluster.has(Capability::WaitingLine) {
            return KeptFree::default();
        }
        let part_of = |room: Option<u64>, streams: BoundedStreams| {
            let kept = streams.maximum.min(room.unwrap_or(0) / 2);
            if only_unused { kept.saturating_sub(streams.used) } else { kept }
        };
        let quota = tenant.and_then(|tenant| self.stored_quota(tenant));
        let mut own = BoundedStreams::default();
        if let Some(tenant) = tenant
            && quota.is_some()
        {
            for slot in self.receivers.sessions.indexes().tenants().collectors_of(tenant) {
                let stream = self.receivers.collectors.stream(slot).map(BoundedStreams::of);
                own = own.with_change(BoundedStreams::default(), stream.unwrap_or_default());
            }
        }
        KeptFree { of_quota: part_of(quota, own), of_budget: part_of(self.budget_usage().budget, all) }
    }

    /// Whether `load` would fit into the tenant's quota and into the budget if all queues were empty.
    pub(crate) fn could_store(&self, tenant: Option<TenantId>, load: QueueLoad) -> bool {
        let kept = self.kept_for_streams(tenant, false);
        let needed = weight(load.count, Amount::of_equal_messages(load.count, load.size).bytes);
        let quota = tenant.and_then(|tenant| self.stored_quota(tenant));
        quota.is_none_or(|quota| needed + kept.of_quota <= quota)
            && self.budget_usage().budget.is_none_or(|budget| needed + kept.of_budget <= budget)
    }

    /// The limit at which this queue makes publishers wait, or would make the next one wait.
    pub(crate) fn limit_that_holds_publishers(&self, name: QueueName) -> Option<Limit> {
        let size = self.size_charged_to(name);
        if size.messages == 0 || self.limits(name).when_full != WhenQueueFull::Keep {
            return None;
        }
        if let Some((_, first)) = self.receivers.waiters.first_in(Line::Queue(name)) {
            return self.receivers.wait_of(first)?.obstacle.limit();
        }
        let average = u32::try_from(size.bytes / size.messages).unwrap_or(u32::MAX);
        Some(self.excess(name, QueueLoad::new(1, average), 0)?.limit)
    }

    /// Whether no queue holds clearly more of the budget, or of the tenant's quota, than this one.
    pub(crate) fn is_largest_at(&self, name: QueueName, limit: Limit) -> bool {
        let weight = |name| self.size_charged_to(name).weight();
        let largest = match self.tenant_of(name) {
            Some(tenant) if limit == Limit::TenantStorage => {
                self.longest_of(tenant).take(1).chain(self.collectors_of(tenant)).map(weight).max()
            }
            Some(_) | None => self.longest().take(1).chain(self.beyond_queues(1)).map(weight).max(),
        };
        // The sizes are sorted only to within an eighth.
        weight(name) >= largest.unwrap_or(0) / 8 * 7
    }
}
