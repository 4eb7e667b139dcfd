//! Tenants as resources of `quartet apply`. A disabled tenant stays disabled unless the file says otherwise.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use quartet_admin::carry_out;
use quartet_admin::resources::{Difference, Resource};
use quartet_admin::tenants::{RemoveTenant, TenantFields};
use quartet_broker::Expects;
use quartet_broker::{
    AnnotationKey, AnnotationKind, Broker, MAX_TENANTS, Page, Quota, Settings, TenantEdit, TenantState,
};
use quartet_replica::Replica;
use serde_json::{Value, json};
use tonic::Status;

use super::Together;
use super::{Outlook, ResourceKind, deserialize_fields, to_json_int_bool_or_string, without_empty_fields};
use crate::admin::{Service, tenants};

/// The number of tenants per page. They fit in one response even with notes of maximum length.
const PAGE: usize = 2000;

pub(super) struct Tenants;

impl ResourceKind for Tenants {
    fn list_names(&self, broker: &Broker, from: &str) -> Page<String> {
        let items = Vec::from_iter(
            broker.registry().tenants().after(from).take(PAGE).map(|tenant| tenant.name.to_string()),
        );
        Page { next: items.get(PAGE - 1).cloned(), items }
    }

    fn current_value(&self, broker: &Broker, name: &str) -> Value {
        let tenant =
            broker.registry().tenants().named(name).filter(|tenant| tenant.state != TenantState::Removing);
        tenant.map_or(Value::Null, |tenant| value_of(tenant))
    }

    fn value_after_change(
        &self,
        outlook: &mut Outlook,
        resource: &Resource,
        before: &Value,
    ) -> Result<(Value, Option<String>), Status> {
        if resource.value.is_null() {
            let has = |broker: &Broker| {
                Some(tenants::contents(
                    broker,
                    broker.registry().tenants().named(&resource.name)?,
                    outlook.pruned.get(&resource.name).copied().unwrap_or(0),
                ))
            };
            let loss = outlook.replica.read(has).filter(|all| !all.is_empty());
            return Ok((Value::Null, loss.map(|all| format!("it deletes {}", all.join(", ")))));
        }
        let edit = complete(resource, before)?;
        let quotas = edit.quotas.iter().filter_map(|(quota, most)| Some((*quota, (*most)?))).collect();
        let is_disabled = edit.is_disabled.unwrap_or(before["disabled"] == true);
        let after = spelled(quotas, edit.note.as_deref().unwrap_or_default(), is_disabled);
        Ok((after, None))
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

    fn add_to_switch(
        &self,
        together: &mut Together,
        name: &str,
        before: &Value,
        after: &Value,
    ) -> Result<(), Status> {
        if after.is_null() {
            together
                .intent
                .removed_tenants
                .extend(together.replica.read(|broker| Some(broker.registry().tenants().named(name)?.id)));
            return Ok(());
        }
        let (action, expects) = if before.is_null() {
            ("tenant add", Expects::Absent)
        } else {
            ("tenant change", Expects::Present)
        };
        let is_disabled = (before["disabled"] != after["disabled"]).then(|| after["disabled"] == true);
        let edit = TenantEdit {
            expects,
            is_disabled,
            ..complete(&Resource { name: name.to_owned(), value: after.clone() }, before)?
        };
        together.audit_once(action, ", ", tenants::fields::in_words(&edit));
        together.intent.tenants.push(edit);
        Ok(())
    }

    fn apply_changes<'a>(
        &'a self,
        service: &'a Service,
        changes: &'a [(Resource, Difference)],
        force: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>> {
        Box::pin(async move {
            let mut edits = BTreeMap::<_, Vec<_>>::new();
            for (tenant, Difference { before, after, .. }) in changes {
                let action = if before.is_null() { "tenant add" } else { "tenant change" };
                match after.is_null() {
                    true => {
                        drop(carry_out(service, RemoveTenant { name: tenant.name.clone(), force }).await?)
                    }
                    false => edits.entry(action).or_default().push(complete(tenant, before)?),
                }
            }
            let mut warnings = Vec::new();
            for (action, edits) in edits {
                warnings.extend(service.edit_tenants(action, edits).await?);
            }
            Ok(warnings)
        })
    }
}

/// Validates a tenant's section of the file and converts it to an edit. Quotas that the section omits are removed.
fn complete(Resource { name, value }: &Resource, before: &Value) -> Result<TenantEdit, Status> {
    let mut given: TenantFields = deserialize_fields(value)?;
    if !std::mem::replace(&mut given.name, name.clone()).is_empty() {
        return Err(Status::invalid_argument("name: the section names the tenant; remove this line"));
    }
    given.note.get_or_insert_default();
    let mut edit = tenants::fields::edit(&given)?;
    let lifted = Quota::ALL
        .into_iter()
        .filter(|quota| value[quota.name()].is_null() && !before[quota.name()].is_null());
    edit.quotas.extend(lifted.map(|quota| (quota, None)));
    Ok(edit)
}

pub(in crate::admin) fn value_of(tenant: &quartet_broker::Tenant) -> Value {
    spelled(tenant.quotas.clone(), &tenant.note, tenant.state == TenantState::Disabled)
}

fn spelled(quotas: BTreeMap<Quota, u64>, note: &str, is_disabled: bool) -> Value {
    let mut all = json!({ "note": note, "disabled": is_disabled });
    for (quota, most) in quotas {
        all[quota.name()] = to_json_int_bool_or_string(&tenants::fields::spelled(quota, most));
    }
    without_empty_fields(all)
}
