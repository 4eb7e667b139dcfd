//! Tracks each tenant's publish rate on this node, across its MQTT connections and HTTP requests.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use quartet_broker::{Broker, Quota, Tenant, TenantId};
use quartet_connection::{MonotonicTime, Tenancy, TenantRate};
use quartet_replica::Replica;

/// Interval, in milliseconds, at which changed tenant quotas are applied to connected clients.
const REFRESH: u64 = 1000;

/// The publish rate limiter of each tenant that has had a client on this node. An entry stays until its tenant is removed.
#[derive(Debug, Default)]
pub struct TenantRates {
    rates: Mutex<HashMap<TenantId, Arc<TenantRate>>>,
    next_refresh: AtomicU64,
    /// The digest of the registry of users and tenants at the last refresh, to detect changes.
    registry: AtomicU64,
}

impl TenantRates {
    /// Returns the tenant state for a new client of `tenant`, including the rate limiter that all the tenant's local clients share.
    pub fn tenancy(&self, broker: &Broker, tenant: &Arc<Tenant>) -> Tenancy {
        let rate = Arc::clone(self.rates.lock().entry(tenant.id).or_default());
        rate.set_quota(tenant.quota(Quota::PublishesPerSecond));
        Tenancy { tenant: Arc::clone(tenant), id_mask: broker.id_mask(tenant.id), rate }
    }

    /// Returns how many messages the tenant has published on this node, and how often a publisher had to wait. See [`TenantRate::counts`].
    pub fn counts(&self, tenant: TenantId) -> (u64, u64) {
        self.rates.lock().get(&tenant).map(|rate| rate.counts()).unwrap_or_default()
    }

    /// Returns the milliseconds since a publisher of the tenant last had to wait for its quota. See [`TenantRate::slowed_ago`].
    pub fn slowed_ago(&self, tenant: TenantId, now: MonotonicTime) -> Option<u64> {
        self.rates.lock().get(&tenant)?.slowed_ago(now)
    }

    /// Applies changed quotas and forgets removed tenants, at most once per `REFRESH`. Tenants' connections call this, so an idle node does
    /// no work.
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
