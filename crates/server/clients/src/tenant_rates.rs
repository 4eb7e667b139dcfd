//! Tracks each tenant's publish rate and waiting QoS 0 messages on this node, across its MQTT connections and HTTP requests.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use quartet_broker::{Broker, Quota, Tenant, TenantId};
use quartet_connection::{HeldBytes, MonotonicTime, Tenancy, TenantRate};
use quartet_replica::Replica;

use crate::qos0_backlog::TenantBacklog;

/// Interval, in milliseconds, at which changed tenant quotas are applied to connected clients.
const REFRESH: u64 = 1000;

/// The publish rate limiter of each tenant that has had a client on this node. An entry stays until its tenant is removed.
#[derive(Debug, Default)]
pub struct TenantRates {
    rates: Mutex<HashMap<TenantId, Meters>>,
    next_refresh: AtomicU64,
    /// The digest of the registry of users and tenants at the last refresh, to detect changes.
    registry: AtomicU64,
}

#[derive(Debug, Default)]
struct Meters {
    rate: Arc<TenantRate>,
    qos0: Arc<TenantBacklog>,
    held: Arc<HeldBytes>,
}

/// How often a tenant has met the quotas that each node enforces by itself.
#[derive(Clone, Copy, Debug)]
pub struct HeldBack {
    /// The tenant.
    pub tenant: TenantId,
    /// Times that a publisher had to wait.
    pub slowed: u64,
    /// QoS 0 messages that were dropped.
    pub dropped: u64,
}

impl Meters {
    fn follow(&self, tenant: &Tenant) {
        self.rate.set_quota(tenant.quota(Quota::PublishesPerSecond));
        self.qos0.set_quota(tenant.quota(Quota::Qos0Bytes));
    }
}

impl TenantRates {
    pub(crate) fn qos0(&self, tenant: TenantId) -> Arc<TenantBacklog> {
        Arc::clone(&self.rates.lock().entry(tenant).or_default().qos0)
    }

    /// The bytes of QoS 0 messages that wait for the tenant's slow clients on this node.
    pub fn qos0_bytes(&self, tenant: TenantId) -> u64 {
        self.rates.lock().get(&tenant).map_or(0, |meters| meters.qos0.bytes() as u64)
    }

    /// The tenants that have met a quota of this node.
    pub fn held_back(&self) -> Vec<HeldBack> {
        let of = |(tenant, meters): (&TenantId, &Meters)| HeldBack {
            tenant: *tenant,
            slowed: meters.rate.counts().1,
            dropped: meters.qos0.dropped(),
        };
        self.rates.lock().iter().map(of).filter(|one| one.slowed + one.dropped > 0).collect()
    }

    /// Returns the tenant state for a new client of `tenant`, including the rate limiter that all the tenant's local clients share.
    pub fn tenancy(&self, broker: &Broker, tenant: &Arc<Tenant>) -> Tenancy {
        let mut all = self.rates.lock();
        let meters = all.entry(tenant.id).or_default();
        meters.follow(tenant);
        let rate = Arc::clone(&meters.rate);
        Tenancy {
            tenant: Arc::clone(tenant),
            id_mask: broker.id_mask(tenant.id),
            rate,
            held: Arc::clone(&meters.held),
        }
    }

    /// Returns how many messages the tenant has published on this node, and how often a publisher had to wait. See [`TenantRate::counts`].
    pub fn counts(&self, tenant: TenantId) -> (u64, u64) {
        self.rates.lock().get(&tenant).map(|meters| meters.rate.counts()).unwrap_or_default()
    }

    /// Returns the milliseconds since a publisher of the tenant last had to wait for its quota. See [`TenantRate::slowed_ago`].
    pub fn slowed_ago(&self, tenant: TenantId, now: MonotonicTime) -> Option<u64> {
        self.rates.lock().get(&tenant)?.rate.slowed_ago(now)
    }

    /// Applies changed quotas and forgets removed tenants, at most once per `REFRESH`. Tenants' connections call this, so an idle node does
    /// no work.
    pub fn refresh(&self, replica: &Replica, now: MonotonicTime) {
        let postpone = |due| (due <= now.0).then_some(now.0 + REFRESH);
        if self.next_refresh.try_update(Ordering::Relaxed, Ordering::Relaxed, postpone).is_err() {
            return;
        }
        replica.read(|broker| {
            let registry = broker.registry();
            if self.registry.swap(registry.digest(), Ordering::Relaxed) != registry.digest() {
                self.rates.lock().retain(|id, meters| {
                    let tenant = registry.tenants().get(*id);
                    tenant.inspect(|tenant| meters.follow(tenant)).is_some()
                });
            }
        });
    }
}
