//! Whose files have made a resource, and whose files declare its present value.
//!
//! The makers decide what `--prune` removes. The declarers are told when another file overwrites their value: their next run with
//! `--if-changed` applies their file again.

use quartet_admin::resources::{CompareResources, Difference, Kind, Resource};
use quartet_broker::{AnnotationKey, AnnotationKind};
use quartet_replica::Replica;
use tonic::Status;

use super::{Outlook, SpelledKind, acl};
use crate::admin::registry::Annotations;
use crate::admin::service::refused;

/// The maximum number of owners of one resource. Every node keeps their names in memory.
const MOST_OWNERS: usize = 32;

/// Compares a resource in a file with the cluster. A file that declares a resource created by another file becomes a co-owner, and only the
/// last owner's removal deletes the resource.
pub(super) fn difference(
    rules: &dyn SpelledKind,
    outlook: &mut Outlook,
    CompareResources { kind, owner, adopts, .. }: &CompareResources,
    resource: &Resource,
) -> Result<Difference, Status> {
    let before = outlook.replica().read(|broker| rules.current_value(broker, &resource.name));
    let origin = if before.is_null() { None } else { rules.owner_annotation_key(&resource.name, &before) };
    let adopts = *adopts && origin.is_some();
    let mut others = listed(outlook.replica(), origin);
    let is_owner = others.contains(owner);
    others.retain(|one| one != owner);
    if resource.value.is_null() && !(is_owner && others.is_empty()) {
        return Ok(Difference {
            after: before.clone(),
            before,
            loss: None,
            owners: is_owner.then_some(others),
        });
    }
    if others.len() >= MOST_OWNERS {
        return Err(refused(format!(
            "the files of {MOST_OWNERS} other owners name it; keep it in one of them"
        )));
    }
    let takes_acl = *kind == Kind::Acl && acl::takeover_note(outlook).is_some();
    let joins = takes_acl || !is_owner && (adopts || !others.is_empty());
    others.push(owner.clone());
    let (before, after, loss) = rules.compare(outlook, resource)?;
    Ok(Difference { before, after, loss, owners: joins.then_some(others) })
}

/// Returns what to note before this change is made, and warns if it overwrites the value of another owner.
pub(super) fn declare(
    rules: &dyn SpelledKind,
    outlook: &mut Outlook,
    CompareResources { kind, owner, .. }: &CompareResources,
    Resource { name, value }: &Resource,
    Difference { before, after, .. }: &Difference,
) -> Annotations {
    if before.is_null() {
        return Vec::new();
    }
    let replica = &outlook.node.replica;
    let origin = rules.owner_annotation_key(name, before);
    // The ACL has no maker, and the key of a setting's makers changes with its value.
    let key = match &origin {
        Some(origin) if *kind != Kind::Setting => origin.declared(),
        Some(_) | None => AnnotationKind::MadeSetting.of(name).declared(),
    };
    let is_noted = replica.read(|broker| broker.registry().annotation(&key).is_some());
    let old = listed(replica, if is_noted { Some(key.clone()) } else { origin });
    let mut new = old.clone();
    let mut notes = Vec::new();
    for other in new.extract_if(.., |one| before != after && one != owner) {
        let title =
            if name.is_empty() { "the ACL".to_owned() } else { format!("{} {name:?}", kind.section()) };
        outlook.warnings.push(format!("this overwrites {title} of the owner {other}, whose next run changes it back; keep it in one file"));
        notes.push((AnnotationKind::AppliedFile.of(&other), None));
    }
    if value.is_null() {
        new.retain(|one| one != owner);
    } else if !new.contains(owner) && new.len() < MOST_OWNERS {
        new.push(owner.clone());
    }
    if new != old {
        notes.push((key, if new.is_empty() { None } else { Some(new.join(" ").into()) }));
    }
    if *kind == Kind::Acl && before == after {
        notes.extend(acl::takeover_note(outlook));
    }
    if *kind == Kind::User
        && after.is_null()
        && replica.read(|broker| broker.inspect().sessions_of(name).0 > 0)
    {
        notes.push((AnnotationKind::PrunedUser.of(name), Some(owner.as_str().into())));
    }
    notes
}

pub(super) fn listed(replica: &Replica, key: Option<AnnotationKey>) -> Vec<String> {
    replica
        .read(|broker| Some(broker.registry().annotation(&key?)?.split(' ').map(str::to_owned).collect()))
        .unwrap_or_default()
}
