//! The queue limits of individual users, sessions, links and work queues, as resources of `quartet apply`.

use futures::future::BoxFuture;
use quartet_admin::audit_of;
use quartet_admin::backlog::RuleValues;
use quartet_admin::backlog::{ChangeQueueRule, Holder, RemoveQueueRule};
use quartet_admin::carry_out;
use quartet_admin::resources::{Difference, Kind, Resource};
use quartet_broker::{
    AnnotationKey, Broker, MAX_QUEUE_RULES, Page, QueueRule, RuleHolder, Settings, WhenQueueFull,
};
use serde_json::{Value, json};
use tonic::Status;

use super::Together;
use super::{
    Outlook, ResourceKind, deserialize_fields, one_page, to_json_int_bool_or_string, without_empty_fields,
};
use crate::admin::Service;
use crate::admin::backlog::{changed, holder, shown};

impl ResourceKind for Holder {
    fn list_names(&self, broker: &Broker, _: &str) -> Page<String> {
        let all =
            broker.receivers().queue_rules().iter().map(|(holder, _)| shown(holder, QueueRule::default()));
        one_page(all.filter(|rule| rule.holder == *self).map(|rule| rule.name))
    }

    fn current_value(&self, broker: &Broker, name: &str) -> Value {
        let found = holder(*self, name)
            .ok()
            .and_then(|holder| Some(spelled(&holder, broker.receivers().queue_rules().get(&holder)?)));
        found.unwrap_or_default()
    }

    fn value_after_change(
        &self,
        outlook: &mut Outlook,
        Resource { name, value }: &Resource,
        _: &Value,
    ) -> Result<(Value, Option<String>), Status> {
        let (holder, none) = (holder(*self, name)?, QueueRule::default());
        let Some(values) = deserialize_fields::<Option<RuleValues>>(value)? else {
            return Ok((Value::Null, None));
        };
        crate::admin::backlog::check_rate(*self, &values)?;
        let mut rule = changed(none, &values).map_err(Status::invalid_argument)?;
        if rule == none {
            return Err(Status::invalid_argument("it sets no limit; write one, or remove the section"));
        }
        if values.when_full.is_none()
            && let Some(when_full) = outlook.replica.read(|broker| migrated_rule(broker, &holder))
        {
            rule.when_full = Some(when_full);
            outlook.warnings.push(format!(
                "{} {name:?} keeps the rule {} that the upgrade to behaviour 9 gave it; write when_full there to confirm or change it",
                Kind::Limit(*self).section(),
                when_full.name()
            ));
        }
        Ok((spelled(&holder, rule), None))
    }

    fn owner_annotation_key(&self, name: &str, _: &Value) -> Option<AnnotationKey> {
        holder(*self, name).ok().as_ref().map(AnnotationKey::from)
    }

    fn remaining_capacity(&self, broker: &Broker, _: &Settings) -> usize {
        MAX_QUEUE_RULES.saturating_sub(broker.receivers().queue_rules().iter().len())
    }

    fn add_to_switch(
        &self,
        together: &mut Together,
        name: &str,
        before: &Value,
        after: &Value,
    ) -> Result<(), Status> {
        let rule = deserialize_fields::<Option<_>>(after)?
            .map(|values| changed(QueueRule::default(), &values))
            .transpose()
            .map_err(Status::invalid_argument)?;
        together.intent.queue_rules.push((holder(*self, name)?, rule.unwrap_or_default()));
        let (holder, name) = (*self, name.to_owned());
        together.audited.extend(match rule {
            None => audit_of(&RemoveQueueRule { holder, name }),
            Some(_) => audit_of(&ChangeQueueRule { holder, name, body: values(before, after)? }),
        });
        Ok(())
    }

    fn apply_changes<'a>(
        &'a self,
        service: &'a Service,
        changes: &'a [(Resource, Difference)],
        _: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>> {
        Box::pin(async move {
            for (resource, Difference { before, after, .. }) in changes {
                let (holder, name) = (*self, resource.name.clone());
                match after {
                    Value::Null => carry_out(service, RemoveQueueRule { holder, name }).await?,
                    _ => {
                        carry_out(service, ChangeQueueRule { holder, name, body: values(before, after)? })
                            .await?
                    }
                };
            }
            Ok(Vec::new())
        })
    }
}

/// The holder's rule for a full queue, if an upgrade has written it. A file from before that upgrade cannot name it.
fn migrated_rule(broker: &Broker, holder: &RuleHolder) -> Option<WhenQueueFull> {
    broker.registry().annotation(&AnnotationKey::from(holder).migrated())?;
    broker.receivers().queue_rules().get(holder)?.when_full
}

pub(in crate::admin) fn spelled(holder: &RuleHolder, rule: QueueRule) -> Value {
    let values = shown(holder, rule).values;
    let mut all = json!(values);
    all["messages"] = values.messages.as_deref().map(to_json_int_bool_or_string).into();
    all["rate"] = values.rate.as_deref().map(to_json_int_bool_or_string).into();
    without_empty_fields(all)
}

/// `ChangeQueueRule` keeps the limits that it omits, so this resets those that the file no longer sets.
fn values(before: &Value, after: &Value) -> Result<RuleValues, Status> {
    let reset = before.as_object().into_iter().flatten().map(|(field, _)| (field.clone(), "default".into()));
    deserialize_fields(&reset.chain(after.as_object().cloned().unwrap_or_default()).collect())
}
