//! Links (bridges to other systems) as resources. A link that an operator has paused stays paused, unless a file says otherwise.

use quartet_admin::links::{ChangeLink, LinkAction};
use quartet_admin::resources::{Resource, SECRET_FIELDS};
use quartet_broker::{AnnotationKey, AnnotationKind, Broker, LinkChange, MAX_LINKS, Page, Settings};
use quartet_clients::links::sparkplug::Newcomers;
use quartet_link::{LinkDefinition, LinkPlan};
use quartet_replica::Replica;
use serde_json::Value;
use tonic::Status;

use super::change_set::{Change, ChangeSet};
use super::{Catalogue, Outlook, Resolved, ResourceKind, deserialize_fields, one_page};
use crate::admin::links::definition::{checked_plan, define};

const PAUSED: &str = "paused";

pub(in crate::admin) struct Links;

#[derive(Clone)]
pub(in crate::admin) struct LinkSpec {
    /// Without the retired filters, which are the link's own bookkeeping.
    definition: LinkDefinition,
    pub(in crate::admin) is_paused: bool,
    /// The fields that a file names and does not write.
    secret_fields: Option<Vec<String>>,
}

impl LinkSpec {
    /// The link `before`, or a new one, with this definition.
    pub(in crate::admin) fn defined(before: Option<&Self>, definition: LinkDefinition) -> Self {
        Self {
            definition: LinkDefinition { retired_filters: Vec::new(), ..definition },
            is_paused: before.is_some_and(|before| before.is_paused),
            secret_fields: before.and_then(|before| before.secret_fields.clone()),
        }
    }

    /// Checks the definition against the link that the cluster has under this name.
    fn checked_plan(&self, replica: &Replica, name: &str) -> Result<LinkPlan, Status> {
        let view = replica.read(|broker| broker.inspect().link(name));
        let definition = self.definition.to_json();
        let request = ChangeLink { definition, ..ChangeLink::new(name.to_owned(), LinkAction::Replace) };
        checked_plan(replica, &request, view.as_ref())
    }
}

impl Catalogue for Links {
    fn list_names(&self, broker: &Broker, _: &str) -> Page<String> {
        one_page(broker.inspect().links().map(|view| view.name.as_str().to_owned()))
    }

    fn owner_annotation_key(&self, name: &str, _: &Value) -> Option<AnnotationKey> {
        Some(AnnotationKind::MadeLink.of(name))
    }

    fn remaining_capacity(&self, broker: &Broker, _: &Settings) -> usize {
        MAX_LINKS.saturating_sub(broker.receivers().link_count())
    }
}

impl ResourceKind for Links {
    type Spec = LinkSpec;

    fn find(&self, broker: &Broker, name: &str) -> Option<LinkSpec> {
        let link = broker.inspect().link(name)?.link;
        let secret_fields = broker.registry().annotation(&AnnotationKind::SecretFields.of(name));
        Some(LinkSpec {
            is_paused: link.paused,
            secret_fields: secret_fields.and_then(|list| serde_json::from_str(list).ok()),
            ..LinkSpec::defined(None, LinkDefinition::from_json(&link.definition).ok()?)
        })
    }

    fn spell(&self, spec: &LinkSpec) -> Value {
        let mut all = spec.definition.fields();
        if spec.is_paused {
            all.insert(PAUSED.to_owned(), true.into());
        }
        if let Some(fields) = &spec.secret_fields {
            all.insert(SECRET_FIELDS.to_owned(), fields.clone().into());
        }
        all.into()
    }

    fn read(&self, _: &Replica, _: &str, value: &Value) -> Result<LinkSpec, Status> {
        let mut fields = value.as_object().cloned().unwrap_or_default();
        let is_paused = deserialize_fields::<Option<bool>>(&fields.remove(PAUSED).into())?.unwrap_or(false);
        let secret_fields = deserialize_fields(&fields.remove(SECRET_FIELDS).into())?;
        Ok(LinkSpec {
            is_paused,
            secret_fields,
            ..LinkSpec::defined(None, deserialize_fields(&fields.into())?)
        })
    }

    fn resolve(
        &self,
        outlook: &mut Outlook,
        Resource { name, value }: &Resource,
        before: Option<&LinkSpec>,
    ) -> Result<Resolved<LinkSpec>, Status> {
        if value.is_null() {
            return Ok(Resolved::harmless(None));
        }
        let mut wanted = self.read(outlook.replica(), name, value)?;
        if value[PAUSED].is_null() {
            wanted.is_paused = before.is_some_and(|before| before.is_paused);
        }
        let plan = wanted.checked_plan(outlook.replica(), name)?;
        Ok(Resolved::harmless(Some(LinkSpec::defined(Some(&wanted), plan.definition))))
    }

    fn changes(
        &self,
        earlier: &ChangeSet,
        name: &str,
        before: Option<&LinkSpec>,
        after: Option<&LinkSpec>,
    ) -> Result<Vec<Change>, Status> {
        let step = |action, change| Change::Link(name.to_owned(), change, Some((action, name.to_owned())));
        let secret_fields =
            after.and_then(|after| after.secret_fields.clone()).map(|list| Value::from(list).to_string());
        let mut changes =
            vec![Change::Note(AnnotationKind::SecretFields.of(name), secret_fields.map(Box::from))];
        let Some(after) = after else {
            changes.push(step("link remove", LinkChange::Remove));
            return Ok(changes);
        };
        if before.is_none_or(|before| before.definition != after.definition) {
            let plan = after.checked_plan(&earlier.replica, name)?;
            let tenants = earlier.intent.tenants.iter().map(|edit| &*edit.name).collect();
            let new = Newcomers { tenants, settings: earlier.intent.settings.as_ref() };
            let change = earlier
                .replica
                .read(|broker| define(broker, &plan, broker.inspect().link(name).as_ref(), &new))?;
            changes.push(step(if before.is_some() { "link change" } else { "link add" }, change));
        }
        match (before.is_some_and(|before| before.is_paused), after.is_paused) {
            (false, true) => changes.push(step("link pause", LinkChange::Pause)),
            (true, false) => changes.push(step("link resume", LinkChange::Resume)),
            (false, false) | (true, true) => {}
        }
        Ok(changes)
    }
}
