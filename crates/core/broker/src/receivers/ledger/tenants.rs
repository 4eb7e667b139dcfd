//! Tenants in the ledger. Towards others a tenant is one owner, so its many short queues cost no other tenant its one long queue. Within a
//! tenant the largest receiver gives way, at the tenant's quota as at the budget.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::freeing::Claim;
use crate::receivers::ledger::largest::{ASKED, by_size};
use crate::receivers::ledger::limits::{Excess, LEFT_FOR_OTHERS, QueueLoad};
use crate::values::amount::{Amount, weight};
use crate::values::limit::Limit;
use crate::values::receiver::{QueueName, Receiver, ReceiverKind, SessionSlot};
use crate::values::settings::WhenQueueFull;
use crate::values::tenant::TenantId;

/// So many of the largest tenants of each kind of store are compared for one message.
const COMPARED: usize = 32;

/// Most owners that are asked for room for one message. The first one gives it, unless others keep the same messages.
const TRIED: usize = 3;

impl Ledger<'_> {
    pub(crate) fn tenant_of(&self, name: QueueName) -> Option<TenantId> {
        match name {
            QueueName::Session(slot) => self.receivers.sessions.get(slot)?.login.tenant,
            QueueName::Group(id) => self.receivers.groups.tenant_of(id),
        }
    }

    pub(crate) fn stored_quota(&self, tenant: TenantId) -> Option<u64> {
        *self.store.tenant_quotas.get(&tenant)?
    }

    /// A tenant's streams and work queues.
    pub(crate) fn collectors_of(&self, tenant: TenantId) -> impl Iterator<Item = QueueName> {
        let all = (tenant, SessionSlot(0))..=(tenant, SessionSlot(u32::MAX));
        self.receivers
            .sessions
            .indexes()
            .tenants()
            .collectors
            .range(all)
            .map(|(_, slot)| QueueName::Session(*slot))
    }

    /// A tenant's sessions and groups, about the longest queue first.
    pub(super) fn longest_of(&self, tenant: TenantId) -> impl Iterator<Item = QueueName> {
        let sessions = self.receivers.sessions.indexes().tenants().queues.largest_of(tenant);
        by_size(sessions, self.receivers.groups.tenants().largest_of(tenant))
    }

    /// All that a tenant stores. A message counts once for each receiver.
    pub(crate) fn tenant_size(&self, tenant: TenantId) -> Amount {
        let queues = self.receivers.sessions.indexes().tenants().queues.of(tenant);
        let others = [self.receivers.groups.tenants().of(tenant), self.store.delayed.tenants().of(tenant)];
        self.collectors_of(tenant).map(|name| self.size(name)).chain(others).fold(queues, Amount::plus)
    }

    /// By how much a load would pass a tenant's quota, of which `left` bytes have to stay free.
    pub(crate) fn over_quota(&self, tenant: TenantId, load: QueueLoad, left: u64) -> Option<Excess> {
        let quota = self.stored_quota(tenant)?;
        let bytes = self.tenant_size(tenant).weight() + left + weight(load.count, 0);
        load.over(Limit::TenantStorage, Amount { messages: 0, bytes }, (u64::MAX, quota))
    }

    /// The part of the budget that a tenant leaves to the others. Where its queues share messages, their sum is more than all that is used.
    pub(super) fn left_by_tenant(&self, tenant: TenantId) -> u64 {
        self.tenant_size(tenant).weight().min(self.usage().used) / LEFT_FOR_OTHERS
    }

    /// A tenant's largest receiver above so many bytes that may lose messages.
    pub(crate) fn largest_of(&self, tenant: TenantId, least: u64) -> Option<QueueName> {
        let weight = |name: &QueueName| self.size(*name).weight();
        let mut queues = self.longest_of(tenant).take(ASKED).take_while(|name| weight(name) > least);
        let collectors =
            self.collectors_of(tenant).filter(|name| weight(name) > least && self.may_lose(*name));
        collectors.chain(queues.find(|name| self.may_lose(*name))).max_by_key(weight)
    }

    /// The receivers that give way for a claim at the budget, in their order, each with the claim to it: those of larger tenants and
    /// larger ones without a tenant, and then a larger one of the claim's own tenant.
    pub(crate) fn budget_losers(&self, claim: Claim) -> Vec<(QueueName, Claim)> {
        let above = claim.tenant.map_or(claim.above, |(_, outside_above)| outside_above);
        let plain = Claim { above, oldest_above: above, tenant: None, ..claim };
        let mut losers =
            Vec::from_iter(self.largest_above(above).map(|name| (self.size(name).weight(), name, plain)));
        let own = claim.tenant.map(|(tenant, _)| tenant);
        let others = self.tenants_above(above).into_iter().filter(|(_, tenant)| Some(*tenant) != own);
        let others = others.filter_map(|(weight, tenant)| {
            let to_all = Claim { above: 0, oldest_above: 0, tenant: Some((tenant, above)), ..claim };
            Some((weight, self.largest_of(tenant, 0)?, to_all))
        });
        losers.extend(others.take(TRIED));
        losers.sort_by_key(|(weight, ..)| Reverse(*weight));
        let within = own.and_then(|tenant| self.largest_of(tenant, claim.above)).map(|name| (name, claim));
        losers.into_iter().map(|(_, name, claim)| (name, claim)).chain(within).collect()
    }

    /// A receiver without a tenant that is full and refuses publishers. One tenant may have filled it for all.
    #[must_use]
    pub fn full_receiver_without_tenant(&self) -> Option<Receiver> {
        let is_full = |name: &QueueName| {
            let size = self.size(*name);
            let usual = QueueLoad::new(1, (size.bytes / size.messages.max(1)).try_into().unwrap_or(u32::MAX));
            self.tenant_of(*name).is_none()
                && matches!(self.limits(*name).when_full, WhenQueueFull::Keep | WhenQueueFull::Refuse)
                && self.excess(*name, usual, 0).is_some()
        };
        let links = self.receivers.links.values().copied().map(QueueName::Session);
        match links.chain(self.longest().take(ASKED)).find(is_full)? {
            QueueName::Session(slot) => Some(self.receivers.sessions.get(slot)?.receiver()),
            QueueName::Group(id) => Some(Receiver {
                kind: ReceiverKind::SharedGroup,
                name: self.receivers.groups.get(id)?.filter.as_utf8().clone(),
            }),
        }
    }

    /// The largest tenants above a weight, the largest first.
    fn tenants_above(&self, least: u64) -> Vec<(u64, TenantId)> {
        let sessions = self.receivers.sessions.indexes().tenants();
        let mut compared = BTreeSet::from_iter(sessions.collectors.iter().map(|(tenant, _)| *tenant));
        compared.extend(sessions.queues.largest_tenants().take(COMPARED));
        compared.extend(self.receivers.groups.tenants().largest_tenants().take(COMPARED));
        compared.extend(self.store.delayed.tenants().largest_tenants().take(COMPARED));
        let weighed = compared.into_iter().map(|tenant| (self.tenant_size(tenant).weight(), tenant));
        let mut above = Vec::from_iter(weighed.filter(|(weight, _)| *weight > least));
        above.sort_by_key(|(weight, _)| Reverse(*weight));
        above
    }
}
