//! Asks what the changes of a file cost together, and for their warnings, judged by the final state.

use quartet_admin::backlog::Holder;
use quartet_admin::plan::Plan;
use quartet_admin::resources::{Kind, PlanResources, Resource, ResourcesPlan};

use super::plan::Change;
use super::renames::Rename;
use super::switch::pages;
use crate::commands::any_member::AnyMember;
use crate::commands::whole_plan::WholePlan;

/// The first request has what a switch carries. Users follow in ranges of names, each with the new ACL.
pub(super) async fn count(
    member: &mut AnyMember,
    changes: &[Change],
    is_carried: &[bool],
    renames: &[Rename],
    plan: &mut Plan,
) -> anyhow::Result<()> {
    let (mut carried, mut users, mut rest) = (Vec::new(), Vec::new(), Vec::new());
    for (change, &is_carried) in changes.iter().zip(is_carried) {
        let list = match change.entry.kind {
            _ if is_carried => &mut carried,
            Kind::User => &mut users,
            _ => &mut rest,
        };
        list.extend(result(change, renames));
    }
    users.sort_by(|one, other| one.1.name.cmp(&other.1.name));
    let acl = Vec::from_iter(carried.iter().filter(|(kind, _)| *kind == Kind::Acl).cloned());
    let mut ranges = pages(&users, usize::MAX).into_iter().peekable();
    let mut first = Some(String::new());
    while let Some(first_user) = first {
        let mut request = PlanResources { changes: acl.clone(), first_user, ..PlanResources::default() };
        if request.first_user.is_empty() {
            request.changes.clone_from(&carried);
            request.renames = renames.iter().map(|it| (it.old.clone(), it.new.clone())).collect();
        }
        request.changes.extend_from_slice(ranges.next().unwrap_or_default());
        first = ranges.peek().map(|next| next[0].1.name.clone());
        request.next_user.clone_from(&first);
        add(plan, member.ask(request).await?);
    }
    for page in pages(&rest, usize::MAX) {
        add(plan, member.ask(PlanResources { changes: page.to_vec(), ..PlanResources::default() }).await?);
    }
    let mut whole = WholePlan::default();
    std::mem::take(&mut plan.losses).into_iter().for_each(|loss| whole.add_loss(loss));
    plan.losses = whole.into_plan().losses;
    Ok(())
}

fn add(plan: &mut Plan, part: ResourcesPlan) {
    plan.losses.extend(part.losses);
    plan.warnings.extend(part.warnings);
}

/// A changed resource with its value afterwards, under the name that it has now.
fn result(Change { entry, difference, .. }: &Change, renames: &[Rename]) -> Option<(Kind, Resource)> {
    let name = match (entry.kind, renames.iter().find(|rename| rename.new == entry.resource.name)) {
        (Kind::Link, Some(_)) => return None,
        (Kind::Limit(Holder::Link), Some(rename)) => &rename.old,
        _ => &entry.resource.name,
    };
    (difference.before != difference.after)
        .then(|| (entry.kind, Resource { name: name.clone(), value: difference.after.clone() }))
}
