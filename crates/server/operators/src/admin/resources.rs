//! The resources that operators change: the ACL, settings, tenants, streams, work queues, links, limits and users. Each kind has a module
//! with one typed description, its *spec*, and one function that lists the changes between two specs.
//!
//! ```text
//!   a section of a file ─► resolve ─┐                                 ┌─► the plan: losses and warnings
//!                                   ├─► spec ─► changes ─► ChangeSet ─┼─► the audit trail
//!   a command edits the present one ┘    │                            └─► the log
//!                                        └─► spell ─► an export, and the lines of a plan
//! ```

mod acl;
mod applied_file;
pub(super) mod change_set;
pub(super) mod collectors;
mod compare;
pub(super) mod declared_secrets;
pub(super) mod limits;
pub(super) mod links;
mod owners;
mod rest;
mod settings;
mod stage;
mod switch;
pub(super) mod tenants;
pub(super) mod users;

use std::collections::BTreeMap;

use quartet_admin::Perform;
use quartet_admin::resources::{Kind, ListResources, Resource, Resources};
use quartet_broker::{AnnotationKey, Broker, CollectorKind, Page, RegistryChange, Settings};
use quartet_replica::Replica;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tonic::Status;

use super::registry::Annotations;
use super::service::Service;
use crate::handle::Handle;
use change_set::{Change, ChangeSet};

/// How the resources of one kind are described and changed. A spec of `None` means that the resource does not exist.
pub(super) trait ResourceKind: Catalogue {
    type Spec;

    fn find(&self, broker: &Broker, name: &str) -> Option<Self::Spec>;

    /// The spec as an export has it.
    fn spell(&self, spec: &Self::Spec) -> Value;

    /// Reads what `spell` has written.
    fn read(&self, replica: &Replica, name: &str, value: &Value) -> Result<Self::Spec, Status>;

    /// Checks a section of a file, and returns the spec that it asks for. Its value is null if the file removes the resource.
    fn resolve(
        &self,
        outlook: &mut Outlook,
        section: &Resource,
        before: Option<&Self::Spec>,
    ) -> Result<Resolved<Self::Spec>, Status>;

    /// The changes that lead from one spec to another, when they are made after those in `earlier`.
    fn changes(
        &self,
        earlier: &ChangeSet,
        name: &str,
        before: Option<&Self::Spec>,
        after: Option<&Self::Spec>,
    ) -> Result<Vec<Change>, Status>;

    fn spell_or_null(&self, spec: Option<&Self::Spec>) -> Value {
        spec.map_or(Value::Null, |spec| self.spell(spec))
    }
}

/// What a section of a file asks for.
pub(super) struct Resolved<S> {
    after: Option<S>,
    /// Why that needs force, even if it costs no message.
    risk: Option<String>,
}

impl<S> Resolved<S> {
    fn harmless(after: Option<S>) -> Self {
        Self { after, risk: None }
    }
}

/// What `quartet apply` asks of a kind besides its specs: names, owners and room.
pub(super) trait Catalogue: Send + Sync {
    /// Returns a page of the names of existing resources, starting after `from`.
    fn list_names(&self, broker: &Broker, from: &str) -> Page<String>;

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
}

/// Any kind, with its specs spelled as JSON, in which they travel between the command and the nodes.
trait SpelledKind: Catalogue {
    fn current_value(&self, broker: &Broker, name: &str) -> Value;

    /// The value before, the value that the section asks for, and why that needs force.
    fn compare(
        &self,
        outlook: &mut Outlook,
        section: &Resource,
    ) -> Result<(Value, Value, Option<String>), Status>;

    /// Adds the changes that give the resource a value that `compare` has returned.
    fn add_changes(&self, set: &mut ChangeSet, name: &str, after: &Value) -> Result<(), Status>;
}

impl<K: ResourceKind> SpelledKind for K {
    fn current_value(&self, broker: &Broker, name: &str) -> Value {
        self.spell_or_null(self.find(broker, name).as_ref())
    }

    fn compare(
        &self,
        outlook: &mut Outlook,
        section: &Resource,
    ) -> Result<(Value, Value, Option<String>), Status> {
        let before = outlook.replica().read(|broker| self.find(broker, &section.name));
        let Resolved { after, risk } = self.resolve(outlook, section, before.as_ref())?;
        Ok((self.spell_or_null(before.as_ref()), self.spell_or_null(after.as_ref()), risk))
    }

    fn add_changes(&self, set: &mut ChangeSet, name: &str, after: &Value) -> Result<(), Status> {
        let before = set.replica.read(|broker| self.find(broker, name));
        let after = if after.is_null() { None } else { Some(self.read(&set.replica, name, after)?) };
        set.add_difference(self, name, before.as_ref(), after.as_ref())
    }
}

/// The cluster's expected state when a resource is applied, including the file's earlier changes.
pub(super) struct Outlook {
    node: Handle,
    /// The owner of the file.
    owner: String,
    settings: Settings,
    /// See `CompareResources::pruned`.
    pruned: BTreeMap<String, u64>,
    warnings: Vec<String>,
    /// What to note once the compared resources are applied.
    notes: Annotations,
}

impl Outlook {
    fn replica(&self) -> &Replica {
        &self.node.replica
    }
}

fn handler_for(kind: Kind) -> Box<dyn SpelledKind> {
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

impl Service {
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
