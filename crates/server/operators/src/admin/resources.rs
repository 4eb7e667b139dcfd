//! Lists, compares and changes the resources (users, links, settings and so on) that `quartet apply` declares in a file. Each kind has a
//! module that implements [`ResourceKind`].
//!
//! ```text
//!   the file's value ─► the handler's own checks ─► spelled as in an export ─► equal to the present one? ─► the switch, or its operation
//! ```

mod acl;
mod applied_file;
pub(super) mod collectors;
mod compare;
pub(super) mod declared_secrets;
pub(super) mod limits;
pub(super) mod links;
mod owners;
mod settings;
mod stage;
mod switch;
pub(super) mod tenants;
pub(super) mod users;

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use quartet_admin::Perform;
use quartet_admin::plan::reason_to_need_force;
use quartet_admin::resources::{
    Applied, ApplyResources, Difference, Kind, ListResources, Resource, Resources,
};
use quartet_broker::{AnnotationKey, Broker, CollectorKind, Page, RegistryChange, Settings};
use quartet_replica::Replica;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tonic::{Code, Status};

use super::registry::Annotations;
use super::service::{Service, refused};
use switch::Together;

/// How `quartet apply` reads, compares and changes one kind of resource. Values are JSON in the form of an export, and null means that the
/// resource does not exist.
trait ResourceKind: Send + Sync {
    /// Returns a page of the names of existing resources, starting after `from`.
    fn list_names(&self, broker: &Broker, from: &str) -> Page<String>;

    fn current_value(&self, broker: &Broker, name: &str) -> Value;

    /// Returns the value that the resource would have after the change, and why that needs force even if it costs no message.
    fn value_after_change(
        &self,
        outlook: &mut Outlook,
        resource: &Resource,
        before: &Value,
    ) -> Result<(Value, Option<String>), Status>;

    /// Runs the checks that are cheaper for all resources of a request together. Returns the error messages by resource name.
    fn check_batch(
        &self,
        _replica: &Replica,
        _resources: &[Resource],
        _owner: &str,
    ) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    /// Finds the resources that only an earlier release could have meant, which are left as they are. Returns a warning for each name.
    fn find_outdated(&self, _replica: &Replica, _resources: &[Resource]) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    /// The key of the registry annotation that stores the resource's owners. `None` if no owners are recorded for it.
    fn owner_annotation_key(&self, name: &str, value: &Value) -> Option<AnnotationKey>;

    /// How many more resources of this kind the cluster accepts.
    fn remaining_capacity(&self, _broker: &Broker, _settings: &Settings) -> usize {
        usize::MAX
    }

    /// Adds a change to those that are planned or made together. `after` is the value that `value_after_change` has returned.
    fn add_to_switch(
        &self,
        together: &mut Together,
        name: &str,
        before: &Value,
        after: &Value,
    ) -> Result<(), Status>;

    /// Applies `changes` to the cluster one by one, and returns warnings for the operator.
    fn apply_changes<'a>(
        &'a self,
        service: &'a Service,
        changes: &'a [(Resource, Difference)],
        force: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>>;
}

/// The cluster's expected state when a resource is applied, including the file's earlier changes.
struct Outlook {
    replica: Replica,
    settings: Settings,

    /// See `CompareResources::pruned`.
    pruned: BTreeMap<String, u64>,
    warnings: Vec<String>,
    /// What to note once the compared resources are applied.
    notes: Annotations,
}

fn handler_for(kind: Kind) -> Box<dyn ResourceKind> {
    match kind {
        Kind::Acl => Box::new(acl::Acl),
        Kind::Setting => Box::new(settings::ClusterSettings),
        Kind::Stream => Box::new(CollectorKind::Stream),
        Kind::Queue => Box::new(CollectorKind::Queue),
        Kind::Link => Box::new(links::Links),
        Kind::Limit(holder) => Box::new(holder),
        Kind::Tenant => Box::new(tenants::Tenants),
        Kind::User => Box::new(users::Users),
    }
}

impl Perform<ListResources> for Service {
    async fn perform(&self, ListResources { kind, from }: ListResources) -> Result<Resources, Status> {
        let rules = handler_for(kind);
        let Page { items, next } = self.replica().read(|broker| rules.list_names(broker, &from));
        let mut resources = Vec::new();
        for name in items {
            let value = self.replica().read(|broker| rules.current_value(broker, &name));
            if !value.is_null() {
                let owners = owners::listed(self.replica(), rules.owner_annotation_key(&name, &value));
                resources.push((Resource { name, value }, owners));
            }
        }
        Ok(Resources { resources, next })
    }
}

