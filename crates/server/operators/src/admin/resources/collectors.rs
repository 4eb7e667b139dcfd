//! Streams and work queues as resources of `quartet apply`.

use futures::future::BoxFuture;
use quartet_admin::audit_of;
use quartet_admin::carry_out;
use quartet_admin::resources::{Difference, Resource};
use quartet_admin::streams::{AddStream, ChangeStream, RemoveStream};
use quartet_admin::work_queues::{AddWorkQueue, ChangeWorkQueue, RemoveWorkQueue, WorkValues};
use quartet_broker::LinkChange;
use quartet_broker::{
    AnnotationKey, AnnotationKind, Broker, CollectorKind, CollectorRules, Page, Settings, StreamRules,
};
use quartet_replica::Replica;
use quartet_units::{ByteSize, Span};
use serde_json::{Value, json};
use tonic::Status;

use super::Together;
use super::{Outlook, ResourceKind, deserialize_fields, one_page, without_empty_fields};
use crate::admin::Service;
use crate::admin::{collectors, streams, work_queues};

impl ResourceKind for CollectorKind {
    fn list_names(&self, broker: &Broker, _: &str) -> Page<String> {
        one_page(broker.receivers().collector_names(*self))
    }

    fn current_value(&self, broker: &Broker, name: &str) -> Value {
        broker.receivers().collector(*self, name).map_or(Value::Null, |collector| spelled(&collector.rules()))
    }

    fn value_after_change(
        &self,
        outlook: &mut Outlook,
        Resource { name, value }: &Resource,
        before: &Value,
    ) -> Result<(Value, Option<String>), Status> {
        if value.is_null() {
            return Ok((Value::Null, None));
        }
        let rules = rules(*self, &outlook.replica, name, value)?;
        collectors::check_name(name, &rules)?;
        if before.is_null() {
            outlook.replica.read(|broker| collectors::check_room(broker, *self, name))?;
        }
        Ok((spelled(&rules), None))
    }

    fn owner_annotation_key(&self, name: &str, _: &Value) -> Option<AnnotationKey> {
        Some(AnnotationKind::MadeLink.of(&self.internal_link_name(name)))
    }

    fn remaining_capacity(&self, broker: &Broker, _: &Settings) -> usize {
        broker.max_collectors().saturating_sub(collectors::count(broker))
    }

    fn add_to_switch(
        &self,
        together: &mut Together,
        name: &str,
        before: &Value,
        after: &Value,
    ) -> Result<(), Status> {
        let change = if after.is_null() {
            LinkChange::Remove
        } else {
            LinkChange::Collect(rules(*self, &together.replica, name, after)?)
        };
        if let LinkChange::Collect(CollectorRules::Queue(rules)) = &change {
            together
                .replica
                .read(|broker| collectors::check_dead_letters(broker, rules, &together.intent.tenants))?;
        }
        together.intent.links.push((self.internal_link_name(name), change));
        let name = name.to_owned();
        together.audited.extend(match (self, before, after) {
            (Self::Stream, _, Value::Null) => audit_of(&RemoveStream { name }),
            (Self::Stream, Value::Null, _) => audit_of(&AddStream { name, body: deserialize_fields(after)? }),
            (Self::Stream, ..) => audit_of(&ChangeStream { name, body: deserialize_fields(after)? }),
            (Self::Queue, _, Value::Null) => audit_of(&RemoveWorkQueue { name }),
            (Self::Queue, Value::Null, _) => {
                audit_of(&AddWorkQueue { name, body: deserialize_fields(after)? })
            }
            (Self::Queue, ..) => {
                audit_of(&ChangeWorkQueue { name, body: complete(deserialize_fields(after)?) })
            }
        });
        Ok(())
    }

    fn apply_changes<'a>(
        &'a self,
        service: &'a Service,
        changes: &'a [(Resource, Difference)],
        _force: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>> {
        Box::pin(async move {
            let mut warnings = Vec::new();
            for (resource, Difference { before, after, .. }) in changes {
                let name = resource.name.clone();
                let of_queue = |warning| format!("the queue {}: {warning}", resource.name);
                match (self, before, after) {
                    (Self::Stream, _, Value::Null) => drop(carry_out(service, RemoveStream { name }).await?),
                    (Self::Stream, Value::Null, _) => {
                        drop(carry_out(service, AddStream { name, body: deserialize_fields(after)? }).await?)
                    }
                    (Self::Stream, ..) => drop(
                        carry_out(service, ChangeStream { name, body: deserialize_fields(after)? }).await?,
                    ),
                    (Self::Queue, _, Value::Null) => {
                        drop(carry_out(service, RemoveWorkQueue { name }).await?)
                    }
                    (Self::Queue, Value::Null, _) => warnings.extend(
                        carry_out(service, AddWorkQueue { name, body: deserialize_fields(after)? })
                            .await?
                            .warnings
                            .into_iter()
                            .map(of_queue),
                    ),
                    (Self::Queue, ..) => warnings.extend(
                        carry_out(
                            service,
                            ChangeWorkQueue { name, body: complete(deserialize_fields(after)?) },
                        )
                        .await?
                        .warnings
                        .into_iter()
                        .map(of_queue),
                    ),
                }
            }
            Ok(warnings)
        })
    }
}

/// Fills omitted fields with their defaults, because `ChangeWorkQueue` would otherwise keep their old values.
fn complete(mut values: WorkValues) -> WorkValues {
    values.window.get_or_insert_with(|| "default".to_owned());
    values.dead_letters.get_or_insert_default();
    values
}

fn rules(
    kind: CollectorKind,
    replica: &Replica,
    name: &str,
    value: &Value,
) -> Result<CollectorRules, Status> {
    match kind {
        CollectorKind::Stream => {
            let present_keep = replica.read(|broker| streams::present_keep(broker, name));
            streams::of_declared(&deserialize_fields(value)?, present_keep)
        }
        CollectorKind::Queue => work_queues::of_new(&deserialize_fields(value)?, true),
    }
}

pub(in crate::admin) fn spelled(rules: &CollectorRules) -> Value {
    let span = |seconds: u32, endless: &str| {
        if seconds == u32::MAX { endless.to_owned() } else { Span::seconds(seconds.into()).to_string() }
    };
    without_empty_fields(match rules {
        CollectorRules::Stream(StreamRules { filters, keep, maximum }) => json!({
            "filters": Vec::from_iter(filters.iter().map(|filter| filter.as_str())),
            "keep": span(*keep, "forever"),
            "maximum": if *maximum == u64::MAX { "unlimited".to_owned() } else { ByteSize(*maximum).to_string() },
        }),
        CollectorRules::Queue(rules) => json!({
            "filter": rules.filter.as_str(),
            "key": rules.key.to_string(),
            "window": (!rules.one_in_doubt).then_some(rules.window),
            "attempts": if rules.attempts == u32::MAX { json!("unlimited") } else { json!(rules.attempts) },
            "pause": Span::seconds(rules.pause.into()).to_string(),
            "timeout": span(rules.timeout, "never"),
            "dead_letters": rules.dead_letters.as_ref().map(|topic| topic.as_str()),
        }),
    })
}
