//! Invariant: sessions, users, tokens and delayed messages refer only to tenants that exist. A session belongs to the tenant in the prefix
//! of its stored name, and its filters lie within that tenant's namespace.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};

pub(super) const INVARIANT: Invariant = Invariant { id: "tenants-are-apart", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let (registry, sessions) = (&broker.registry, &broker.receivers.sessions);
    if registry.head.tenants_added == 0 {
        return Ok(());
    }
    let of_sessions = sessions.iter().filter_map(|(_, session)| session.login.tenant);
    let of_users = registry.users.after("").filter_map(|user| user.tenant);
    let of_tokens = registry.tokens().filter_map(|token| token.tenant);
    let of_timers = broker.store.delayed.tenant_totals().largest_tenants();
    for id in of_sessions.chain(of_users).chain(of_tokens).chain(of_timers) {
        require(registry.tenants.get(id).is_some(), INVARIANT.id, || {
            format!("{id:?} has left something behind")
        })?;
    }
    for (_, session) in sessions.iter().filter(|(_, session)| !session.ending) {
        let (name, tenant) = (session.name(), session.login.tenant);
        let named = if session.link.is_some() {
            registry.tenants.of_name(name)
        } else {
            registry.tenants.of_client(name)
        };
        require(named.map(|named| named.id) == tenant, INVARIANT.id, || format!("{name} is in {tenant:?}"))?;
        for (filter, _) in session.filters.iter() {
            let is_in_namespace = named.is_none_or(|tenant| tenant.namespace().seen_filter(filter).is_some());
            require(is_in_namespace, INVARIANT.id, || format!("{name} has {filter}"))?;
        }
    }
    Ok(())
}
