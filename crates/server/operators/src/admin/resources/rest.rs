//! Applies what a file's switch has not carried: users, removed tenants, and changes that did not fit into it.

use std::collections::BTreeMap;

use quartet_admin::plan::reason_to_need_force;
use quartet_admin::resources::{
    Applied, ApplyResources, Attempt, Difference, Kind, Resource, Run, SwitchResources,
};
use quartet_admin::tenants::RemoveTenant;
use quartet_admin::{Perform, carry_out};
use quartet_broker::AnnotationKey;
use serde_json::Value;
use tonic::{Code, Status};

use super::compare::{self, Compared};
use super::{SpelledKind, handler_for, users};
use crate::admin::service::{Service, refused};

/// How often a switch is tried while other changes overtake it.
const ATTEMPTS: usize = 5;

impl Perform<ApplyResources> for Service {
    async fn perform(&self, mut request: ApplyResources) -> Result<Applied, Status> {
        self.check_ready_and_commit_noop(&request.owner).await?;
        let kind = request.kind;
        let switched =
            Vec::from_iter(request.resources.extract_if(.., |resource| kind.is_switched(resource)));
        let mut warnings = Vec::new();
        if !switched.is_empty() {
            let owner = request.owner.clone();
            warnings = self.switch_alone(ApplyResources { resources: switched, owner, ..request }).await?;
        }
        if !request.resources.is_empty() {
            warnings.extend(self.write(request).await?);
        }
        Ok(Applied { warnings })
    }
}

impl Service {
    /// Compares the resources with the cluster, and fails if their changes need force that the request lacks.
    async fn compare_and_check(&self, request: ApplyResources) -> Result<Compared, Status> {
        let ApplyResources { kind, force, .. } = request;
        let compared = self.changes_of(request).await?;
        if !force {
            let losses = self.losses_of(compare::results(kind, &compared.differences)).await?;
            if let Some(why) = reason_to_need_force(&losses) {
                return Err(refused(format!("{}: {why}. That needs --force", kind.section())));
            }
        }
        Ok(compared)
    }

    async fn switch_alone(&self, request: ApplyResources) -> Result<Vec<String>, Status> {
        self.compare_and_check(request.clone()).await?;
        let ApplyResources { kind, resources, owner, force, adopts } = request;
        let resources = resources.into_iter().map(|resource| (kind, resource)).collect();
        let switch = SwitchResources { run: Run { owner, number: 0 }, resources, staged: 0, force, adopts };
        for _ in 0..ATTEMPTS {
            if let Attempt::Made(applied) = self.perform(switch.clone()).await? {
                return Ok(applied.warnings);
            }
        }
        Err(refused(format!("{}: another operator changes the same things; try again", kind.section())))
    }

    /// Writes users, or removes tenants, and records their owners.
    async fn write(&self, request: ApplyResources) -> Result<Vec<String>, Status> {
        let ApplyResources { kind, force, .. } = request;
        let owner = request.owner.clone();
        let rules = handler_for(kind);
        let Compared { mut differences, notes_before, notes_after } = self.compare_and_check(request).await?;
        self.annotate_each(notes_before).await?;
        let mut shared = BTreeMap::<_, Vec<_>>::new();
        for (resource, Difference { before, owners, .. }) in &differences {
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
        differences.retain(|(_, difference)| difference.before != difference.after);

        let mut created = Vec::new();
        let mut removed = Vec::new();
        for (Resource { name, .. }, Difference { before, after, .. }) in &differences {
            if before.is_null() {
                created.push(name.as_str());
            } else if after.is_null() {
                removed.push(name.as_str());
            }
        }
        // Record the owner before creating anything, so that an interruption leaves no resource that `--prune` cannot find.
        self.annotate(owner_keys(&*rules, &created), Some(&owner)).await?;
        let made = match kind {
            Kind::User => users::write(self, &differences, force).await,
            _ => self.remove_tenants(&removed, force).await,
        };
        let ownerless = match &made {
            Ok(_) => removed,
            Err(unknown) if unknown.code() == Code::Unavailable => Vec::new(),
            Err(_) => {
                created
                    .retain(|name| self.replica().read(|broker| rules.current_value(broker, name)).is_null());
                created
            }
        };
        self.annotate(owner_keys(&*rules, &ownerless), None).await?;
        let warnings = made?;
        self.annotate_each(notes_after).await?;
        Ok(warnings)
    }

    async fn remove_tenants(&self, names: &[&str], force: bool) -> Result<Vec<String>, Status> {
        for name in names {
            carry_out(self, RemoveTenant { name: (*name).to_owned(), force }).await?;
        }
        Ok(Vec::new())
    }
}

/// The keys of users and tenants depend only on their names.
fn owner_keys(rules: &dyn SpelledKind, names: &[&str]) -> Vec<AnnotationKey> {
    names.iter().filter_map(|name| rules.owner_annotation_key(name, &Value::Null)).collect()
}
