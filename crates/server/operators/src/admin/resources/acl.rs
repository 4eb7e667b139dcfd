//! The ACL as a resource of `quartet apply`. `--prune` never removes it, because a cluster without an ACL allows everything.

use futures::future::BoxFuture;
use quartet_acl::AccessList;
use quartet_admin::access::ReplaceAccessList;
use quartet_admin::access::{LoadAccessList, NewAccessList};
use quartet_admin::audit_of;
use quartet_admin::carry_out;
use quartet_admin::resources::{Difference, Resource};
use quartet_broker::{AnnotationKey, Broker, Page};
use serde_json::Value;
use tonic::Status;

use super::Together;
use super::{Outlook, ResourceKind, deserialize_fields, one_page};
use crate::admin::Service;
use crate::admin::access::{parse, pitfalls};

pub(super) struct Acl;

impl ResourceKind for Acl {
    fn list_names(&self, broker: &Broker, _: &str) -> Page<String> {
        one_page(broker.access().list.is_loaded().then_some("").into_iter())
    }

    fn current_value(&self, broker: &Broker, _: &str) -> Value {
        broker.access().list.text().into()
    }

    fn value_after_change(
        &self,
        outlook: &mut Outlook,
        resource: &Resource,
        before: &Value,
    ) -> Result<(Value, Option<String>), Status> {
        let replica = &outlook.replica;
        let (old, new) = (&replica.read(|broker| broker.access().list.clone()), read(&resource.value)?);
        if old.is_loaded() == new.is_loaded() && lines(old).eq(lines(&new)) {
            return Ok((before.clone(), None));
        }
        outlook.warnings.extend(pitfalls::of(replica, &new));
        let loss = (!new.is_loaded()).then(|| "without an ACL, every client may do everything".to_owned());
        Ok((new.text().into(), loss))
    }

    fn owner_annotation_key(&self, _: &str, _: &Value) -> Option<AnnotationKey> {
        None
    }

    fn add_to_switch(
        &self,
        together: &mut Together,
        _: &str,
        _: &Value,
        after: &Value,
    ) -> Result<(), Status> {
        let list = read(after)?;
        together.audited.extend(audit_of(&ReplaceAccessList { text: list.text().to_owned(), replaces: 0 }));
        together.intent.acl = Some(list);
        Ok(())
    }

    fn apply_changes<'a>(
        &'a self,
        service: &'a Service,
        changes: &'a [(Resource, Difference)],
        _: bool,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>> {
        Box::pin(async move {
            for (_, Difference { after, .. }) in changes {
                carry_out(
                    service,
                    LoadAccessList {
                        dry_run: false,
                        body: NewAccessList { text: deserialize_fields(after)?, replaces: None },
                    },
                )
                .await?;
            }
            Ok(Vec::new())
        })
    }
}

fn read(value: &Value) -> Result<AccessList, Status> {
    parse(&deserialize_fields::<String>(value)?)
}

/// The ACL's non-empty lines, trimmed, so that an editor's whitespace changes do not count as a difference.
fn lines(list: &AccessList) -> impl Iterator<Item = &str> {
    list.text().lines().map(str::trim).filter(|line| !line.is_empty())
}
