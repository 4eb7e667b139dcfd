//! The metrics of tenants: their usage and their quotas. If there are many tenants, only those with the highest relative usage get series.

use std::cmp::Reverse;
use std::ops::ControlFlow;
use std::sync::Arc;

use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use quartet_broker::{Quota, Tenant, TenantId, TenantUse};
use quartet_replica::Replica;

use super::series::{IN_CLUSTER, Series};

/// The maximum number of tenants that get metric series. Each tenant has up to 16 series.
const SHOWN: usize = 200;

/// The tenants' usage and quotas from the replicated state, and their traffic on this node.
pub(crate) struct TenantReport {
    count: usize,
    shown: Vec<(String, Figures)>,
}

struct Figures {
    tenant: Arc<Tenant>,
    used: TenantUse,
    publishes: u64,
    slowed: u64,
}

impl Figures {
    fn of(&self, quota: Quota) -> u64 {
        self.used.of(quota).unwrap_or(self.publishes)
    }

    /// Ranks the tenant: its largest share, in millionths, of any of its quotas or of the total usage of all tenants.
    fn fullness(&self, totals: &[(Quota, u64)]) -> Option<u128> {
        let share = |(quota, total): &(Quota, u64)| {
            let most = self.used.of(*quota).and(self.tenant.quota(*quota)).unwrap_or(u64::MAX).min(*total);
            (u128::from(self.of(*quota)) * 1_000_000).checked_div(most.into())
        };
        totals.iter().filter_map(share).max()
    }
}

impl TenantReport {
    /// Collects the tenants' figures. `traffic` returns how many messages a tenant has published on this node, and how often it was
    /// throttled.
    pub(crate) fn of(replica: &Replica, traffic: impl Fn(TenantId) -> (u64, u64)) -> Self {
        let all = Self::ranked(replica, traffic);
        Self {
            count: all.len(),
            shown: all.into_iter().take(SHOWN).map(|one| (one.tenant.name.to_string(), one)).collect(),
        }
    }

    /// All tenants, the fullest or largest first.
    pub(crate) fn fullest(replica: &Replica) -> impl Iterator<Item = Arc<Tenant>> + use<> {
        Self::ranked(replica, |_| (0, 0)).into_iter().map(|one| one.tenant)
    }

    fn ranked(replica: &Replica, traffic: impl Fn(TenantId) -> (u64, u64)) -> Vec<Figures> {
        let mut all: Vec<Figures> = Vec::new();
        replica.read_in_steps(|broker| {
            let from = all.last().map_or("", |last| &last.tenant.name);
            let Some(tenant) = broker.registry().tenants().after(from).next().cloned() else {
                return ControlFlow::Break(());
            };
            all.push(Figures { used: broker.tenant_use(&tenant), tenant, publishes: 0, slowed: 0 });
            ControlFlow::Continue(())
        });
        for figures in &mut all {
            (figures.publishes, figures.slowed) = traffic(figures.tenant.id);
        }
        let totals = Quota::ALL.map(|quota| (quota, all.iter().map(|one| one.of(quota)).sum()));
        all.sort_by_cached_key(|one| Reverse(one.fullness(&totals)));
        all
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register("tenants", "Tenants, in the cluster", ConstGauge::new(self.count as u64));
        let (label, all) = ("tenant", self.shown.as_slice());
        for quota in Quota::ALL {
            let what = quota.name().replace('_', " ");
            if TenantUse::default().of(quota).is_some() {
                Series { registry, label, all, scope: IN_CLUSTER }.gauge(
                    quota.name(),
                    &format!("A tenant's {what}"),
                    |one| one.of(quota),
                );
            }
            let limited = Vec::from_iter(
                all.iter().filter_map(|(name, one)| Some((name.clone(), one.tenant.quota(quota)?))),
            );
            Series { registry, label, all: &limited, scope: "if it has one" }.gauge(
                &format!("quota_{}", quota.name()),
                &format!("A tenant's quota of {what}"),
                |most| *most,
            );
        }
        let mut here = Series { registry, label, all, scope: "on this node" };
        here.counter("publishes", "Messages that a tenant's clients have sent", |one| one.publishes);
        here.counter("slowed", "Times that a tenant's publisher had to wait for its quota", |one| one.slowed);
    }
}
