//! [`Tenants`]: the table of tenants. It also finds the tenant that owns a client id or topic, from the prefix of the stored name.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use core::ops::Bound;

use quartet_packet::sparkplug::SparkplugTopic;
use quartet_packet::{Topic, TopicFilter};

use crate::values::tenant::namespace::Namespace;
use crate::values::tenant::{Quota, Tenant, TenantId, TenantState};

/// The maximum number of tenants. Each request for the metrics iterates over all of them.
pub const MAX_TENANTS: usize = 100_000;

/// All tenants, also those that are being removed.
#[derive(Clone, Debug, Default)]
pub struct Tenants {
    by_name: BTreeMap<Box<str>, Arc<Tenant>>,
    by_id: BTreeMap<TenantId, Arc<Tenant>>,
    removing: BTreeSet<TenantId>,
    /// For each kind of quota: the number of tenants that have such a limit, and the sum of their limits.
    quotas: BTreeMap<Quota, (usize, u128)>,
}

impl Tenants {
    /// The number of tenants.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Whether there are no tenants.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// The tenant with this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&Arc<Tenant>> {
        self.by_name.get(name)
    }

    /// The tenant with this id.
    #[must_use]
    pub fn get(&self, id: TenantId) -> Option<&Arc<Tenant>> {
        self.by_id.get(&id)
    }

    /// The name of a tenant, if there is one.
    #[must_use]
    pub fn name_of(&self, id: Option<TenantId>) -> Option<&str> {
        Some(&self.get(id?)?.name)
    }

    /// The sum of a quota over all tenants. `None` if any tenant is unlimited.
    #[must_use]
    pub fn sum_of(&self, quota: Quota) -> Option<u64> {
        let (count, sum) = self.quotas.get(&quota).copied().unwrap_or_default();
        (count == self.len()).then(|| sum.try_into().unwrap_or(u64::MAX))
    }

    /// The tenants whose names sort after `name`, ascending.
    pub fn after(&self, name: &str) -> impl Iterator<Item = &Arc<Tenant>> + use<'_> {
        self.by_name.range::<str, _>((Bound::Excluded(name), Bound::Unbounded)).map(|(_, tenant)| tenant)
    }

    /// The tenant that owns a client id, found by the id's tenant prefix.
    #[must_use]
    pub fn of_client(&self, client_id: &str) -> Option<&Arc<Tenant>> {
        self.named(Namespace::split_client_id(client_id)?.0.0)
    }

    /// The tenant that owns a topic, found by the topic's tenant prefix.
    #[must_use]
    pub fn of_topic(&self, topic: &str) -> Option<&Arc<Tenant>> {
        self.named(Namespace::of_topic(topic)?.0)
    }

    /// The tenant that owns a stream, a work queue or a shared subscription, found by the name's tenant prefix.
    #[must_use]
    pub fn of_name(&self, name: &str) -> Option<&Arc<Tenant>> {
        self.named(Namespace::split_name(name)?.0.0)
    }

    /// The tenant that owns a shared subscription. `None` if the filter is not shared or has no tenant.
    pub(crate) fn of_share(&self, filter: &TopicFilter) -> Option<TenantId> {
        Some(self.of_name(filter.share()?.0)?.id)
    }

    /// Parses a Sparkplug topic, which may have a tenant prefix.
    #[must_use]
    pub fn sparkplug<'a>(&self, topic: &'a Topic) -> Option<SparkplugTopic<'a>> {
        SparkplugTopic::parse_with(topic.as_str(), |name| self.named(name).is_some())
    }

    /// Whether a message on this topic must be hidden from tenants' subscriptions. A tenant's `#` is stored as `TENANT/#`, which also
    /// matches `TENANT` and `TENANT/$…`. Those topics are outside its namespace: only clients without a tenant can publish to them.
    #[inline]
    pub(crate) fn is_hidden(&self, topic: &Topic) -> bool {
        let mut after_first_level = topic.as_bytes().iter().skip_while(|byte| **byte != b'/');
        !self.is_empty() && matches!(after_first_level.nth(1), None | Some(b'$'))
    }

    /// Whether the tenant exists and is not being removed.
    #[must_use]
    pub fn is_live(&self, id: TenantId) -> bool {
        self.by_id.contains_key(&id) && !self.removing.contains(&id)
    }

    /// The first tenant whose removal is in progress.
    #[must_use]
    pub fn first_removing(&self) -> Option<&Arc<Tenant>> {
        self.get(*self.removing.first()?)
    }

    pub(crate) fn insert(&mut self, tenant: &Arc<Tenant>) {
        self.by_name.insert(tenant.name.clone(), Arc::clone(tenant));
        for (quota, limit) in &tenant.quotas {
            let (count, sum) = self.quotas.entry(*quota).or_default();
            (*count, *sum) = (*count + 1, *sum + u128::from(*limit));
        }
        self.by_id.insert(tenant.id, Arc::clone(tenant));
        self.removing.extend((tenant.state == TenantState::Removing).then_some(tenant.id));
    }

    pub(crate) fn remove(&mut self, name: &str) -> Option<Arc<Tenant>> {
        let tenant = self.by_name.remove(name)?;
        for (quota, limit) in &tenant.quotas {
            let (count, sum) = self.quotas.entry(*quota).or_default();
            (*count, *sum) = (*count - 1, *sum - u128::from(*limit));
        }
        self.removing.remove(&tenant.id);
        self.by_id.remove(&tenant.id)
    }
}
