//! Links (bridges to other systems) as resources of `quartet apply`. A link that an operator has paused stays paused, unless the file says
//! otherwise.

use futures::future::BoxFuture;
use quartet_admin::carry_out;
use quartet_admin::links::{ChangeLink, LinkAction, PauseLink, PutLink, RemoveLink, ResumeLink};
use quartet_admin::resources::{Difference, Resource, SECRET_FIELDS};
use quartet_broker::LinkChange;
use quartet_broker::{AnnotationKey, AnnotationKind, Broker, MAX_LINKS, Page, Settings};
use quartet_clients::links::sparkplug::Newcomers;
use quartet_link::LinkDefinition;
use serde_json::Value;
use tonic::Status;

use super::Together;
use super::{Outlook, ResourceKind, deserialize_fields, one_page};
use crate::admin::Service;
use crate::admin::links::definition::{checked_plan, define};

const PAUSED: &str = "paused";

pub(super) struct Links;

impl ResourceKind for Links {
    fn list_names(&self, broker: &Broker, _: &str) -> Page<String> {
        one_page(broker.inspect().links().map(|view| view.name.as_str().to_owned()))
    }

    fn current_value(&self, broker: &Broker, name: &str) -> Value {
        let secret = broker
            .registry()
            .annotation(&AnnotationKind::SecretFields.of(name))
            .and_then(|list| list.parse().ok());
        let found = broker.inspect().link(name).and_then(|view| {
            Some(spelled(LinkDefinition::from_json(&view.link.definition).ok()?, view.link.paused, secret))
        });
        found.unwrap_or_default()
    }

    fn value_after_change(
        &self,
        outlook: &mut Outlook,
        Resource { name, value }: &Resource,
        before: &Value,
    ) -> Result<(Value, Option<String>), Status> {
        let view = outlook.replica.read(|broker| broker.inspect().link(name));
        if value.is_null() {
            return Ok((Value::Null, None));
        }
        let is_paused = deserialize_fields::<Option<bool>>(&value[PAUSED])?.unwrap_or(before[PAUSED] == true);
        let definition = deserialize_fields::<LinkDefinition>(&definition(value))?.to_json();
        let request = ChangeLink { definition, ..ChangeLink::new(name.clone(), LinkAction::Replace) };
        let after = spelled(
            checked_plan(&outlook.replica, &request, view.as_ref())?.definition,
            is_paused,
            value.get(SECRET_FIELDS).cloned(),
        );
        Ok((after, None))
    }

    fn owner_annotation_key(&self, name: &str, _: &Value) -> Option<AnnotationKey> {
        Some(AnnotationKind::MadeLink.of(name))
    }

    fn remaining_capacity(&self, broker: &Broker, _: &Settings) -> usize {
        MAX_LINKS.saturating_sub(broker.receivers().link_count())
    }

    fn add_to_switch(
        &self,
        together: &mut Together,
        name: &str,
        before: &Value,
        after: &Value,
    ) -> Result<(), Status> {
        let Together { replica, intent, annotations, audited, .. } = together;
        let mut changes = Vec::new();
        if after.is_null() {
            changes.push(("link remove", LinkChange::Remove));
        } else if definition(before) != definition(after) {
            let view = replica.read(|broker| broker.inspect().link(name));
            let request = ChangeLink {
                definition: definition(after).to_string(),
                ..ChangeLink::new(name.to_owned(), LinkAction::Replace)
            };

            let plan = checked_plan(replica, &request, view.as_ref())?;
            let new = Newcomers {
                tenants: intent.tenants.iter().map(|edit| &*edit.name).collect(),
                settings: intent.settings.as_ref(),
            };
            changes.push((
                if view.is_some() { "link change" } else { "link add" },
                replica.read(|broker| define(broker, &plan, view.as_ref(), &new))?,
            ));
        }
        match (before[PAUSED] == true, after[PAUSED] == true) {
            (false, true) => changes.push(("link pause", LinkChange::Pause)),
            (true, false) if !after.is_null() => changes.push(("link resume", LinkChange::Resume)),
            _ => {}
        }
        for (action, change) in changes {
            audited.push((action, name.to_owned()));
            intent.links.push((name.to_owned(), change));
        }
        annotations.push((
            AnnotationKind::SecretFields.of(name),
            after.get(SECRET_FIELDS).map(|list| list.to_string().into()),
        ));
        Ok(())
    }

    fn apply_changes<'a>(
        &'a self,
        service: &'a Service,
        changes: &'a [(Resource, Difference)],
        _force: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>> {
        Box::pin(async move {
            for (resource, Difference { before, after, .. }) in changes {
                let name = resource.name.clone();
                if after.is_null() {
                    carry_out(service, RemoveLink { name }).await?;
                    continue;
                }
                if definition(before) != definition(after) {
                    carry_out(service, PutLink { name: name.clone(), body: definition(after).to_string() })
                        .await?;
                }
                if before[SECRET_FIELDS] != after[SECRET_FIELDS] {
                    let list = after.get(SECRET_FIELDS).map(Value::to_string);
                    service.annotate(vec![AnnotationKind::SecretFields.of(&name)], list.as_deref()).await?;
                }
                match (before[PAUSED] == true, after[PAUSED] == true) {
                    (false, true) => drop(carry_out(service, PauseLink { name }).await?),
                    (true, false) => drop(carry_out(service, ResumeLink { name }).await?),
                    _ => {}
                }
            }
            Ok(Vec::new())
        })
    }
}

fn definition(value: &Value) -> Value {
    value
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(field, _)| ![PAUSED, SECRET_FIELDS].contains(&field.as_str()))
        .map(|(field, value)| (field, value.clone()))
        .collect()
}

pub(in crate::admin) fn spelled(
    definition: LinkDefinition,
    is_paused: bool,
    secret_fields: Option<Value>,
) -> Value {
    let mut all = LinkDefinition { retired_filters: Vec::new(), ..definition }.fields();
    all.extend(is_paused.then(|| (PAUSED.to_owned(), true.into())));
    all.extend(secret_fields.map(|list| (SECRET_FIELDS.to_owned(), list)));
    all.into()
}
