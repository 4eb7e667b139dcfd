//! The ACL as a resource. `--prune` never removes it, because a cluster without an ACL allows everything.

use quartet_acl::AccessList;
use quartet_admin::resources::Resource;
use quartet_broker::{AnnotationKey, Broker, Page};
use quartet_configuration::acl_owner::{self, AclOwner};
use quartet_replica::Replica;
use serde_json::Value;
use tonic::Status;

use super::change_set::{Change, ChangeSet};
use super::{Catalogue, Outlook, Resolved, ResourceKind, deserialize_fields, one_page};
use crate::admin::access::{owner_of_acl, parse, pitfalls};

pub(super) struct Acl;

impl Catalogue for Acl {
    fn list_names(&self, broker: &Broker, _: &str) -> Page<String> {
        one_page(broker.access().list.is_loaded().then_some("").into_iter())
    }

    fn owner_annotation_key(&self, _: &str, _: &Value) -> Option<AnnotationKey> {
        None
    }
}

impl ResourceKind for Acl {
    type Spec = AccessList;

    fn find(&self, broker: &Broker, _: &str) -> Option<AccessList> {
        Some(broker.access().list.clone())
    }

    fn spell(&self, list: &AccessList) -> Value {
        list.text().into()
    }

    fn read(&self, _: &Replica, _: &str, value: &Value) -> Result<AccessList, Status> {
        parse(&deserialize_fields::<String>(value)?)
    }

    fn resolve(
        &self,
        outlook: &mut Outlook,
        section: &Resource,
        before: Option<&AccessList>,
    ) -> Result<Resolved<AccessList>, Status> {
        let new = self.read(outlook.replica(), "", &section.value)?;
        // Another file's owner is warned of like that of any resource (`owners.rs`).
        if let Some(old @ (AclOwner::File | AclOwner::Operators)) = owner_of_acl(&outlook.node) {
            outlook.warnings.extend(old.handover_to(&AclOwner::Apply(outlook.owner.clone())));
        }
        if before.is_some_and(|old| old.is_loaded() == new.is_loaded() && lines(old).eq(lines(&new))) {
            return Ok(Resolved::harmless(before.cloned()));
        }
        outlook.warnings.extend(pitfalls::of(outlook.replica(), &new));
        let risk = (!new.is_loaded()).then(|| "without an ACL, every client may do everything".to_owned());
        Ok(Resolved { after: Some(new), risk })
    }

    fn changes(
        &self,
        earlier: &ChangeSet,
        _: &str,
        _: Option<&AccessList>,
        after: Option<&AccessList>,
    ) -> Result<Vec<Change>, Status> {
        let list = after
            .ok_or_else(|| Status::invalid_argument("a file cannot remove the ACL; see quartet acl clear"))?;
        let note = Change::Note(acl_owner::note_key(), Some(acl_owner::note(list, &earlier.owner)));
        Ok(vec![Change::Acl(list.clone()), note])
    }
}

/// The note with which a file takes over the ACL in force, if no file owns that yet.
pub(super) fn takeover_note(outlook: &Outlook) -> Option<(AnnotationKey, Option<Box<str>>)> {
    let (AclOwner::File | AclOwner::Operators) = owner_of_acl(&outlook.node)? else { return None };
    let note = outlook.replica().read(|broker| acl_owner::note(&broker.access().list, &outlook.owner));
    Some((acl_owner::note_key(), Some(note)))
}

/// The ACL's non-empty lines, trimmed, so that an editor's whitespace changes do not count as a difference.
fn lines(list: &AccessList) -> impl Iterator<Item = &str> {
    list.text().lines().map(str::trim).filter(|line| !line.is_empty())
}
