//! Joins the changes of a file, to plan them together and to commit them in one log entry.

use quartet_admin::plan::{PlannedLoss, Planner};
use quartet_admin::resources::{
    Applied, ApplyResources, Attempt, Difference, Kind, PlanResources, Resource, ResourcesPlan,
    SwitchResources,
};
use quartet_admin::work_queues::GetWorkQueue;
use quartet_admin::{Effect, Perform};
use quartet_broker::{
    ChangeLink, Expects, Intent, LinkChange, MAX_EDITS, RegistryChange, RejectReason, Switch, Unchanged,
};
use tonic::{Code, Status};

use super::change_set::ChangeSet;
use super::compare::Compared;
use super::{handler_for, stage};
use crate::admin::registry::Reach;
use crate::admin::scan::in_turn;
use crate::admin::service::{Service, refused};
use crate::admin::{settings, tenants};

impl ChangeSet {
    /// Adds the changes of compared resources, with the notes of their owners.
    fn add_compared(&mut self, kind: Kind, compared: Compared) -> Result<(), Status> {
        let rules = handler_for(kind);
        self.annotations.extend(compared.notes_before);
        for (Resource { name, .. }, Difference { before, after, owners, .. }) in &compared.differences {
            let [old_key, new_key] = [before, after]
                .map(|value| if value.is_null() { None } else { rules.owner_annotation_key(name, value) });
            if old_key != new_key {
                self.annotations.extend(old_key.map(|key| (key, None)));
                self.annotations.extend(new_key.map(|key| (key, Some(self.owner.as_str().into()))));
            } else if let (Some(key), Some(owners)) = (old_key, owners) {
                self.annotations.push((key, Some(owners.join(" ").into())));
            }
            if before != after {
                rules.add_changes(self, name, after)?;
            }
        }
        self.annotations.extend(compared.notes_after);
        Ok(())
    }

    fn into_switch(self, service: &Service) -> Result<Switch, Status> {
        let Self { read_at, settings_before, intent, annotations, audited, replica: _, owner: _ } = self;
        if !intent.users.is_empty() || !intent.removed_tenants.is_empty() || intent.tenants.len() > MAX_EDITS
        {
            return Err(Status::invalid_argument(format!(
                "a switch changes no user, removes no tenant, and changes {MAX_EDITS} tenants at most"
            )));
        }
        let mut links = Vec::new();
        for (name, change) in intent.links {
            links.push(ChangeLink { name: name.as_str().try_into().map_err(refused)?, read_at, change });
        }
        Ok(Switch {
            read_at,
            acl: intent.acl.map(|list| list.text().into()),
            settings: intent.settings.map(|after| [settings_before, after]),
            tenants: intent.tenants,
            links,
            queue_rules: intent.queue_rules,
            annotations,
            actions: audited
                .iter()
                .filter_map(|(action, subject)| Some(*service.deed(action, subject)?))
                .collect(),
            ..Switch::default()
        })
    }
}

impl Perform<PlanResources> for Service {
    async fn perform(
        &self,
        PlanResources { changes, first_user, next_user, renames }: PlanResources,
    ) -> Result<ResourcesPlan, Status> {
        self.check_serving_or_unavailable()?;
        let mut set = self.replica().read(|broker| ChangeSet::new(self.replica(), broker));
        let join = move || {
            for (kind, Resource { name, value }) in changes {
                handler_for(kind)
                    .add_changes(&mut set, &name, &value)
                    .map_err(|why| refused(format!("{} {name:?}: {}", kind.section(), why.message())))?;
            }
            for (old, new) in renames {
                set.intent.links.push((old, LinkChange::Rename(new.as_str().try_into().map_err(refused)?)));
            }
            Ok::<_, Status>(Intent { first_user, next_user, ..set.intent })
        };
        let intent = in_turn(join).await??;
        Ok(ResourcesPlan {
            warnings: self.find_warnings(&intent).await?,
            losses: self.count_losses(intent, Effect::CostlyStep).await?,
            can_switch: true,
        })
    }
}

impl Perform<SwitchResources> for Service {
    async fn perform(
        &self,
        SwitchResources { run, resources, staged, force, adopts }: SwitchResources,
    ) -> Result<Attempt, Status> {
        self.check_ready_and_commit_noop(&run.owner).await?;
        let mut set = self.replica().read(|broker| ChangeSet::new(self.replica(), broker));
        set.owner.clone_from(&run.owner);
        let batches = Vec::from_iter(
            resources.chunk_by(|one, other| one.0 == other.0).flat_map(|same| same.chunks(MAX_EDITS)),
        );
        for batch in batches {
            let kind = batch[0].0;
            let resources = batch.iter().map(|(_, resource)| resource.clone()).collect();
            let owner = run.owner.clone();
            let compared = self.changes_of(ApplyResources { kind, resources, owner, force, adopts }).await?;
            set = in_turn(move || set.add_compared(kind, compared).map(|()| set)).await??;
        }
        if force {
            let of_links = Intent { links: set.intent.links.clone(), ..Intent::default() };
            self.log_losses(&self.count_losses(of_links, Effect::CostlyStep).await?);
        }
        let stage = (staged > 0).then(|| (stage::name_of(&run), staged));
        let switch = Switch { deletes: force, stage, ..set.into_switch(self)? };
        let mut added = Vec::new();
        for edit in switch.tenants.iter().filter(|edit| edit.expects == Expects::Absent) {
            added.push(edit.name.clone());
        }
        match self.switch(switch).await {
            Err(status) if status.code() == Code::Aborted => return Ok(Attempt::Overtaken),
            other => other?,
        }
        let mut warnings =
            if added.is_empty() { Vec::new() } else { tenants::new_names::warnings(self.replica(), &added) };
        for (kind, Resource { name, .. }) in resources {
            if kind == Kind::Queue
                && let Ok(queue) = self.perform(GetWorkQueue { name: name.clone() }).await
            {
                warnings.extend(queue.warnings.iter().map(|warning| format!("the queue {name}: {warning}")));
            }
        }
        Ok(Attempt::Made(Applied { warnings }))
    }
}

impl Service {
    pub(super) async fn losses_of(&self, changes: Vec<(Kind, Resource)>) -> Result<Vec<PlannedLoss>, Status> {
        Ok(self.perform(PlanResources { changes, ..PlanResources::default() }).await?.losses)
    }

    /// Fails with `ABORTED` if the switch was overtaken.
    async fn switch(&self, switch: Switch) -> Result<(), Status> {
        let reach = if switch.tenants.iter().any(|edit| edit.is_disabled == Some(true)) {
            Reach::Withdraws
        } else {
            Reach::Grants
        };
        let explain = |Unchanged { why, .. }| match why {
            RejectReason::Full => {
                refused("the cluster has no room for so many tenants, limits or owners; see docs/limits.md")
            }
            RejectReason::ShortOfDisk => {
                refused("a node is short of disk, so no tenant is added; see quartet status")
            }
            RejectReason::NoTenant => {
                refused("a tenant of the file is being removed; wait until it has left quartet tenant list")
            }
            _ => Status::aborted("overtaken"),
        };
        let [before, after] = switch.settings.clone().unwrap_or_default();
        let changes = switch.actions.len();
        let commit = async {
            self.commit_everywhere(None, RegistryChange::Switch(switch.into()), reach, explain)
                .await
                .map(drop)
        };
        settings::change(self.replica(), &before, &after, commit).await?;
        tracing::info!(changes, "an operator has applied a file; quartet audit lists its changes");
        Ok(())
    }
}
