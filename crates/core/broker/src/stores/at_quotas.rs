//! [`AtQuotas`]: which tenants have reached a quota. It is for notices only: no command reads it, and it is not stored.

use alloc::collections::{BTreeMap, VecDeque};

use crate::values::limit::Limit;
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;

/// The most tenants that are remembered for one limit. More would not fit into a notice.
const MAX_NAMED: usize = 10;

/// What has happened at the quotas of tenants since this state was loaded.
#[derive(Clone, Debug, Default)]
pub struct AtQuotas {
    latest: BTreeMap<Limit, VecDeque<(TenantId, Timestamp)>>,
    /// The messages dropped at a quota of stored bytes.
    pub dropped: u64,
    /// The messages refused at a quota of stored bytes.
    pub refused: u64,
    /// The subscriptions refused at a quota.
    pub subscriptions: u64,
}

impl AtQuotas {
    pub(crate) fn note(&mut self, limit: Limit, tenant: Option<TenantId>, now: Timestamp) {
        let Some(tenant) = tenant else { return };
        let latest = self.latest.entry(limit).or_default();
        latest.retain(|(other, _)| *other != tenant);
        latest.push_front((tenant, now));
        latest.truncate(MAX_NAMED);
    }

    /// The last tenants that have reached this limit, each with the time, the latest first.
    pub fn latest(&self, limit: Limit) -> impl Iterator<Item = (TenantId, Timestamp)> {
        self.latest.get(&limit).into_iter().flatten().copied()
    }
}
