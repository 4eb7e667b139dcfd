//! Streams and work queues as resources.

use quartet_admin::resources::Resource;
use quartet_admin::streams::{AddStream, ChangeStream, RemoveStream, StreamChange, StreamValues};
use quartet_admin::work_queues::{AddWorkQueue, ChangeWorkQueue, RemoveWorkQueue, WorkValues};
use quartet_admin::{Audited, audit_of};
use quartet_broker::{
    AnnotationKey, AnnotationKind, Broker, Collector, CollectorKind, CollectorRules, LinkChange, Page,
    Settings, StreamRules, WorkRules,
};
use quartet_replica::Replica;
use quartet_units::{ByteSize, Span};
use serde_json::{Value, json};
use tonic::Status;

use super::change_set::{Change, ChangeSet};
use super::{
    Catalogue, Outlook, Resolved, ResourceKind, deserialize_fields, one_page, to_json_int_bool_or_string,
};
use crate::admin::{collectors, streams, work_queues};

impl Catalogue for CollectorKind {
    fn list_names(&self, broker: &Broker, _: &str) -> Page<String> {
        one_page(broker.receivers().collector_names(*self))
    }

    fn owner_annotation_key(&self, name: &str, _: &Value) -> Option<AnnotationKey> {
        Some(AnnotationKind::MadeLink.of(&self.internal_link_name(name)))
    }

    fn remaining_capacity(&self, broker: &Broker, _: &Settings) -> usize {
        broker.max_collectors().saturating_sub(collectors::count(broker))
    }
}

impl ResourceKind for CollectorKind {
    type Spec = CollectorRules;

    fn find(&self, broker: &Broker, name: &str) -> Option<CollectorRules> {
        broker.receivers().collector(*self, name).map(Collector::rules)
    }

    fn spell(&self, rules: &CollectorRules) -> Value {
        let rules = match rules {
            CollectorRules::Stream(rules) => return json!(stream_values(rules)),
            CollectorRules::Queue(rules) => rules,
        };
        let mut all = json!(work_values(rules));
        for count in ["window", "attempts"] {
            if let Some(text) = all[count].as_str() {
                all[count] = to_json_int_bool_or_string(text);
            }
        }
        all
    }

    fn read(&self, replica: &Replica, name: &str, value: &Value) -> Result<CollectorRules, Status> {
        match self {
            Self::Stream => {
                let present_keep = replica.read(|broker| streams::present_keep(broker, name));
                streams::of_declared(&deserialize_fields(value)?, present_keep)
            }
            Self::Queue => work_queues::of_new(&deserialize_fields(value)?, true),
        }
    }

    fn resolve(
        &self,
        outlook: &mut Outlook,
        Resource { name, value }: &Resource,
        before: Option<&CollectorRules>,
    ) -> Result<Resolved<CollectorRules>, Status> {
        if value.is_null() {
            return Ok(Resolved::harmless(None));
        }
        let rules = self.read(outlook.replica(), name, value)?;
        collectors::check_name(name, &rules)?;
        if before.is_none() {
            outlook.replica().read(|broker| collectors::check_room(broker, *self, name))?;
        }
        Ok(Resolved::harmless(Some(rules)))
    }

    fn changes(
        &self,
        earlier: &ChangeSet,
        name: &str,
        before: Option<&CollectorRules>,
        after: Option<&CollectorRules>,
    ) -> Result<Vec<Change>, Status> {
        if before == after {
            return Ok(Vec::new());
        }
        if let Some(CollectorRules::Queue(rules)) = after {
            earlier
                .replica
                .read(|broker| collectors::check_dead_letters(broker, rules, &earlier.intent.tenants))?;
        }
        let change = after.cloned().map_or(LinkChange::Remove, LinkChange::Collect);
        let audited = audited(*self, name.to_owned(), before.is_none(), after);
        Ok(vec![Change::Link(self.internal_link_name(name), change, audited)])
    }
}

/// The record of the command that would make this change.
fn audited(
    kind: CollectorKind,
    name: String,
    is_new: bool,
    after: Option<&CollectorRules>,
) -> Option<Audited> {
    match after {
        None if kind == CollectorKind::Stream => audit_of(&RemoveStream { name }),
        None => audit_of(&RemoveWorkQueue { name }),
        Some(CollectorRules::Stream(rules)) if is_new => {
            audit_of(&AddStream { name, body: stream_values(rules) })
        }
        Some(CollectorRules::Stream(rules)) => audit_of(&ChangeStream {
            name,
            body: StreamChange { values: stream_values(rules), add: None, remove: None },
        }),
        Some(CollectorRules::Queue(rules)) if is_new => {
            audit_of(&AddWorkQueue { name, body: work_values(rules) })
        }
        Some(CollectorRules::Queue(rules)) => {
            // That command keeps the values that it does not name.
            let mut body = work_values(rules);
            body.window.get_or_insert_with(|| "default".to_owned());
            body.dead_letters.get_or_insert_default();
            audit_of(&ChangeWorkQueue { name, body })
        }
    }
}

fn span(seconds: u32, endless: &str) -> Option<String> {
    Some(if seconds == u32::MAX { endless.to_owned() } else { Span::seconds(seconds.into()).to_string() })
}

fn stream_values(StreamRules { filters, keep, maximum }: &StreamRules) -> StreamValues {
    StreamValues {
        filters: filters.iter().map(|filter| filter.as_str().to_owned()).collect(),
        keep: span(*keep, "forever"),
        maximum: Some(if *maximum == u64::MAX {
            "unlimited".to_owned()
        } else {
            ByteSize(*maximum).to_string()
        }),
    }
}

fn work_values(rules: &WorkRules) -> WorkValues {
    let WorkRules { filter, key, window, one_in_doubt, attempts, pause, timeout, dead_letters } = rules;
    WorkValues {
        filter: Some(filter.as_str().to_owned()),
        key: Some(key.to_string()),
        window: if *one_in_doubt { None } else { Some(window.to_string()) },
        attempts: Some(if *attempts == u32::MAX { "unlimited".to_owned() } else { attempts.to_string() }),
        pause: Some(Span::seconds((*pause).into()).to_string()),
        timeout: span(*timeout, "never"),
        dead_letters: dead_letters.as_ref().map(|topic| topic.as_str().to_owned()),
    }
}
