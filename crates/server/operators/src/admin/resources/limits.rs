//! The queue limits of individual users, sessions, links and work queues, as resources.

use quartet_admin::audit_of;
use quartet_admin::backlog::{ChangeQueueRule, Holder, RemoveQueueRule, RuleValues};
use quartet_admin::resources::{Kind, Resource};
use quartet_broker::{
    AnnotationKey, Broker, MAX_QUEUE_RULES, Page, QueueRule, RuleHolder, Settings, WhenQueueFull,
};
use quartet_replica::Replica;
use serde_json::{Value, json};
use tonic::Status;

use super::change_set::{Change, ChangeSet};
use super::{
    Catalogue, Outlook, Resolved, ResourceKind, deserialize_fields, one_page, to_json_int_bool_or_string,
    without_empty_fields,
};
use crate::admin::backlog::{changed, check_rate, holder, rule_values, shown};

impl Catalogue for Holder {
    fn list_names(&self, broker: &Broker, _: &str) -> Page<String> {
        let all =
            broker.receivers().queue_rules().iter().map(|(holder, _)| shown(holder, QueueRule::default()));
        one_page(all.filter(|rule| rule.holder == *self).map(|rule| rule.name))
    }

    fn owner_annotation_key(&self, name: &str, _: &Value) -> Option<AnnotationKey> {
        holder(*self, name).ok().as_ref().map(AnnotationKey::from)
    }

    fn remaining_capacity(&self, broker: &Broker, _: &Settings) -> usize {
        MAX_QUEUE_RULES.saturating_sub(broker.receivers().queue_rules().iter().len())
    }
}

impl ResourceKind for Holder {
    type Spec = QueueRule;

    fn find(&self, broker: &Broker, name: &str) -> Option<QueueRule> {
        broker.receivers().queue_rules().get(&holder(*self, name).ok()?)
    }

    fn spell(&self, rule: &QueueRule) -> Value {
        let values = rule_values(*rule);
        let mut all = json!(values);
        all["messages"] = values.messages.as_deref().map(to_json_int_bool_or_string).into();
        all["rate"] = values.rate.as_deref().map(to_json_int_bool_or_string).into();
        without_empty_fields(all)
    }

    fn read(&self, _: &Replica, _: &str, value: &Value) -> Result<QueueRule, Status> {
        let values = deserialize_fields(value)?;
        check_rate(*self, &values)?;
        changed(QueueRule::default(), &values).map_err(Status::invalid_argument)
    }

    fn resolve(
        &self,
        outlook: &mut Outlook,
        Resource { name, value }: &Resource,
        _: Option<&QueueRule>,
    ) -> Result<Resolved<QueueRule>, Status> {
        let holder = holder(*self, name)?;
        if value.is_null() {
            return Ok(Resolved::harmless(None));
        }
        let mut rule = self.read(outlook.replica(), name, value)?;
        if rule == QueueRule::default() {
            return Err(Status::invalid_argument("it sets no limit; write one, or remove the section"));
        }
        if value["when_full"].is_null()
            && let Some(when_full) = outlook.replica().read(|broker| migrated_rule(broker, &holder))
        {
            rule.when_full = Some(when_full);
            outlook.warnings.push(format!(
                "{} {name:?} keeps the rule {} that the upgrade to behaviour 9 gave it; write when_full there to confirm or change it",
                Kind::Limit(*self).section(),
                when_full.name()
            ));
        }
        Ok(Resolved::harmless(Some(rule)))
    }

    fn changes(
        &self,
        _: &ChangeSet,
        name: &str,
        before: Option<&QueueRule>,
        after: Option<&QueueRule>,
    ) -> Result<Vec<Change>, Status> {
        let [before, after] = [before, after].map(|rule| rule.copied().unwrap_or_default());
        let audited = if after == QueueRule::default() {
            audit_of(&RemoveQueueRule { holder: *self, name: name.to_owned() })
        } else {
            audit_of(&ChangeQueueRule {
                holder: *self,
                name: name.to_owned(),
                body: with_resets(before, after),
            })
        };
        Ok(vec![Change::Limits(holder(*self, name)?, after, audited)])
    }
}

/// The holder's rule for a full queue, if an upgrade has written it. A file from before that upgrade cannot name it.
fn migrated_rule(broker: &Broker, holder: &RuleHolder) -> Option<WhenQueueFull> {
    broker.registry().annotation(&AnnotationKey::from(holder).migrated())?;
    broker.receivers().queue_rules().get(holder)?.when_full
}

/// `ChangeQueueRule` keeps the limits that it omits, so this resets those that `after` no longer sets.
fn with_resets(before: QueueRule, after: QueueRule) -> RuleValues {
    let old = rule_values(before);
    let new = rule_values(after);
    let or_reset = |new: Option<String>, old: Option<String>| new.or(old.map(|_| "default".to_owned()));
    RuleValues {
        messages: or_reset(new.messages, old.messages),
        bytes: or_reset(new.bytes, old.bytes),
        age: or_reset(new.age, old.age),
        when_full: or_reset(new.when_full, old.when_full),
        rate: or_reset(new.rate, old.rate),
    }
}