impl Perform<ApplyResources> for Service {
    async fn perform(&self, request: ApplyResources) -> Result<Applied, Status> {
        let kind = request.kind;
        let owner = request.owner.clone();
        let force = request.force;
        let rules = handler_for(kind);
        self.check_ready_and_commit_noop(&owner).await?;
        let compare::Changes { mut changes, before, after } = self.changes_of(request).await?;
        if !force
            && let Some(why) = reason_to_need_force(
                &self
                    .losses_of(compare::results(kind, changes.iter().map(|(one, change)| (one, change))))
                    .await?,
            )
        {
            return Err(refused(format!("{}: {why}. That needs --force", kind.section())));
        }
        self.annotate_each(before).await?;
        let mut shared = BTreeMap::<_, Vec<_>>::new();
        for (resource, Difference { before, owners, .. }) in &changes {
            if let Some(owners) = owners {
                shared
                    .entry(owners.join(" "))
                    .or_default()
                    .extend(rules.owner_annotation_key(&resource.name, before));
            }
        }
        for (owners, keys) in shared {
            self.annotate(keys, Some(&owners)).await?;
        }
        changes.retain(|(_, change)| change.before != change.after);
        let warnings = self.apply_and_record_owner(&*rules, &changes, &owner, force).await?;
        self.annotate_each(after).await?;
        Ok(Applied { warnings })
    }
}

impl Service {
    /// Applies `changes`, and records `owner` as the owner of newly created resources.
    async fn apply_and_record_owner(
        &self,
        rules: &dyn ResourceKind,
        changes: &[(Resource, Difference)],
        owner: &str,
        force: bool,
    ) -> Result<Vec<String>, Status> {
        let origin = |name: &str, value: &Value| {
            if value.is_null() { None } else { rules.owner_annotation_key(name, value) }
        };
        let origins = Vec::from_iter(
            changes
                .iter()
                .map(|(Resource { name, .. }, change)| {
                    (name, origin(name, &change.before), origin(name, &change.after))
                })
                .filter(|(_, before, after)| before != after),
        );
        // Record the owner before creating anything, so that an interruption leaves no resource that `--prune` cannot find.
        self.annotate(origins.iter().filter_map(|(.., after)| after.clone()).collect(), Some(owner)).await?;
        let made = rules.apply_changes(self, changes, force).await;
        let outdated = origins.into_iter().filter_map(|(name, before, after)| match &made {
            Ok(_) => before,
            Err(unknown) if unknown.code() == Code::Unavailable => None,
            Err(_) => after.filter(|after| {
                origin(name, &self.replica().read(|broker| rules.current_value(broker, name))).as_ref()
                    != Some(after)
            }),
        });
        self.annotate(outdated.collect(), None).await?;
        made
    }

    /// Fails with `UNAVAILABLE` unless this node is serving. That code makes the CLI try another node.
    fn check_serving_or_unavailable(&self) -> Result<(), Status> {
        self.check_serving().map_err(|why| Status::unavailable(why.message()))
    }

    /// Commits an empty change to bring this node up to date: the previous request may have been handled by another node, or by the leader.
    async fn check_ready_and_commit_noop(&self, owner: &str) -> Result<(), Status> {
        self.check_serving_and_owner(owner)?;
        self.commit(None, RegistryChange::Annotate(Vec::new(), None)).await.map(drop)
    }

    fn check_serving_and_owner(&self, owner: &str) -> Result<(), Status> {
        self.check_serving_or_unavailable()?;
        quartet_link::check_name("file's owner", owner)
            .map_err(|why| Status::invalid_argument(why.to_string()))
    }
}

fn deserialize_fields<T: DeserializeOwned>(value: &Value) -> Result<T, Status> {
    T::deserialize(value).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// Removes the fields of a JSON object that are null, false, an empty string or an empty array.
fn without_empty_fields(mut value: Value) -> Value {
    if let Value::Object(fields) = &mut value {
        fields.retain(|_, value| {
            !(value.is_null()
                || *value == false
                || *value == ""
                || value.as_array().is_some_and(Vec::is_empty))
        });
    }
    value
}

/// Converts `text` to a JSON integer or boolean if it is one, so that it needs no quotes in an exported file.
fn to_json_int_bool_or_string(text: &str) -> Value {
    text.parse()
        .ok()
        .filter(|value: &Value| value.is_i64() || value.is_boolean())
        .unwrap_or_else(|| text.into())
}

/// Returns all names as a single page. Used for the kinds of resources of which a cluster has few.
fn one_page(names: impl Iterator<Item = impl Into<String>>) -> Page<String> {
    Page { items: names.map(Into::into).collect(), next: None }
}

fn describe_deletion(messages: u64, what: &str) -> Option<String> {
    if messages == 0 {
        return None;
    }
    Some(format!("it deletes {}", quartet_units::words::count(messages, what)))
}
