//! The queue limits of individual users, sessions, links and work queues, as resources of `quartet apply`.

use futures::future::BoxFuture;
use quartet_admin::backlog::{ChangeQueueRule, Holder, RemoveQueueRule};
use quartet_admin::carry_out;
use quartet_admin::resources::{Difference, Resource};
use quartet_broker::{
    AnnotationKey, Broker, MAX_QUEUE_RULES, Page, QueueRule, QueueRules, RuleHolder, Settings,
};
use serde_json::{Value, json};
use tonic::Status;

use super::{Outlook, ResourceKind, fields, one_page, typed, without_empty};
use crate::admin::Service;
use crate::admin::backlog::{changed, holder, shown};
use crate::backlog::lowering;

impl ResourceKind for Holder {
    fn names(&self, broker: &Broker, _: &str) -> Page<String> {
        let all =
            broker.receivers().queue_rules().iter().map(|(holder, _)| shown(holder, QueueRule::default()));
        one_page(all.filter(|rule| rule.holder == *self).map(|rule| rule.name))
    }

    fn present(&self, broker: &Broker, name: &str) -> Value {
        let found = holder(*self, name)
            .ok()
            .and_then(|holder| Some(spelled(&holder, broker.receivers().queue_rules().get(&holder)?)));
        found.unwrap_or_default()
    }

    fn wanted(
        &self,
        outlook: &mut Outlook,
        Resource { name, value }: &Resource,
        before: &Value,
    ) -> Result<(Value, Option<String>), Status> {
        let (holder, none) = (holder(*self, name)?, QueueRule::default());
        let (rule, after) = match fields::<Option<_>>(value)?
            .map(|values| changed(none, &values))
            .transpose()
            .map_err(Status::invalid_argument)?
        {
            None => (none, Value::Null),
            Some(rule) if rule == none => {
                return Err(Status::invalid_argument("it sets no limit; write one, or remove the section"));
            }
            Some(rule) => (rule, spelled(&holder, rule)),
        };
        if after == *before || outlook.replica.read(|broker| broker.ledger().largest(1).is_empty()) {
            return Ok((after, None));
        }
        let now = outlook.replica.read(|broker| broker.receivers().queue_rules().clone());
        let rules = QueueRules::new(
            now.changed_at,
            now.iter().map(|(holder, rule)| (holder.clone(), *rule)).chain([(holder, rule)]),
        );
        Ok((
            after,
            outlook.replica.read(|broker| lowering::loss_by_limits(broker, &outlook.settings, &rules)),
        ))
    }

    fn origin(&self, name: &str, _: &Value) -> Option<AnnotationKey> {
        holder(*self, name).ok().as_ref().map(AnnotationKey::from)
    }

    fn room(&self, broker: &Broker, _: &Settings) -> usize {
        MAX_QUEUE_RULES.saturating_sub(broker.receivers().queue_rules().iter().len())
    }

    fn make<'a>(
        &'a self,
        service: &'a Service,
        changes: &'a [(Resource, Difference)],
        _: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>> {
        Box::pin(async move {
            for (resource, Difference { before, after, .. }) in changes {
                let (holder, name) = (*self, resource.name.clone());
                let Some(wanted) = after.as_object() else {
                    carry_out(service, RemoveQueueRule { holder, name }).await?;
                    continue;
                };
                // `ChangeQueueRule` keeps the limits that it omits, so explicitly reset those that the file no longer sets.
                let reset = before
                    .as_object()
                    .into_iter()
                    .flatten()
                    .map(|(field, _)| (field.clone(), "default".into()));
                carry_out(
                    service,
                    ChangeQueueRule { holder, name, body: fields(&reset.chain(wanted.clone()).collect())? },
                )
                .await?;
            }
            Ok(Vec::new())
        })
    }
}

fn spelled(holder: &RuleHolder, rule: QueueRule) -> Value {
    let values = shown(holder, rule).values;
    let mut all = json!(values);
    all["messages"] = values.messages.as_deref().map(typed).into();
    without_empty(all)
}
