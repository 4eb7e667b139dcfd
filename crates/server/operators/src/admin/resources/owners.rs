//! Whose files have made a resource, and whose files declare its present value.
//!
//! The makers decide what `--prune` removes. The declarers are told when another file overwrites their value: their next run with
//! `--if-changed` applies their file again.

use quartet_admin::resources::{CompareResources, Difference, Kind, Resource};
use quartet_broker::{AnnotationKey, AnnotationKind};
use quartet_replica::Replica;
use tonic::Status;

use super::{Outlook, ResourceKind};
use crate::admin::registry::Annotations;
use crate::admin::service::refused;

/// The maximum number of owners of one resource. Every node keeps their names in memory.
const MOST_OWNERS: usize = 32;

/// Compares a resource in a file with the cluster. A file that declares a resource created by another file becomes a co-owner, and only the
/// last owner's removal deletes the resource.
pub(super) fn difference(
    rules: &dyn ResourceKind,
    outlook: &mut Outlook,
    CompareResources { owner, adopts, .. }: &CompareResources,
    resource: &Resource,
) -> Result<Difference, Status> {
    let before = outlook.replica.read(|broker| rules.current_value(broker, &resource.name));
    let origin = rules.owner_annotation_key(&resource.name, &before).filter(|_| !before.is_null());
    let (adopts, all) = (*adopts && origin.is_some(), listed(&outlook.replica, origin));
    let others = Vec::from_iter(all.iter().filter(|one| *one != owner).cloned());
    let is_owner = others.len() < all.len();
    if resource.value.is_null() && all != [owner.as_str()] {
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
    let owners =
        (!is_owner && (adopts || !others.is_empty())).then(|| [others, vec![owner.clone()]].concat());
    let (after, loss) = rules.value_after_change(outlook, resource, &before)?;
    Ok(Difference { before, after, loss, owners })
}

/// Returns what to note before this change is made, and warns if it overwrites the value of another owner.
pub(super) fn declare(
    rules: &dyn ResourceKind,
    outlook: &mut Outlook,
    CompareResources { kind, owner, .. }: &CompareResources,
    Resource { name, value }: &Resource,
    Difference { before, after, .. }: &Difference,
) -> Annotations {
    let (replica, origin) = (&outlook.replica, rules.owner_annotation_key(name, before));
    if before.is_null() {
        return Vec::new();
    }
    // The ACL has no maker, and the key of a setting's makers changes with its value.
    let key = origin
        .clone()
        .filter(|_| *kind != Kind::Setting)
        .unwrap_or_else(|| AnnotationKind::MadeSetting.of(name))
        .declared();
    let is_noted = replica.read(|broker| broker.registry().annotation(&key).is_some());
    let old = listed(replica, if is_noted { Some(key.clone()) } else { origin });
    let (mut new, mut notes) = (old.clone(), Vec::new());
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
    notes.extend((new != old).then(|| (key, (!new.is_empty()).then(|| new.join(" ").into()))));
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
