//! Storage accounting and eviction for tenants.
//!
//! Tenants are compared by their total size, so a tenant with many short queues cannot displace a smaller tenant's single long queue.
//! Within a tenant, messages are evicted from the largest receiver, both at the tenant's quota and at the disk budget.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::freeing::Claim;
use crate::receivers::ledger::largest::{MAX_CANDIDATES, by_size};
use crate::receivers::ledger::limits::{Excess, LEFT_FOR_OTHERS, QueueLoad};
use crate::values::amount::{Amount, weight};
use crate::values::limit::Limit;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, Receiver, ReceiverKind};
use crate::values::settings::WhenQueueFull;
use crate::values::tenant::TenantId;

/// Bounds the search for a tenant to evict from. It compares this many of the largest tenants by each of three sizes: sessions, shared
/// subscriptions and delayed messages.
const MAX_COMPARED_TENANTS: usize = 32;

/// The maximum number of other tenants that one eviction tries. The first is enough unless other receivers hold the same messages.
const MAX_TRIED_TENANTS: usize = 3;

impl Ledger<'_> {
    pub(crate) fn tenant_of(&self, name: QueueName) -> Option<TenantId> {
        match name {
            QueueName::Session(slot) => self.receivers.sessions.get(slot)?.login.tenant,
            QueueName::Group(id) => self.receivers.groups.tenant_of(id),
        }
    }

    /// A tenant's storage quota in bytes. `None` if it has no quota.
    pub(crate) fn stored_quota(&self, tenant: TenantId) -> Option<u64> {
        *self.store.tenant_quotas.get(&tenant)?
    }

    /// A tenant's streams and work queues.
    pub(crate) fn collectors_of(&self, tenant: TenantId) -> impl Iterator<Item = QueueName> {
        self.receivers.sessions.indexes().tenants().collectors_of(tenant).map(QueueName::Session)
    }

    /// The queues of a tenant's sessions and shared subscriptions, in approximately descending order of size.
    pub(super) fn longest_of(&self, tenant: TenantId) -> impl Iterator<Item = QueueName> {
        let sessions = self.receivers.sessions.indexes().tenants().queues.largest_of(tenant);
        by_size(sessions, self.receivers.groups.tenants().largest_of(tenant))
    }

    /// The total size of a tenant's queues, streams, work queues and delayed messages.
    pub(crate) fn tenant_size(&self, tenant: TenantId) -> Amount {
        let queues = self.receivers.sessions.indexes().tenants().queues.of(tenant);
        let others =
            [self.receivers.groups.tenants().of(tenant), self.store.delayed.tenant_totals().of(tenant)];
        let all = self
            .collectors_of(tenant)
            .map(|name| self.size_charged_to(name))
            .chain(others)
            .fold(queues, Amount::plus);
        Amount { bytes: all.bytes.saturating_sub(self.surplus_of(tenant)), ..all }
    }

    /// The bytes that the sizes of a tenant's queues count more than once.
    pub(crate) fn surplus_of(&self, tenant: TenantId) -> u64 {
        if self.cluster.replays(OldRule::BeforeTenantIsolation) {
            return 0;
        }
        self.receivers.sessions.indexes().tenants().copies.surplus(tenant)
            + self.receivers.groups.copies.surplus(tenant)
    }

    /// Whether no eviction can make room for `size` bytes within the quota of this tenant.
    pub(crate) fn is_beyond_quota(&self, tenant: Option<TenantId>, size: u32) -> bool {
        let tenant = tenant.filter(|_| !self.cluster.replays(OldRule::BeforeTenantIsolation));
        let Some((tenant, quota)) = tenant.and_then(|tenant| Some((tenant, self.stored_quota(tenant)?)))
        else {
            return false;
        };
        // Queues may share their messages, so only the largest that keeps them counts.
        let receivers = self.collectors_of(tenant).chain(self.longest_of(tenant).take(1));
        let kept = receivers
            .filter(|name| !self.is_evictable(*name))
            .map(|name| self.size_charged_to(name).weight())
            .max();
        kept.unwrap_or(0) + self.store.delayed.tenant_totals().of(tenant).weight() + weight(1, size.into())
            > quota
    }

    /// By how much `load` would exceed a tenant's quota, of which `headroom` bytes must stay free. `None` if it fits or there is no quota.
    pub(crate) fn over_quota(&self, tenant: TenantId, load: QueueLoad, headroom: u64) -> Option<Excess> {
        let quota = self.stored_quota(tenant).filter(|_| !load.is_charged)?;
        let bytes = self.tenant_size(tenant).weight() + headroom + weight(load.count, 0);
        load.over(Limit::TenantStorage, Amount { messages: 0, bytes }, (u64::MAX, quota))
    }

    /// The bytes of the disk budget that a tenant must leave free for others. The tenant's size is capped at the total usage, because that
    /// size counts a shared message once per queue.
    pub(super) fn tenant_headroom(&self, tenant: TenantId) -> u64 {
        self.tenant_size(tenant).weight().min(self.budget_usage().used) / LEFT_FOR_OTHERS
    }

    /// The tenant's largest receiver that exceeds `threshold` bytes and allows eviction.
    pub(crate) fn largest_of(&self, tenant: TenantId, threshold: u64) -> Option<QueueName> {
        let weight = |name: &QueueName| self.size_charged_to(*name).weight();
        let mut queues =
            self.longest_of(tenant).take(MAX_CANDIDATES).take_while(|name| weight(name) > threshold);
        let collectors =
            self.collectors_of(tenant).filter(|name| weight(name) > threshold && self.is_evictable(*name));
        collectors.chain(queues.find(|name| self.is_evictable(*name))).max_by_key(weight)
    }

    /// The receivers to evict from when the disk budget is used up, in the order to try, each with its size thresholds. First come
    /// receivers of larger tenants and a larger receiver without a tenant, by size. Last comes a larger receiver of the tenant that needs
    /// the space.
    pub(crate) fn budget_victims(&self, claim: Claim) -> Vec<(QueueName, Claim)> {
        let above = claim.tenant.map_or(claim.above, |(_, outside_above)| outside_above);
        let plain = Claim { above, oldest_above: above, tenant: None, ..claim };
        let mut victims = Vec::from_iter(
            self.largest_above(above).map(|name| (self.size_charged_to(name).weight(), name, plain)),
        );
        let own = claim.tenant.map(|(tenant, _)| tenant);
        let others = self.tenants_above(above).into_iter().filter(|(_, tenant)| Some(*tenant) != own);
        let others = others.filter_map(|(weight, tenant)| {
            let to_all = Claim { above: 0, oldest_above: 0, tenant: Some((tenant, above)), ..claim };
            Some((weight, self.largest_of(tenant, 0)?, to_all))
        });
        victims.extend(others.take(MAX_TRIED_TENANTS));
        victims.sort_by_key(|(weight, ..)| Reverse(*weight));
        let within = own.and_then(|tenant| self.largest_of(tenant, claim.above)).map(|name| (name, claim));
        victims.into_iter().map(|(_, name, claim)| (name, claim)).chain(within).collect()
    }

    /// Finds a full receiver that belongs to no tenant and rejects publishers. One tenant may have filled it and so blocked all others.
    #[must_use]
    pub fn full_receiver_without_tenant(&self) -> Option<Receiver> {
        let refuses = |name: &QueueName| {
            self.tenant_of(*name).is_none()
                && self.kind(*name) != ReceiverKind::SideQueue
                && matches!(self.limits(*name).when_full, WhenQueueFull::Keep | WhenQueueFull::Refuse)
                && self.is_full(*name)
        };
        let links = self.receivers.links.values().copied().map(QueueName::Session);
        match links.chain(self.longest().take(MAX_CANDIDATES)).find(refuses)? {
            QueueName::Session(slot) => Some(self.receivers.sessions.get(slot)?.receiver()),
            QueueName::Group(id) => Some(Receiver {
                kind: ReceiverKind::SharedGroup,
                name: self.receivers.groups.get(id)?.filter.as_utf8().clone(),
            }),
        }
    }

    /// The largest tenants that store more than `threshold` bytes, each with its size, largest first.
    fn tenants_above(&self, threshold: u64) -> Vec<(u64, TenantId)> {
        let sessions = self.receivers.sessions.indexes().tenants();
        let mut compared = BTreeSet::from_iter(sessions.collectors.iter().map(|(tenant, _)| *tenant));
        compared.extend(sessions.queues.largest_tenants().take(MAX_COMPARED_TENANTS));
        compared.extend(self.receivers.groups.tenants().largest_tenants().take(MAX_COMPARED_TENANTS));
        compared.extend(self.store.delayed.tenant_totals().largest_tenants().take(MAX_COMPARED_TENANTS));
        let weighed = compared.into_iter().map(|tenant| (self.tenant_size(tenant).weight(), tenant));
        let mut above = Vec::from_iter(weighed.filter(|(weight, _)| *weight > threshold));
        above.sort_by_key(|(weight, _)| Reverse(*weight));
        above
    }
}
