//! Links (bridges to other systems) as resources of `quartet apply`. A link that an operator has paused stays paused, unless the file says
//! otherwise.

use futures::future::BoxFuture;
use quartet_admin::carry_out;
use quartet_admin::links::{ChangeLink, LinkAction, PauseLink, PutLink, RemoveLink, ResumeLink};
use quartet_admin::resources::{Difference, Resource, SECRET_FIELDS};
use quartet_broker::{AnnotationKey, AnnotationKind, Broker, MAX_LINKS, Page, Settings};
use quartet_link::LinkDefinition;
use quartet_units::words;
use serde_json::Value;
use tonic::Status;

use super::{Outlook, ResourceKind, deletes, fields, one_page};
use crate::admin::Service;
use crate::admin::links::checked_plan;

const PAUSED: &str = "paused";

/// The fields of a link's definition that can filter messages. Changing one may drop messages that are already queued.
const CHOOSING: [&str; 4] = ["where", "each", "body", "decode"];

pub(super) struct Links;

impl ResourceKind for Links {
    fn names(&self, broker: &Broker, _: &str) -> Page<String> {
        one_page(broker.inspect().links().map(|view| view.name.as_str().to_owned()))
    }

    fn present(&self, broker: &Broker, name: &str) -> Value {
        let secret = broker
            .registry()
            .annotation(&AnnotationKind::SecretFields.of(name))
            .and_then(|list| list.parse().ok());
        let found = broker.inspect().link(name).and_then(|view| {
            Some(spelled(LinkDefinition::from_json(&view.link.definition).ok()?, view.link.paused, secret))
        });
        found.unwrap_or_default()
    }

    fn wanted(
        &self,
        outlook: &mut Outlook,
        Resource { name, value }: &Resource,
        before: &Value,
    ) -> Result<(Value, Option<String>), Status> {
        let view = outlook.replica.read(|broker| broker.inspect().link(name));
        if value.is_null() {
            return Ok((
                Value::Null,
                view.and_then(|view| deletes(view.queued + view.inflight + view.dead_letters, "message")),
            ));
        }
        let is_paused = fields::<Option<bool>>(&value[PAUSED])?.unwrap_or(before[PAUSED] == true);
        let definition = fields::<LinkDefinition>(&definition(value))?.to_json();
        let request = ChangeLink { definition, ..ChangeLink::new(name.clone(), LinkAction::Replace) };
        let after = spelled(
            checked_plan(&outlook.replica, &request, view.as_ref())?.definition,
            is_paused,
            value.get(SECRET_FIELDS).cloned(),
        );
        let choosing =
            CHOOSING.into_iter().find(|field| !after[field].is_null() && after[field] != before[field]);
        let loss = view.filter(|view| view.queued > 0).zip(choosing).map(|(view, field)| {
            format!("the new {field} may leave out some of {}", words::count(view.queued, "waiting message"))
        });
        Ok((after, loss))
    }

    fn origin(&self, name: &str, _: &Value) -> Option<AnnotationKey> {
        Some(AnnotationKind::MadeLink.of(name))
    }

    fn room(&self, broker: &Broker, _: &Settings) -> usize {
        MAX_LINKS.saturating_sub(broker.receivers().link_count())
    }

    fn make<'a>(
        &'a self,
        service: &'a Service,
        changes: &'a [(Resource, Difference)],
        force: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>> {
        Box::pin(async move {
            for (resource, Difference { before, after, .. }) in changes {
                let name = resource.name.clone();
                if after.is_null() {
                    carry_out(service, RemoveLink { name, force }).await?;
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

fn spelled(definition: LinkDefinition, is_paused: bool, secret_fields: Option<Value>) -> Value {
    let mut all = LinkDefinition { retired_filters: Vec::new(), ..definition }.fields();
    all.extend(is_paused.then(|| (PAUSED.to_owned(), true.into())));
    all.extend(secret_fields.map(|list| (SECRET_FIELDS.to_owned(), list)));
    all.into()
}
