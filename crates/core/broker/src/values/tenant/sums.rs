//! [`TenantSums`]: what each tenant has in one kind of store. It follows from that store, and is not stored itself.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::values::amount::{Amount, weight_class};
use crate::values::collections::index::replace;
use crate::values::tenant::TenantId;

/// Sums over the sessions, the groups or the delayed messages. `K` names one of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TenantSums<K> {
    /// Tenants that have nothing are left out.
    by_tenant: BTreeMap<TenantId, TenantSum<K>>,
    by_size: BTreeSet<(u32, TenantId)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct TenantSum<K> {
    amount: Amount,
    by_size: BTreeSet<(u32, K)>,
}

impl<K> Default for TenantSums<K> {
    fn default() -> Self {
        Self { by_tenant: BTreeMap::new(), by_size: BTreeSet::new() }
    }
}

impl<K: Copy + Ord> TenantSums<K> {
    pub(crate) fn of(&self, tenant: TenantId) -> Amount {
        self.by_tenant.get(&tenant).map(|sum| sum.amount).unwrap_or_default()
    }

    /// The tenants, about the largest first.
    pub(crate) fn largest_tenants(&self) -> impl Iterator<Item = TenantId> {
        self.by_size.iter().rev().map(|(_, tenant)| *tenant)
    }

    /// A tenant's keys with their size classes, the largest first.
    pub(crate) fn largest_of(&self, tenant: TenantId) -> impl Iterator<Item = &(u32, K)> {
        self.by_tenant.get(&tenant).into_iter().flat_map(|sum| sum.by_size.iter().rev())
    }

    /// Replaces the amount and the size class of one key. A key of class 0 is not listed.
    pub(crate) fn follow(&mut self, tenant: TenantId, key: K, [before, after]: [(Amount, u32); 2]) {
        if before == after {
            return;
        }
        let empty = || TenantSum { amount: Amount::default(), by_size: BTreeSet::new() };
        let sum = self.by_tenant.entry(tenant).or_insert_with(empty);
        let old = sum.amount;
        sum.amount.follow(before.0, after.0);
        replace(&mut sum.by_size, [before, after].map(|(_, class)| (class > 0).then_some((class, key))));
        let place = |amount: Amount| (amount.messages > 0).then(|| (weight_class(amount.weight()), tenant));
        replace(&mut self.by_size, [old, sum.amount].map(place));
        if sum.amount == Amount::default() {
            self.by_tenant.remove(&tenant);
        }
    }
}
