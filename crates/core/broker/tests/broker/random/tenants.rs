//! Generates random changes to tenants. The tenants' names are also first levels of the test topics, so their namespaces overlap with the
//! topics of clients without a tenant.

use std::num::NonZeroU32;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::select;
use quartet_broker::{Broker, Quota, RegistryChange, Tenant, TenantId, UserEdit};

use crate::random::registry::{Change, USERS};
use crate::random::steps::{Step, step};
use crate::tenancy::put_tenant;

const NAMES: [&str; 2] = ["a", "b"];

/// In these tests a client's tenant depends on the node that it connects to. Returns that tenant: `None` for node 3, or if the tenant does
/// not currently exist.
pub(crate) fn of_node(broker: &Broker, node: u64) -> Option<Arc<Tenant>> {
    broker.registry().tenants().named(NAMES.get(node as usize - 1)?).cloned()
}

/// Returns the steps that create both tenants.
pub(crate) fn first_steps() -> [Step; 2] {
    [0, 1].map(|at| Step::Registry { request: at as u64, change: Change(put_tenant(NAMES[at], false, &[])) })
}

pub(crate) fn step_with_tenants() -> impl Strategy<Value = Step> {
    let id = || (0_u32..4).prop_map(|before| TenantId(NonZeroU32::MIN.saturating_add(before)));
    let quota = (select(&Quota::ALL[..]), 0_u64..4)
        .prop_map(|(quota, limit)| (quota, if quota.is_in_bytes() { 20 * limit } else { limit }));
    let user = |(name, tenant): (&str, _)| UserEdit {
        name: name.into(),
        tenant: Some(tenant),
        ..UserEdit::default()
    };
    let change = prop_oneof![
        5 => (select(&NAMES[..]), prop::bool::weighted(0.1), quota)
            .prop_map(|(name, is_disabled, quota)| put_tenant(name, is_disabled, &[quota])),
        2 => (id(), any::<bool>()).prop_map(|(id, deletes)| RegistryChange::RemoveTenant { id, deletes }),
        1 => (select(&USERS[1..]), prop::option::of(id())).prop_map(user).prop_map(|edit| RegistryChange::EditUsers(vec![edit])),
    ];
    prop_oneof![
        12 => step(),
        1 => (any::<u64>(), change).prop_map(|(request, change)| Step::Registry { request, change: Change(change) }),
    ]
}
