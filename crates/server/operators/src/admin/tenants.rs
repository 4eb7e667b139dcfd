//! Adds, changes and removes tenants.

pub(super) mod fields;
pub(crate) mod links;
mod list;
pub(super) mod new_names;

use std::sync::Arc;
use std::time::Duration;

use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::tenants::{
    AddTenant, ChangeTenant, ChangedTenant, DisableTenant, EnableTenant, RemoveTenant, RemovedTenant,
    TenantFields,
};
use quartet_broker::Intent;
use quartet_broker::{
    Broker, Expects, MAX_TENANTS, RegistryChange, RejectReason, Tenant, TenantEdit, Unchanged,
};
use quartet_units::words;
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::plan::{Prepared, differences};
use super::registry::Reach;
use super::resources::ResourceKind;
use super::resources::tenants::{TenantSpec, Tenants};
use super::scan::in_turn;
use super::service::{Service, refused};
use super::streams::reading_link;

/// How long a request waits for a tenant's removal to finish. It is enough for most tenants, and short enough that the request does not
/// time out.
const REMOVAL_WAIT: Duration = Duration::from_secs(2);

const POLL: Duration = Duration::from_millis(10);

impl Prepare<AddTenant> for Service {
    async fn prepare(&self, AddTenant { body }: AddTenant) -> Prepared<'_, ChangedTenant> {
        let edit = TenantEdit { expects: Expects::Absent, ..fields::edit(&body)? };
        let replica = self.replica().clone();
        let name = body.name;
        if let Some((_, why)) =
            in_turn(move || new_names::obstacles(&replica, [name].into())).await?.pop_first()
        {
            return Err(refused(why));
        }
        self.edit_tenant("tenant add", edit)
    }
}

impl Prepare<ChangeTenant> for Service {
    async fn prepare(&self, ChangeTenant { name, body }: ChangeTenant) -> Prepared<'_, ChangedTenant> {
        if !body.name.is_empty() && body.name != name {
            return Err(Status::invalid_argument(
                "a tenant keeps its name, which is a part of all its topics",
            ));
        }
        self.replica().read(|broker| named(broker, &name))?;
        let edit = TenantEdit { expects: Expects::Present, ..fields::edit(&TenantFields { name, ..body })? };

        self.edit_tenant("tenant change", edit)
    }
}

impl Prepare<DisableTenant> for Service {
    async fn prepare(&self, DisableTenant { name }: DisableTenant) -> Prepared<'_, ChangedTenant> {
        self.edit_tenant("tenant disable", set_disabled(name, true))
    }
}

impl Prepare<EnableTenant> for Service {
    async fn prepare(&self, EnableTenant { name }: EnableTenant) -> Prepared<'_, ChangedTenant> {
        self.edit_tenant("tenant enable", set_disabled(name, false))
    }
}

impl Prepare<RemoveTenant> for Service {
    async fn prepare(&self, RemoveTenant { name, force }: RemoveTenant) -> Prepared<'_, RemovedTenant> {
        let replica = self.replica();
        self.check_serving()?;
        let tenant = replica.read(|broker| named(broker, &name))?;
        if let Some(link) = replica
            .read(|broker| reading_link(broker, |stream| tenant.namespace().seen_name(stream).is_some()))
        {
            return Err(refused(format!(
                "the link {} reads a stream of {name}, and would get nothing more; remove it first",
                link.name
            )));
        }
        let deleted = replica.read(|broker| contents(broker, &tenant, 0));
        let change = RegistryChange::RemoveTenant { id: tenant.id, deletes: force };
        let lines = vec![format!("- tenant {name}")];
        let mut has =
            Vec::from_iter((!deleted.is_empty()).then(|| format!("the tenant has {}", deleted.join(", "))));
        let others = replica.read(|broker| broker.collectors_with_copies_of(&name));
        has.extend(super::erasure::warnings_of_copies(&others, &format!("{name}/#")));
        let erases = quartet_broker::Capability::Erasure.is_in(replica.cluster_version());
        if !deleted.is_empty() && !erases {
            has.push(
                "its messages are not erased from the disks; run quartet cluster erase after the upgrade"
                    .to_owned(),
            );
        }
        let id = tenant.id;
        let audited = ("tenant remove", name.clone());
        let explain = move |Unchanged { why, .. }| match why == RejectReason::InUse {
            true => refused(format!(
                "removing {name} deletes {}; add --force for that, or keep them with quartet tenant disable",
                replica.read(|broker| contents(broker, &tenant, 0)).join(", ")
            )),
            false => missing(&name),
        };
        Ok(self.draft_registry(lines, audited, change, Reach::Withdraws, explain).with_warnings(has).then(
            move |_| async move {
                let gone = async {
                    while replica.read(|broker| broker.registry().tenants().get(id).is_some()) {
                        sleep(POLL).await;
                    }
                };
                Ok(RemovedTenant { deleted, erases, finished: timeout(REMOVAL_WAIT, gone).await.is_ok() })
            },
        ))
    }
}

