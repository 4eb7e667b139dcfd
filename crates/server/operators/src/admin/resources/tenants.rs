//! Tenants as resources. A disabled tenant stays disabled unless a file says otherwise.

use std::collections::BTreeMap;

use quartet_admin::resources::Resource;
use quartet_admin::tenants::TenantFields;
use quartet_broker::{
    AnnotationKey, AnnotationKind, Broker, Expects, MAX_TENANTS, Page, Quota, Settings, Tenant, TenantEdit,
    TenantState,
};
use quartet_replica::Replica;
use serde_json::{Value, json};
use tonic::Status;

use super::change_set::{Change, ChangeSet};
use super::{
    Catalogue, Outlook, Resolved, ResourceKind, deserialize_fields, to_json_int_bool_or_string,
    without_empty_fields,
};
use crate::admin::tenants;

/// The number of tenants per page. They fit in one response even with notes of maximum length.
const PAGE: usize = 2000;

pub(in crate::admin) struct Tenants;

#[derive(Default)]
pub(in crate::admin) struct TenantSpec {
    quotas: BTreeMap<Quota, u64>,
    note: Box<str>,
    is_disabled: bool,
}

impl TenantSpec {
    pub(in crate::admin) fn of(tenant: &Tenant) -> Self {
        Self {
            quotas: tenant.quotas.clone(),
            note: tenant.note.clone(),
            is_disabled: tenant.state == TenantState::Disabled,
        }
    }
}

impl Catalogue for Tenants {
    fn list_names(&self, broker: &Broker, from: &str) -> Page<String> {
        let items = Vec::from_iter(
            broker.registry().tenants().after(from).take(PAGE).map(|tenant| tenant.name.to_string()),
        );
        Page { next: items.get(PAGE - 1).cloned(), items }
    }

    fn check_batch(&self, replica: &Replica, resources: &[Resource], _: &str) -> BTreeMap<String, String> {
        let names =
            resources.iter().filter(|tenant| !tenant.value.is_null()).map(|tenant| tenant.name.clone());
        tenants::new_names::obstacles(replica, names.collect())
    }

    fn owner_annotation_key(&self, name: &str, _: &Value) -> Option<AnnotationKey> {
        Some(AnnotationKind::MadeTenant.of(name))
    }

    fn remaining_capacity(&self, broker: &Broker, _: &Settings) -> usize {
        MAX_TENANTS.saturating_sub(broker.registry().tenants().len())
    }
}

impl ResourceKind for Tenants {
    type Spec = TenantSpec;

    fn find(&self, broker: &Broker, name: &str) -> Option<TenantSpec> {
        let tenant = broker.registry().tenants().named(name)?;
        if tenant.state == TenantState::Removing { None } else { Some(TenantSpec::of(tenant)) }
    }

    fn spell(&self, TenantSpec { quotas, note, is_disabled }: &TenantSpec) -> Value {
        let mut all = json!({ "note": note, "disabled": is_disabled });
        for (quota, most) in quotas {
            all[quota.name()] = to_json_int_bool_or_string(&tenants::fields::spelled(*quota, *most));
        }
        without_empty_fields(all)
    }

    fn read(&self, _: &Replica, name: &str, value: &Value) -> Result<TenantSpec, Status> {
        let given: TenantFields = deserialize_fields(value)?;
        if !given.name.is_empty() {
            return Err(Status::invalid_argument("name: the section names the tenant; remove this line"));
        }
        let edit = tenants::fields::edit(&TenantFields { name: name.to_owned(), ..given })?;
        Ok(TenantSpec {
            quotas: edit.quotas.into_iter().filter_map(|(quota, most)| Some((quota, most?))).collect(),
            note: edit.note.unwrap_or_default(),
            is_disabled: edit.is_disabled.unwrap_or(false),
        })
    }

    fn resolve(
        &self,
        outlook: &mut Outlook,
        Resource { name, value }: &Resource,
        before: Option<&TenantSpec>,
    ) -> Result<Resolved<TenantSpec>, Status> {
        if value.is_null() {
            let pruned = outlook.pruned.get(name).copied().unwrap_or(0);
            let contents = outlook.replica().read(|broker| match broker.registry().tenants().named(name) {
                Some(tenant) => tenants::contents(broker, tenant, pruned),
                None => Vec::new(),
            });
            let risk = (!contents.is_empty()).then(|| format!("it deletes {}", contents.join(", ")));
            return Ok(Resolved { after: None, risk });
        }
        let mut wanted = self.read(outlook.replica(), name, value)?;
        if value["disabled"].is_null() {
            wanted.is_disabled = before.is_some_and(|before| before.is_disabled);
        }
        Ok(Resolved::harmless(Some(wanted)))
    }

    fn changes(
        &self,
        earlier: &ChangeSet,
        name: &str,
        before: Option<&TenantSpec>,
        after: Option<&TenantSpec>,
    ) -> Result<Vec<Change>, Status> {
        let Some(new) = after else {
            let id = earlier.replica.read(|broker| Some(broker.registry().tenants().named(name)?.id));
            return Ok(Vec::from_iter(id.map(Change::RemoveTenant)));
        };
        let none = TenantSpec::default();
        let old = before.unwrap_or(&none);
        let mut quotas = Vec::new();
        for quota in Quota::ALL {
            let most = new.quotas.get(&quota);
            if most != old.quotas.get(&quota) {
                quotas.push((quota, most.copied()));
            }
        }
        Ok(vec![Change::Tenant(TenantEdit {
            name: name.into(),
            expects: if before.is_some() { Expects::Present } else { Expects::Absent },
            is_disabled: (new.is_disabled != old.is_disabled).then_some(new.is_disabled),
            quotas,
            note: (new.note != old.note).then(|| new.note.clone()),
        })])
    }
}
