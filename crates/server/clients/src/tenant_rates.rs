//! The rate of each tenant on this node, for its connections and its requests over HTTP.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use quartet_broker::{Broker, Quota, Tenant, TenantId};
use quartet_connection::{MonotonicTime, Tenancy, TenantRate};
use quartet_replica::Replica;

/// Milliseconds after which a changed quota reaches connected clients.
const REFRESH: u64 = 1000;

/// One entry for each tenant that has had a client here, until the tenant is removed.
#[derive(Debug, Default)]
pub struct TenantRates {
    rates: Mutex<HashMap<TenantId, Arc<TenantRate>>>,
    next_refresh: AtomicU64,
    /// The digest of the registry at the last refresh.
    registry: AtomicU64,
}

impl TenantRates {
    /// What a client of this tenant needs.
    pub fn tenancy(&self, broker: &Broker, tenant: &Arc<Tenant>) -> Tenancy {
        let rate = Arc::clone(self.rates.lock().entry(tenant.id).or_default());
        rate.set_quota(tenant.quota(Quota::PublishesPerSecond));
        Tenancy { tenant: Arc::clone(tenant), id_mask: broker.id_mask(tenant.id), rate }
    }

    /// See [`TenantRate::counts`].
    pub fn counts(&self, tenant: TenantId) -> (u64, u64) {
        self.rates.lock().get(&tenant).map(|rate| rate.counts()).unwrap_or_default()
    }

    /// See [`TenantRate::slowed_ago`].
    pub fn slowed_ago(&self, tenant: TenantId, now: MonotonicTime) -> Option<u64> {
        self.rates.lock().get(&tenant)?.slowed_ago(now)
    }

    /// Follows the registry, if that is due. Clients of tenants call it, so an idle node does nothing.
    pub fn refresh(&self, replica: &Replica, now: MonotonicTime) {
        let postpone = |due| (due <= now.0).then_some(now.0 + REFRESH);
        if self.next_refresh.fetch_update(Ordering::Relaxed, Ordering::Relaxed, postpone).is_err() {
            return;
        }
        replica.read(|broker| {
            let registry = broker.registry();
            if self.registry.swap(registry.digest(), Ordering::Relaxed) != registry.digest() {
                self.rates.lock().retain(|id, rate| {
                    let tenant = registry.tenants().get(*id);
                    tenant.inspect(|tenant| rate.set_quota(tenant.quota(Quota::PublishesPerSecond))).is_some()
                });
            }
        });
    }
}