impl Service {
    fn edit_tenant(&self, action: &'static str, edit: TenantEdit) -> Prepared<'_, ChangedTenant> {
        let name = edit.name.clone();
        let (before, after) = match (self.replica().read(|broker| named(broker, &name)), edit.expects) {
            (Err(missing), Expects::Present) => return Err(missing),
            (Err(_), _) => (None, TenantSpec::default()),
            (Ok(tenant), _) => (
                Some(TenantSpec::of(&tenant)),
                TenantSpec::of(&edit.clone().applied_to(Tenant::clone(&tenant))),
            ),
        };
        let lines = differences(
            &format!("tenant {name}"),
            &Tenants.spell_or_null(before.as_ref()),
            &Tenants.spell(&after),
        );
        // The log gets the edit and not the difference, because this node may lag: a tenant must be disabled even if it seems to be.
        let intent = Intent { tenants: vec![edit.clone()], ..Intent::default() };
        Ok(Draft::new(lines, intent, async move {
            let warnings = self.edit_tenants(action, vec![edit]).await?;
            Ok(ChangedTenant { tenant: self.tenant(&name)?, warnings })
        }))
    }

    /// Commits all tenant edits in one log entry, and returns warnings for the operator.
    async fn edit_tenants(&self, action: &str, edits: Vec<TenantEdit>) -> Result<Vec<String>, Status> {
        let subject = Vec::from_iter(edits.iter().map(fields::in_words)).join(", ");
        let names = Vec::from_iter(edits.iter().map(|edit| edit.name.clone()));
        let new = self
            .replica()
            .read(|broker| Vec::from_iter(names.iter().filter(|name| named(broker, name).is_err()).cloned()));
        let reach = if edits.iter().any(|edit| edit.is_disabled == Some(true)) {
            Reach::Withdraws
        } else {
            Reach::Grants
        };
        let explain = |Unchanged { why, edit }| {
            let name = names.get(edit as usize).map_or("", |name| name);
            refused(match why {
                RejectReason::Missing | RejectReason::OutOfScope => return missing(name),
                RejectReason::Exists => {
                    format!("there is a tenant {name}; quartet tenant change sets its quotas")
                }
                RejectReason::NoTenant => {
                    format!("the tenant {name} is being removed; wait until it has left quartet tenant list")
                }
                RejectReason::InUse | RejectReason::ClientIdTaken => {
                    format!("a client has just begun to use {name}/; ask again to learn how")
                }
                RejectReason::Full => format!("a cluster has at most {MAX_TENANTS} tenants; remove some"),
                RejectReason::ShortOfDisk => {
                    "a node is short of disk, so no tenant is added; see quartet status".to_owned()
                }
            })
        };
        let changed = self
            .change_registry(action, &subject, RegistryChange::EditTenants(edits), reach, explain)
            .await?;
        Ok(if changed.added > 0 { new_names::warnings(self.replica(), &new) } else { Vec::new() })
    }
}

/// The tenant with this name.
pub(super) fn named(broker: &Broker, name: &str) -> Result<Arc<Tenant>, Status> {
    broker.registry().tenants().named(name).cloned().ok_or_else(|| missing(name))
}

/// Like [`named`], for a tenant that another resource refers to. A missing tenant gives FAILED_PRECONDITION instead of NOT_FOUND.
pub(super) fn referred_to(broker: &Broker, name: &str) -> Result<Arc<Tenant>, Status> {
    named(broker, name)
        .map_err(|_| refused(format!("there is no tenant {name:?}; add it with quartet tenant add")))
}

/// Lists what removing the tenant would delete, as texts such as "3 users". `pruned` of its users, streams and work queues are
/// removed before.
pub(super) fn contents(broker: &Broker, tenant: &Tenant, pruned: u64) -> Vec<String> {
    let mut used = broker.tenant_use(tenant);
    if pruned == used.users + used.streams + used.queues {
        (used.users, used.streams, used.queues) = (0, 0, 0);
    }
    let tokens = broker.registry().tokens().filter(|token| token.tenant == Some(tenant.id)).count() as u64;
    let all = [
        (used.users, "user"),
        (tokens, "token"),
        (used.sessions, "session"),
        (used.streams, "stream"),
        (used.queues, "work queue"),
        (used.stored_messages - used.delayed_messages, "stored message"),
        (used.delayed_messages, "delayed message"),
        (used.dead_letters, "dead letter"),
        (used.retained_messages, "retained message"),
    ];
    all.into_iter().filter(|(count, _)| *count > 0).map(|(count, what)| words::count(count, what)).collect()
}

fn set_disabled(name: String, is_disabled: bool) -> TenantEdit {
    TenantEdit {
        name: name.into(),
        expects: Expects::Present,
        is_disabled: Some(is_disabled),
        ..TenantEdit::default()
    }
}

fn missing(name: &str) -> Status {
    Status::not_found(format!("there is no tenant {name:?}; see quartet tenant list"))
}
