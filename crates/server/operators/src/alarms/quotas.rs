//! The notices of tenants that have reached a quota.

use quartet_admin::alarms::{Alarm, AlarmKind};
use quartet_broker::{Broker, Limit, Quota};

use super::recent::{Reading, SHOWN_FOR};
use crate::handle::Handle;

pub(super) const REMEDY: &str =
    "quartet tenant list shows who is full, and quartet tenant change raises a quota";

/// The quotas that the cluster enforces. Each has one notice, which names the last tenants that have reached it.
pub(super) fn of_cluster(broker: &Broker) -> Vec<Reading> {
    let all = [
        (Limit::TenantSessions, "clients refused at their tenant's quota of sessions"),
        (Limit::TenantConnections, "clients refused at their tenant's quota of connections"),
        (Limit::TenantStorage, "times that a tenant has reached its quota of stored bytes"),
        (Limit::TenantRetained, "messages held or not retained at their tenant's quota"),
        (Limit::Subscriptions, "subscriptions refused at their tenant's quota"),
    ];
    let readings = broker.counters().reached.iter().filter_map(|(limit, total)| {
        let (_, cause) = all.iter().find(|(quota, _)| *quota == limit)?;
        let total = if limit == Limit::Subscriptions { broker.at_quotas().subscriptions } else { total };
        let recent = broker
            .at_quotas()
            .latest(limit)
            .filter(|(_, at)| u128::from(broker.time().0.saturating_sub(at.0)) <= SHOWN_FOR.as_millis());
        let names = Vec::from_iter(
            recent.filter_map(|(tenant, _)| broker.registry().tenants().name_of(Some(tenant))),
        )
        .join(", ");
        let cause = if names.is_empty() { (*cause).to_owned() } else { format!("{cause} ({names})") };
        Some(Reading::Count(Alarm::new(AlarmKind::TenantQuota, limit.name(), cause, REMEDY), total))
    });
    readings.collect()
}

/// The quotas that each node enforces by itself.
pub(super) fn of_node(handle: &Handle, node: &str) -> Vec<Reading> {
    let all = handle.context.tenant_rates.held_back().into_iter().flat_map(|one| {
        [
            (
                one.tenant,
                Quota::PublishesPerSecond,
                "times that a publisher had to wait for its tenant's rate",
                one.slowed,
            ),
            (one.tenant, Quota::Qos0Bytes, "QoS 0 messages dropped at their tenant's quota", one.dropped),
        ]
    });
    let readings = all.filter(|(.., total)| *total > 0).filter_map(|(tenant, quota, cause, total)| {
        let name = handle
            .replica
            .read(|broker| broker.registry().tenants().name_of(Some(tenant)).map(str::to_owned))?;
        let subject = format!("{name}/{}", quota.name());
        Some(Reading::Count(
            Alarm::new(AlarmKind::TenantQuota, &subject, format!("{cause} ({name})"), REMEDY).on(node),
            total,
        ))
    });
    readings.collect()
}
