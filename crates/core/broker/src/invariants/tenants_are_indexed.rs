//! Invariant: the usage counters of each tenant equal the usage computed from scratch. The digest does not cover the indexes by tenant, so
//! they are compared with the indexes that a restarted node would rebuild.

use alloc::format;
use alloc::string::ToString;

use crate::broker::Broker;
use crate::inspect::tenant_usage::TenantUse;
use crate::invariants::{Invariant, Violation, require};
use crate::values::amount::Amount;
use crate::values::digest::length;
use crate::values::receiver::{QueueName, ReceiverKind};
use crate::values::tenant::{Quota, Tenant};

pub(super) const INVARIANT: Invariant = Invariant { id: "tenants-are-indexed", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    if broker.registry.head.tenants_added == 0 {
        return Ok(());
    }
    for tenant in broker.registry.tenants.after("") {
        let (kept, summed) = (broker.tenant_use(tenant), sum(broker, tenant));
        require(kept == summed, INVARIANT.id, || {
            format!("{}: kept {kept:?}, summed {summed:?}", tenant.name)
        })?;
    }
    let restarted = Broker::thaw(broker.freeze().parts())
        .map_err(|error| Violation { id: INVARIANT.id, detail: error.to_string() })?;
    let [kept, rebuilt] = [broker, &restarted].map(|Broker { receivers, store, registry, .. }| {
        (
            receivers.sessions.indexes().tenants(),
            receivers.groups.tenants(),
            &receivers.groups.copies,
            store.delayed.tenant_totals(),
            &store.retained.tenants,
            &store.tenant_quotas,
            Quota::ALL.map(|quota| registry.tenants.sum_of(quota)),
            registry.tenants.first_removing(),
        )
    });
    require(kept == rebuilt, INVARIANT.id, || format!("kept {kept:?}, rebuilt {rebuilt:?}"))
}

/// Computes a tenant's usage by scanning the whole state.
fn sum(broker: &Broker, tenant: &Tenant) -> TenantUse {
    let (Broker { receivers, store, registry, cluster, .. }, id) = (broker, Some(tenant.id));
    let (mut all, mut stored) = (TenantUse::default(), Amount::default());
    for (slot, session) in receivers.sessions.iter().filter(|(_, one)| one.login.tenant == id && !one.ending)
    {
        all.sessions += u64::from(session.link.is_none());
        all.connections += u64::from(session.link.is_none() && session.connection.is_some());
        all.subscriptions += if session.link.is_none() { length(session.filters.len()) } else { 0 };
        all.streams += u64::from(session.kind() == ReceiverKind::Stream);
        all.queues += u64::from(session.kind() == ReceiverKind::WorkQueue);
        stored = stored.plus(broker.ledger().size_charged_to(QueueName::Session(slot)));
    }
    for (_, group) in receivers.groups.iter() {
        if !group.abandoned && registry.tenants.of_share(&group.filter) == id {
            stored = stored.plus(group.size());
        }
    }
    for delayed in store.delayed.in_due_order_after(None, &cluster.calendar) {
        if delayed.by.as_ref().is_some_and(|by| by.tenant == id) {
            all.delayed_messages += 1;
            stored = stored.plus(Amount { messages: 1, bytes: delayed.size.into() });
        }
    }
    for (topic, retained) in store.retained.iter() {
        if registry.tenants.of_topic(topic.as_str()).map(|owner| owner.id) == id {
            all.retained_messages += 1;
            all.retained_bytes += u64::from(retained.size);
        }
    }
    all.dead_letters = length(store.dead_letters.iter().filter(|letter| letter.client.tenant == id).count());
    let users = length(registry.users.after("").filter(|user| user.tenant == id).count());
    TenantUse {
        stored_messages: stored.messages,
        stored_bytes: stored.weight() - broker.ledger().surplus_of(tenant.id),
        users,
        ..all
    }
}
