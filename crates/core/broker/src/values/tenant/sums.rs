//! [`TenantSums`]: the storage that each tenant uses in one table of the state. The totals are derived, and not written to disk.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::values::amount::{Amount, weight_class};
use crate::values::collections::index::replace;
use crate::values::tenant::TenantId;

/// How many messages and bytes each tenant stores in one table, for its quota. `K` identifies an entry of that table: a session, a shared
/// subscription or a delayed message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TenantSums<K> {
    /// The total of each tenant. Tenants with a total of zero have no entry.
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

    /// Iterates over the tenants by stored bytes, largest first. The order is approximate, because sizes are rounded to logarithmic
    /// buckets.
    pub(crate) fn largest_tenants(&self) -> impl Iterator<Item = TenantId> {
        self.by_size.iter().rev().map(|(_, tenant)| *tenant)
    }

    /// Iterates over a tenant's entries, such as its sessions, with those that store the most first. Yields each one's size bucket and id.
    pub(crate) fn largest_of(&self, tenant: TenantId) -> impl Iterator<Item = &(u32, K)> {
        self.by_tenant.get(&tenant).into_iter().flat_map(|sum| sum.by_size.iter().rev())
    }

    /// Updates a tenant's total after one of its entries, such as a session's queue, has changed size. `before` and `after` give the
    /// entry's exact size and its size bucket. Entries in bucket 0 are left out of the ranking by size.
    pub(crate) fn update(&mut self, tenant: TenantId, key: K, [before, after]: [(Amount, u32); 2]) {
        if before == after {
            return;
        }
        let empty = || TenantSum { amount: Amount::default(), by_size: BTreeSet::new() };
        let sum = self.by_tenant.entry(tenant).or_insert_with(empty);
        let old = sum.amount;
        sum.amount.replace_part(before.0, after.0);
        replace(&mut sum.by_size, [before, after].map(|(_, class)| (class > 0).then_some((class, key))));
        let index_key =
            |amount: Amount| (amount.messages > 0).then(|| (weight_class(amount.weight()), tenant));
        replace(&mut self.by_size, [old, sum.amount].map(index_key));
        if sum.amount == Amount::default() {
            self.by_tenant.remove(&tenant);
        }
    }
}
