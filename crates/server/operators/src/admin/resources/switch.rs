//! Joins the changes of a file, to plan them together and to commit them in one log entry.

use quartet_admin::plan::{PlannedLoss, Planner};
use quartet_admin::resources::{
    Applied, ApplyResources, Attempt, Difference, Kind, PlanResources, Resource, ResourcesPlan,
    SwitchResources,
};
use quartet_admin::work_queues::GetWorkQueue;
use quartet_admin::{Audited, Effect, Perform};
use quartet_broker::{
    ChangeLink, Expects, Intent, LinkChange, LogIndex, MAX_EDITS, RegistryChange, RejectReason, Settings,
    Switch, Unchanged,
};
use quartet_replica::Replica;
use tonic::{Code, Status};

use super::compare::Changes;
use super::{handler_for, stage};
use crate::admin::registry::{Annotations, Reach};
use crate::admin::scan::in_turn;
use crate::admin::service::{Service, refused};
use crate::admin::{settings, tenants};

/// Changes that take effect together.
pub(super) struct Together {
    pub(super) replica: Replica,
    read_at: LogIndex,
    /// The settings before.
    pub(super) settings: Settings,
    pub(super) intent: Intent,
    pub(super) annotations: Annotations,
    /// The audit records that the single commands would get.
    pub(super) audited: Vec<Audited>,
}

impl Together {
    fn new(replica: &Replica) -> Self {
        let (read_at, settings) = replica.read(|broker| (broker.index(), broker.settings().clone()));
        Self {
            replica: replica.clone(),
            read_at,
            settings,
            intent: Intent::default(),
            annotations: Vec::new(),
            audited: Vec::new(),
        }
    }

    /// Adds to the audit record of this action, of which a switch has one.
    pub(super) fn audit_once(&mut self, action: &'static str, separator: &str, subject: String) {
        match self.audited.iter_mut().find(|(other, _)| *other == action) {
            Some((_, all)) => all.extend([separator, &subject]),
            None => self.audited.push((action, subject)),
        }
    }

    fn add(
        &mut self,
        kind: Kind,
        owner: &str,
        Changes { changes, before, after }: Changes,
    ) -> Result<(), Status> {
        let rules = handler_for(kind);
        self.annotations.extend(before);
        for (Resource { name, .. }, Difference { before, after, owners, .. }) in &changes {
            match [before, after]
                .map(|value| rules.owner_annotation_key(name, value).filter(|_| !value.is_null()))
            {
                [old, new] if old != new => {
                    self.annotations.extend(
                        old.map(|key| (key, None))
                            .into_iter()
                            .chain(new.map(|key| (key, Some(owner.into())))),
                    );
                }
                [same, _] => {
                    self.annotations.extend(same.zip(owners.as_ref().map(|all| Some(all.join(" ").into()))))
                }
            }
            if before != after {
                rules.add_to_switch(self, name, before, after)?;
            }
        }
        self.annotations.extend(after);
        Ok(())
    }

    fn into_switch(self, service: &Service) -> Result<Switch, Status> {
        let Self { read_at, settings, intent, annotations, audited, replica: _ } = self;
        if !intent.users.is_empty() || !intent.removed_tenants.is_empty() || intent.tenants.len() > MAX_EDITS
        {
            return Err(Status::invalid_argument(format!(
                "a switch changes no user, removes no tenant, and changes {MAX_EDITS} tenants at most"
            )));
        }
        let links = intent.links.into_iter().map(|(name, change)| {
            Ok(ChangeLink { name: name.as_str().try_into().map_err(refused)?, read_at, change })
        });
        Ok(Switch {
            read_at,
            acl: intent.acl.map(|list| list.text().into()),
            settings: intent.settings.map(|after| [settings, after]),
            tenants: intent.tenants,
            links: links.collect::<Result<_, Status>>()?,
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
        let mut together = Together::new(self.replica());
        let join = move || {
            for (kind, Resource { name, value }) in changes {
                let rules = handler_for(kind);
                let before = together.replica.read(|broker| rules.current_value(broker, &name));
                rules
                    .add_to_switch(&mut together, &name, &before, &value)
                    .map_err(|why| refused(format!("{} {name:?}: {}", kind.section(), why.message())))?;
            }
            for (old, new) in renames {
                together
                    .intent
                    .links
                    .push((old, LinkChange::Rename(new.as_str().try_into().map_err(refused)?)));
            }
            Ok::<_, Status>(Intent { first_user, next_user, ..together.intent })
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
        let mut together = Together::new(self.replica());
        let batches = Vec::from_iter(
            resources.chunk_by(|one, other| one.0 == other.0).flat_map(|same| same.chunks(MAX_EDITS)),
        );
        for batch in batches {
            let (kind, owner, resources) =
                (batch[0].0, run.owner.clone(), batch.iter().map(|(_, one)| one.clone()).collect());
            let changes = self
                .changes_of(ApplyResources { kind, resources, owner: owner.clone(), force, adopts })
                .await?;
            together = in_turn(move || together.add(kind, &owner, changes).map(|()| together)).await??;
        }
        if force {
            self.log_losses(
                &self
                    .count_losses(
                        Intent { links: together.intent.links.clone(), ..Intent::default() },
                        Effect::CostlyStep,
                    )
                    .await?,
            );
        }
        let switch = Switch {
            deletes: force,
            stage: (staged > 0).then(|| (stage::name_of(&run), staged)),
            ..together.into_switch(self)?
        };
        let added = Vec::from_iter(
            switch
                .tenants
                .iter()
                .filter(|edit| edit.expects == Expects::Absent)
                .map(|edit| edit.name.clone()),
        );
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
        let ([before, after], changes) = (switch.settings.clone().unwrap_or_default(), switch.actions.len());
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
