//! Lists, compares and changes the resources (users, links, settings and so on) that `quartet apply` declares in a file. Each kind has a
//! module that implements [`ResourceKind`].
//!
//! ```text
//!   the file's value ─► the handler's own checks ─► spelled as in an export ─► equal to the present one? ─► its operation
//! ```

mod acl;
mod applied_file;
mod collectors;
mod limits;
mod links;
mod settings;
mod stakes;
mod tenants;
mod users;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use quartet_acl::AccessList;
use quartet_admin::Perform;
use quartet_admin::resources::{
    Applied, ApplyResources, CompareResources, Comparisons, Difference, Kind, ListResources, Resource,
    Resources,
};
use quartet_broker::{
    AnnotationKey, Broker, Capability, CollectorKind, MAX_EDITS, Page, RegistryChange, Settings,
};
use quartet_replica::Replica;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tonic::{Code, Status};

use super::scan::in_turn;
use super::service::{Service, check_cluster_version, refused};
use stakes::Stakes;

/// How long `quartet apply` waits for a newly formed cluster to reach the newest cluster version, after it has begun to serve.
const FIRST_UPGRADE: Duration = Duration::from_secs(10);

/// The maximum number of owners (`quartet apply` files) of one resource. Every node keeps their names in memory.
const MOST_OWNERS: usize = 32;

/// How `quartet apply` reads, compares and changes one kind of resource. Values are JSON in the form of an export, and null means that the
/// resource does not exist.
trait ResourceKind: Send + Sync {
    /// Returns a page of the names of existing resources, starting after `from`.
    fn names(&self, broker: &Broker, from: &str) -> Page<String>;

    fn present(&self, broker: &Broker, name: &str) -> Value;

    /// Returns the value that the resource would have after the change, and a description of what the change would destroy, if anything.
    fn wanted(
        &self,
        outlook: &mut Outlook,
        resource: &Resource,
        before: &Value,
    ) -> Result<(Value, Option<String>), Status>;

    /// Runs the checks that are cheaper for all resources of a request together. Returns the error messages by resource name.
    fn obstacles(&self, _replica: &Replica, _resources: &[Resource]) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    /// The key of the registry annotation that stores the resource's owners. `None` if no owners are recorded for it.
    fn origin(&self, name: &str, value: &Value) -> Option<AnnotationKey>;

    /// How many more resources of this kind the cluster accepts.
    fn room(&self, _broker: &Broker, _settings: &Settings) -> usize {
        usize::MAX
    }

    /// Applies `changes` to the cluster, and returns warnings for the operator.
    fn make<'a>(
        &'a self,
        service: &'a Service,
        changes: &'a [(Resource, Difference)],
        force: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>>;
}

/// The cluster's expected state when a resource is applied, including the file's earlier changes to the settings and the ACL.
struct Outlook {
    replica: Replica,
    settings: Settings,
    acl: AccessList,
    stakes: Stakes,
}

fn rules_of(kind: Kind) -> Box<dyn ResourceKind> {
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
        let rules = rules_of(kind);
        let Page { items, next } = self.replica().read(|broker| rules.names(broker, &from));
        let listed = |name: String| {
            let value = Some(self.replica().read(|broker| rules.present(broker, &name)))
                .filter(|value| !value.is_null())?;
            let owners = owners(self.replica(), rules.origin(&name, &value));
            Some((Resource { name, value }, owners))
        };
        Ok(Resources { resources: items.into_iter().filter_map(listed).collect(), next })
    }
}

impl Perform<CompareResources> for Service {
    async fn perform(
        &self,
        CompareResources { kind, resources, earlier, owner }: CompareResources,
    ) -> Result<Comparisons, Status> {
        if resources.len() > MAX_EDITS {
            return Err(Status::out_of_range(format!("one request takes {MAX_EDITS} resources")));
        }
        self.check_current()?;
        let replica = self.replica().clone();
        in_turn(move || {
            let (settings, acl) =
                replica.read(|broker| (broker.settings().clone(), broker.access().list.clone()));
            let (rules, mut outlook) = (
                rules_of(kind),
                Outlook { replica: replica.clone(), settings, acl, stakes: Stakes::default() },
            );
            for (kind, resource) in &earlier {
                match kind {
                    Kind::Acl => outlook.acl = acl::read(&resource.value)?,
                    _ => outlook.settings = settings::changed(&outlook.settings, resource)?,
                }
            }
            let mut obstacles = rules.obstacles(&replica, &resources);
            let compare = |resource: &Resource| {
                obstacles.remove(&resource.name).map_or(Ok(()), Err)?;
                difference(&*rules, &mut outlook, resource, &owner)
                    .map_err(|status| status.message().to_owned())
            };
            let results = resources.iter().map(compare).collect();
            Ok(Comparisons { results, room: replica.read(|broker| rules.room(broker, &outlook.settings)) })
        })
        .await?
    }
}

