//! A switch-over: a standby site becomes the main site while both are running. It is an ordinary Raft membership change, so nothing is
//! lost.
//!
//! ```text
//!   the marks change places ─► the new site gets votes ─► it leads ─► the old site loses its votes, and stands by
//! ```
//! The operator triggers only the first step, which swaps the standby flags. Whichever node leads derives each later step from the
//! membership (`replica-core/sites/layout.rs`).

use openraft::ChangeMembers;
use quartet_broker::Mutants;
use quartet_replica_core::sites::Members;
use quartet_replica_core::sites::layout::{self, SwitchStep};

use super::change::{commit, commit_keeping, refused};
use super::complete_changes::has_caught_up;
use super::membership_view::MembershipView;
use crate::Error;
use crate::formed::Formed;

/// Begins a switch-over to `site`. If that site already votes, it merely becomes the preferred site for the leader. The nodes named in
/// `without` may be absent; they get their votes when they return.
pub(crate) async fn begin(formed: &Formed, site: &str, without: &[String]) -> Result<(), Error> {
    let _alone = formed.changes.lock().await;
    let mut view = MembershipView::settled(formed).await?;
    view.confirm(formed).await;
    check_site(&view, site)?;
    let new = view.members.iter().filter(|(node, member)| {
        member.placement.site == site && member.placement.is_standby && !view.voters.contains(node)
    });
    let (ready, behind): (Vec<_>, Vec<_>) = new.partition(|(node, _)| has_caught_up(formed, &view, **node));
    if let Some((_, member)) =
        behind.iter().find(|(_, member)| ready.is_empty() || !without.contains(&member.name))
    {
        return Err(refused(
            format!("{} does not answer, or is too far behind", member.name),
            "wait until it has caught up, or go on with the rest of its site by --without: see quartet status",
        ));
    }
    let mut members = view.members.clone();
    layout::promote(&mut members, site, Mutants::default());
    set_members(formed, &view, members).await
}

/// Sets the site in which the leader should be. `None` clears the preference.
pub(crate) async fn prefer(formed: &Formed, site: Option<&str>) -> Result<(), Error> {
    let _alone = formed.changes.lock().await;
    let view = MembershipView::settled(formed).await?;
    site.map_or(Ok(()), |site| check_site(&view, site))?;
    let mut members = view.members.clone();
    members
        .values_mut()
        .for_each(|member| member.placement.is_preferred = Some(&*member.placement.site) == site);
    set_members(formed, &view, members).await
}

async fn set_members(formed: &Formed, view: &MembershipView, members: Members) -> Result<(), Error> {
    let preferred = || members.values().filter(|member| member.placement.is_preferred);
    if let Some(first) = preferred().next()
        && preferred().all(|member| member.stays_learner || member.placement.is_witness)
    {
        return Err(refused(
            format!("the site {} has no voter that serves clients", first.placement.site),
            "name another site; a standby site gets its votes with quartet site promote",
        ));
    }
    if members == view.members {
        Ok(())
    } else {
        commit(formed, ChangeMembers::SetNodes(members), view.base).await
    }
}

fn check_site(view: &MembershipView, site: &str) -> Result<(), Error> {
    let exists = !site.is_empty() && view.members.values().any(|member| member.placement.site == site);
    exists.then_some(()).ok_or_else(|| {
        refused(format!("no member is in the site {site:?}"), "quartet status lists the sites")
    })
}

/// Returns the next step of the switch-over between sites; `None` if none is under way.
pub(super) fn next_step(formed: &Formed, view: &MembershipView) -> Option<SwitchStep> {
    layout::next_step(&view.members, &view.voters, view.own, |node| has_caught_up(formed, view, node))
}

pub(super) async fn take(formed: &Formed, view: &MembershipView, step: SwitchStep) -> Result<(), Error> {
    match step {
        SwitchStep::Vote(new) => commit(formed, ChangeMembers::AddVoterIds(new), view.base).await,
        SwitchStep::Lead(node) => formed
            .raft
            .trigger()
            .transfer_leader(node)
            .await
            .map_err(|fatal| Error::Raft { why: fatal.to_string() }),
        SwitchStep::Retire(old) => {
            commit_keeping(formed, ChangeMembers::RemoveVoters(old), view.base, true).await
        }
        SwitchStep::Wait => Ok(()),
    }
}
