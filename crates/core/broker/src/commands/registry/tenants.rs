//! Adds and changes tenants.
//!
//! A tenant's name is the prefix of its topics and client ids. That prefix must be unused when the tenant is added, or the tenant would get
//! data that others have stored.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::num::NonZeroU32;
use core::ops::Bound::{Included, Unbounded};

use crate::broker::Broker;
use crate::stores::registry::RegistryHead;
use crate::stores::registry::answer::{NameUse, RejectReason, Unchanged};
use crate::stores::registry::rows::RegistryRow;
use crate::stores::registry::tenants::MAX_TENANTS;
use crate::stores::registry::user_edit::Expects;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;
use crate::values::tenant::namespace::Namespace;
use crate::values::tenant::{Quota, Tenant, TenantId, TenantState};
use crate::values::timestamp::Timestamp;

/// A change to one tenant. Fields that are `None`, and quotas that are not listed, keep their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct TenantEdit {
    /// The tenant's name.
    pub name: Box<str>,
    /// Whether the tenant must already exist, must be new, or may be either.
    pub expects: Expects,
    /// Whether the tenant's clients are rejected.
    pub is_disabled: Option<bool>,
    /// The quotas to set. `None` removes a quota. Lowering a quota does not itself delete anything.
    pub quotas: Vec<(Quota, Option<u64>)>,
    /// The operator's free-text note about the tenant.
    pub note: Option<Box<str>>,
}

impl TenantEdit {
    /// Returns the edited tenant.
    #[must_use]
    pub fn applied_to(self, mut tenant: Tenant) -> Tenant {
        for (quota, max) in self.quotas {
            tenant.quotas.remove(&quota);
            tenant.quotas.extend(max.map(|max| (quota, max)));
        }
        let state = match self.is_disabled {
            None => tenant.state,
            Some(true) => TenantState::Disabled,
            Some(false) => TenantState::Enabled,
        };
        Tenant { state, note: self.note.unwrap_or(tenant.note), ..tenant }
    }
}

impl Broker {
    /// Checks whether `name` is free for a new tenant, whose topics and client ids get it as their prefix. Returns a session, assigned
    /// client id, subscription or retained message that already uses the prefix. Wills and stored messages have no index by topic, so the
    /// proposer searches those itself.
    #[must_use]
    pub fn name_use(&self, name: &str) -> Option<NameUse> {
        let (prefix, share) = (format!("{name}/"), format!("$share/{name}:"));
        let mut groups =
            self.receivers.groups.filters().range::<[u8], _>((Included(share.as_bytes()), Unbounded));
        let has_group = groups.next().is_some_and(|(filter, _)| filter.as_str().starts_with(&share));
        let has_filter = self.receivers.subscriptions.has_first_level(name.as_bytes());
        let session = self.receivers.sessions.first_with_prefix(&prefix);
        session
            .map(|(client_id, _)| NameUse::Session(client_id.as_str().into()))
            .or_else(|| {
                self.registry.users.owned_id_with_prefix(&prefix).map(|id| NameUse::OwnedClientId(id.into()))
            })
            .or_else(|| {
                has_filter.then_some(prefix).or(has_group.then_some(share)).map(NameUse::Subscription)
            })
            .or_else(|| {
                self.store
                    .retained
                    .first_of_tenant(name)
                    .map(|topic| NameUse::Retained(topic.as_str().into()))
            })
    }

    /// Applies all edits or none. Returns the number of tenants that were added.
    pub(crate) fn edit_tenants(
        &mut self,
        edits: Vec<TenantEdit>,
        asked_at: Timestamp,
        effects: &mut Effects,
    ) -> Result<u32, Unchanged> {
        let mut added = 0;
        for (index, edit) in (0..).zip(&edits) {
            added += u32::from(self.registry.tenants.named(&edit.name).is_none());
            if let Some(why) = self.obstacle_to(edit, added) {
                return Err(Unchanged { why, edit: index });
            }
        }
        let new = edits.iter().filter(|edit| self.registry.tenants.named(&edit.name).is_none());
        self.fence_old_messages_from_new_tenants(&Vec::from_iter(new.map(|edit| edit.name.clone())), effects);
        for edit in edits {
            let before = self.registry.tenants.named(&edit.name).map(|tenant| Tenant::clone(tenant));
            let before = before.unwrap_or_else(|| self.new_tenant(&edit.name, asked_at));
            self.put_tenant(edit.applied_to(before));
        }
        Ok(added)
    }

    /// Why an edit cannot be applied, if it cannot. `added` is the number of new tenants in the command, up to and including this edit.
    fn obstacle_to(&self, edit: &TenantEdit, added: u32) -> Option<RejectReason> {
        let is_full = self.registry.head.tenants_added.checked_add(added).is_none()
            || usize::try_from(added).is_ok_and(|added| self.registry.tenants.len() + added > MAX_TENANTS);
        Some(match (self.registry.tenants.named(&edit.name), edit.expects) {
            (Some(tenant), _) if tenant.state == TenantState::Removing => RejectReason::NoTenant,
            (Some(_), Expects::Absent) => RejectReason::Exists,
            (Some(_), _) => return None,
            (None, Expects::Present) => RejectReason::Missing,
            _ if self.cluster.replays(OldRule::BeforeTenants) || !Namespace(&edit.name).is_valid() => {
                RejectReason::Missing
            }
            _ if self.cluster.proposal_cursors.short_of_disk() => RejectReason::ShortOfDisk,
            _ if is_full => RejectReason::Full,
            _ => self.name_use(&edit.name).map(|_| RejectReason::InUse)?,
        })
    }

    fn new_tenant(&mut self, name: &str, added: Timestamp) -> Tenant {
        let id = NonZeroU32::MIN.saturating_add(self.registry.head.tenants_added);
        self.registry.set_head(RegistryHead { tenants_added: id.get(), ..self.registry.head });
        self.change_guarded_tenants(|list| list.add_tenant(name));
        Tenant {
            id: TenantId(id),
            name: name.into(),
            state: TenantState::Enabled,
            quotas: BTreeMap::new(),
            note: "".into(),
            added,
        }
    }

    /// Stores a tenant. Unless the tenant is enabled, background work closes its connections.
    pub(crate) fn put_tenant(&mut self, tenant: Tenant) {
        let counts = self.receivers.sessions.indexes().tenants().counts(tenant.id);
        if tenant.state != TenantState::Enabled && counts.connections > 0 {
            self.begin_sweep();
        }
        self.copy_quotas_to_stores(&tenant);
        self.registry.put(RegistryRow::Tenant(Arc::new(tenant)));
    }

    /// Copies a tenant's quotas to the message stores, which have no access to the registry.
    pub(crate) fn copy_quotas_to_stores(&mut self, tenant: &Tenant) {
        self.store.tenant_quotas.insert(tenant.id, tenant.quota(Quota::StoredBytes));
        self.store.retained.limit_tenant(tenant);
    }
}