impl Perform<ApplyResources> for Service {
    async fn perform(
        &self,
        ApplyResources { kind, resources, owner, force }: ApplyResources,
    ) -> Result<Applied, Status> {
        self.check_appliable(&owner).await?;
        // Commit an empty change to bring this node up to date: the previous request may have been handled by another node, or by the
        // leader.
        self.commit(None, RegistryChange::Annotate(Vec::new(), None)).await?;
        let compared = self
            .perform(CompareResources {
                kind,
                resources: resources.clone(),
                earlier: Vec::new(),
                owner: owner.clone(),
            })
            .await?;
        let (rules, mut changes) = (rules_of(kind), Vec::new());
        for (resource, result) in resources.into_iter().zip(compared.results) {
            let fault = |why| refused(format!("{} {:?}: {why}", kind.section(), resource.name));
            match result.map_err(fault)? {
                Some(Difference { loss: Some(loss), .. }) if !force => {
                    return Err(fault(format!("{loss}; that needs --force")));
                }
                Some(difference) => changes.push((resource, difference)),
                None => {}
            }
        }
        let mut shared = BTreeMap::<_, Vec<_>>::new();
        for (resource, Difference { before, owners, .. }) in &changes {
            if let Some(owners) = owners {
                shared.entry(owners.join(" ")).or_default().extend(rules.origin(&resource.name, before));
            }
        }
        for (owners, keys) in shared {
            self.annotate(keys, Some(&owners)).await?;
        }
        changes.retain(|(_, change)| change.before != change.after);
        Ok(Applied { warnings: self.make(&*rules, &changes, &owner, force).await? })
    }
}

impl Service {
    /// Applies `changes`, and records `owner` as the owner of newly created resources.
    async fn make(
        &self,
        rules: &dyn ResourceKind,
        changes: &[(Resource, Difference)],
        owner: &str,
        force: bool,
    ) -> Result<Vec<String>, Status> {
        let origin = |name: &str, value: &Value| rules.origin(name, value).filter(|_| !value.is_null());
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
        let made = rules.make(self, changes, force).await;
        let outdated = origins.into_iter().filter_map(|(name, before, after)| match &made {
            Ok(_) => before,
            Err(unknown) if unknown.code() == Code::Unavailable => None,
            Err(_) => after.filter(|after| {
                origin(name, &self.replica().read(|broker| rules.present(broker, name))).as_ref()
                    != Some(after)
            }),
        });
        self.annotate(outdated.collect(), None).await?;
        made
    }

    /// Fails with `UNAVAILABLE` unless this node is serving. That code makes the CLI try another node.
    fn check_current(&self) -> Result<(), Status> {
        self.check_serving().map_err(|why| Status::unavailable(why.message()))
    }

    async fn check_appliable(&self, owner: &str) -> Result<(), Status> {
        self.check_current()?;
        let deadline = Instant::now() + FIRST_UPGRADE;
        while !Capability::Annotations.is_in(self.replica().cluster_version()) && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        check_cluster_version(self.replica(), Capability::Annotations.since(), "the files of quartet apply")?;
        quartet_link::check_name("file's owner", owner)
            .map_err(|why| Status::invalid_argument(why.to_string()))
    }
}

/// Compares a resource in the file of `owner` with the cluster. Returns `None` if nothing changes. A file that declares a resource created
/// by another file becomes a co-owner, and only the last owner's removal deletes the resource.
fn difference(
    rules: &dyn ResourceKind,
    outlook: &mut Outlook,
    resource: &Resource,
    owner: &str,
) -> Result<Option<Difference>, Status> {
    let before = outlook.replica.read(|broker| rules.present(broker, &resource.name));
    let all = owners(&outlook.replica, rules.origin(&resource.name, &before).filter(|_| !before.is_null()));
    let others = Vec::from_iter(all.iter().filter(|one| *one != owner).cloned());
    let is_owner = others.len() < all.len();
    if resource.value.is_null() && all != [owner] {
        return Ok(is_owner.then(|| Difference {
            after: before.clone(),
            before,
            loss: None,
            owners: Some(others),
        }));
    }
    if others.len() >= MOST_OWNERS {
        return Err(refused(format!(
            "the files of {MOST_OWNERS} other owners name it; keep it in one of them"
        )));
    }
    let owners = (!is_owner && !others.is_empty()).then(|| [others, vec![owner.to_owned()]].concat());
    let (after, loss) = rules.wanted(outlook, resource, &before)?;
    Ok((before != after || owners.is_some()).then_some(Difference { before, after, loss, owners }))
}

fn owners(replica: &Replica, origin: Option<AnnotationKey>) -> Vec<String> {
    replica
        .read(|broker| Some(broker.registry().annotation(&origin?)?.split(' ').map(str::to_owned).collect()))
        .unwrap_or_default()
}

fn fields<T: DeserializeOwned>(value: &Value) -> Result<T, Status> {
    T::deserialize(value).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// Removes the fields of a JSON object that are null, false, an empty string or an empty array.
fn without_empty(mut value: Value) -> Value {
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
fn typed(text: &str) -> Value {
    text.parse()
        .ok()
        .filter(|value: &Value| value.is_i64() || value.is_boolean())
        .unwrap_or_else(|| text.into())
}

/// Returns all names as a single page. Used for the kinds of resources of which a cluster has few.
fn one_page(names: impl Iterator<Item = impl Into<String>>) -> Page<String> {
    Page { items: names.map(Into::into).collect(), next: None }
}

fn deletes(messages: u64, what: &str) -> Option<String> {
    (messages > 0).then(|| format!("it deletes {}", quartet_units::words::count(messages, what)))
}
