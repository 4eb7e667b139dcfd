//! Reports when one tenant can disturb another: the quotas do not fit the cluster's limits, or a queue that belongs to no tenant is full.

use quartet_admin::alarms::{Alarm, AlarmKind};
use quartet_broker::{Broker, LEFT_FOR_OTHERS, Quota};
use quartet_replica::Status;
use quartet_units::{grouped, words};

use crate::handle::Handle;

pub(super) fn not_isolated(handle: &Handle, status: &Status) -> Vec<Alarm> {
    // Count one node fewer, because the remaining nodes must be able to take the clients of a failed one.
    let nodes = status.members.iter().filter(|member| !member.stands_by()).count().saturating_sub(1).max(1);
    let connections = (handle.context.places.all() as u64).saturating_mul(nodes as u64);
    let replica = &handle.replica;
    let tenants = replica.read(|broker| broker.registry().tenants().len());
    let mut alarms = Vec::new();
    if tenants >= 2 {
        // Two of these checks look at each work queue, so each has a read of its own.
        alarms.extend(replica.read(|broker| unfit_quotas(broker, connections)));
        alarms.extend(replica.read(uncovered));
        alarms.extend(replica.read(full_receiver));
    }
    if tenants >= 1
        && !replica.access().borrow().list.guards_tenants()
        && let Some(open) = handle.listeners.all().iter().find(|open| open.listener.overlooks_tenants)
    {
        let cause = format!(
            "the listener on port {} admits clients without a tenant, which may reach all tenants",
            open.listener.address.port()
        );
        let remedy = "give it require_tenant = true, or false if it is for your own services";
        alarms.push(Alarm::new(AlarmKind::TenantIsolation, "listener", cause, remedy));
    }
    alarms
}

fn full_receiver(broker: &Broker) -> Option<Alarm> {
    let receiver = broker.ledger().full_receiver_without_tenant()?;
    let cause = format!(
        "the {} {} is full, and holds up the publishers of each tenant that it subscribes to",
        receiver.kind.name(),
        receiver.name
    );
    let remedy = "let it catch up, or raise its limits: see quartet backlog show";
    Some(Alarm::new(AlarmKind::TenantIsolation, "receiver", cause, remedy))
}

/// Warns if the operator's links, work queues and sessions can take the part of the budget that the tenants' quotas promise.
fn uncovered(broker: &Broker) -> Option<Alarm> {
    let (budget, all) = (broker.ledger().budget_usage().budget?, broker.filled_by_tenants());
    let room = (budget - budget / (LEFT_FOR_OTHERS + 1))
        .checked_sub(broker.registry().tenants().sum_of(Quota::StoredBytes)?)?
        .saturating_sub(broker.most_aside_for_a_tenant());
    let sum = all.iter().map(|one| one.limit).fold(0, u64::saturating_add);
    let largest = &all.iter().max_by_key(|one| one.limit).filter(|_| sum > room)?.receiver;
    let cause = format!(
        "a tenant can take the room of others through the {} {}, which no quota covers",
        largest.kind.name(),
        largest.name
    );
    let remedy = match room {
        0 => {
            "raise the budget or lower the quotas: each link may hold a tenant's quota twice more".to_owned()
        }
        _ => format!("limit such queues to {} together, with quartet backlog limit", words::size(room)),
    };
    Some(Alarm::new(AlarmKind::TenantIsolation, "uncovered", cause, remedy))
}

fn unfit_quotas(broker: &Broker, connections: u64) -> Option<Alarm> {
    let (settings, tenants) = (broker.settings(), broker.registry().tenants());
    let budget = broker.ledger().budget_usage().budget.unwrap_or(u64::MAX);
    let limits = [
        (Quota::Connections, connections),
        (Quota::Sessions, settings.maximum_sessions.into()),
        (Quota::StoredBytes, budget - budget / (LEFT_FOR_OTHERS + 1)),
        (Quota::RetainedMessages, settings.maximum_retained_messages.into()),
        (Quota::RetainedBytes, settings.maximum_retained_bytes),
        (Quota::Subscriptions, u64::MAX),
    ];
    let (mut missing, mut causes) = (Vec::new(), Vec::new());
    for (quota, limit) in limits {
        let spelled = if quota.is_in_bytes() { words::size } else { grouped };
        match tenants.sum_of(quota) {
            None => missing.push(quota.name()),
            Some(sum) if sum > limit => causes.push(format!(
                "their quotas of {} add up to {}, with room for {}",
                quota.name(),
                spelled(sum),
                spelled(limit)
            )),
            Some(_) => {}
        }
    }
    causes.extend((!missing.is_empty()).then(|| format!("not each has a quota of {}", missing.join(", "))));
    let remedy = "set quotas with quartet tenant change, or raise the cluster's limits";
    let cause = format!("one tenant can take the room of others: {}", causes.join("; "));
    (!causes.is_empty()).then(|| Alarm::new(AlarmKind::TenantIsolation, "quotas", cause, remedy))
}
