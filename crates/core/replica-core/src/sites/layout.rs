//! Which members vote, and the steps of a switch-over, as functions of a membership.

use alloc::collections::BTreeSet;

use quartet_broker::{Capability, Mutants, mutant};

use super::{MemberRecord, Members, Placement};
use crate::LeadRank;

/// How much a member is wanted as the leader.
#[must_use]
pub fn rank(placement: &Placement) -> LeadRank {
    match placement {
        Placement { is_witness: true, .. } => LeadRank::Witness,
        Placement { is_preferred: true, .. } => LeadRank::Preferred,
        Placement { .. } => LeadRank::Usual,
    }
}

/// Gives a member the place that its configuration names. The members of that site say whether it is a standby by now, so that no
/// file has to be edited after a promotion. A member that has a vote keeps it.
#[must_use]
pub fn place(
    mut member: MemberRecord,
    mut wish: Placement,
    is_voter: bool,
    members: &Members,
) -> MemberRecord {
    let neighbour = members.values().map(|other| &other.placement).find(|other| other.site == wish.site);
    wish.is_preferred = neighbour.is_some_and(|other| other.is_preferred);
    // A restore on a standby marks the others before it knows their sites.
    if member.placement.is_standby && member.placement.site.is_empty() {
        let is_near = neighbour.is_some_and(|other| !other.is_standby);
        member.placement.is_grouped &= !is_near && !wish.is_standby;
        (member.placement.is_standby, member.stays_learner) = (!is_near, !is_near);
    }
    wish.is_standby = member.placement.is_standby
        || !is_voter && neighbour.map_or(wish.is_standby, |other| other.is_standby);
    wish.is_grouped =
        wish.is_standby && neighbour.map_or(member.placement.is_grouped, |other| other.is_grouped);
    wish.was_learner = member.placement.was_learner;
    member.stays_learner |= wish.is_standby;
    member.predecessors = members.values().next().map(|other| other.predecessors.clone()).unwrap_or_default();
    MemberRecord { placement: wish, ..member }
}

/// Marks a site as the preferred one. If it is a standby, it also changes places with the main site, and so does the rest of its group.
pub fn promote(members: &mut Members, site: &str, cluster_version: u16, mutants: Mutants) {
    let remembers = Capability::RankedForks.is_in(cluster_version) && !mutant!(mutants, LayoutForgotten);
    let places = || members.values().map(|member| &member.placement);
    let is_grouped = places().find(|one| one.site == site && one.is_standby).map(|one| one.is_grouped);
    let is_main_spread =
        BTreeSet::from_iter(places().filter(|one| !one.is_standby).map(|one| &one.site)).len() > 1;
    for MemberRecord { placement, stays_learner, .. } in members.values_mut() {
        placement.is_preferred = placement.site == site;
        let Some(with_group) = is_grouped else { continue };
        if placement.is_preferred || (with_group && placement.is_grouped) {
            *stays_learner = core::mem::take(&mut placement.was_learner);
            (placement.is_standby, placement.is_grouped) = (false, false);
        } else if !placement.is_standby {
            (placement.is_grouped, placement.was_learner) =
                (remembers && is_main_spread, remembers && *stays_learner);
            (placement.is_standby, *stays_learner) = (true, true);
        }
    }
}

/// The next step of a switch-over.
#[derive(Debug, PartialEq, Eq)]
pub enum SwitchStep {
    /// These nodes of the new main site get votes.
    Vote(BTreeSet<u64>),
    /// This one leads.
    Lead(u64),
    /// These nodes of the old main site lose their votes.
    Retire(BTreeSet<u64>),
    /// Too few nodes of the new main site are ready.
    Wait,
}

/// `None` if no switch-over is under way. A member `is_ready` if it answers and has caught up. The others get their votes later.
pub fn next_step(
    members: &Members,
    voters: &BTreeSet<u64>,
    leader: u64,
    is_ready: impl Fn(u64) -> bool,
) -> Option<SwitchStep> {
    let those = |test: fn(&MemberRecord) -> bool| {
        members.iter().filter(move |(_, member)| test(member)).map(|(node, _)| *node)
    };
    let leaving =
        BTreeSet::from_iter(those(|member| member.placement.is_standby).filter(|node| voters.contains(node)));
    leaving.first()?;
    let ready = BTreeSet::from_iter(
        those(|member| !member.stays_learner).filter(|node| *node == leader || is_ready(*node)),
    );
    let best = ready.iter().filter_map(|node| Some((rank(&members.get(node)?.placement), *node))).min();
    Some(match best {
        None | Some((LeadRank::Witness, _)) => SwitchStep::Wait,
        Some(_) if !ready.is_subset(voters) => SwitchStep::Vote(&ready - voters),
        Some(_) if 2 * ready.len() <= voters.len() - leaving.len() => SwitchStep::Wait,
        Some((_, node)) if leaving.contains(&leader) => SwitchStep::Lead(node),
        Some(_) => SwitchStep::Retire(leaving),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn promote(members: &mut Members, site: &str) {
        super::promote(members, site, quartet_broker::NEWEST_CLUSTER_VERSION, Mutants::default());
    }

    fn wish(site: &str, is_standby: bool) -> Placement {
        Placement { site: site.to_owned(), is_standby, ..Placement::default() }
    }

    /// Nodes 1 to 3 are in the site `a`, and 4 to 6 in the standby site `b`.
    fn two_sites() -> Members {
        let member = |node| {
            place(
                MemberRecord::default(),
                wish(if node < 4 { "a" } else { "b" }, node >= 4),
                false,
                &Members::new(),
            )
        };
        (1..=6).map(|node| (node, member(node))).collect()
    }

    fn run(members: &Members, (voters, leader): &mut (BTreeSet<u64>, u64), steps: usize) {
        for _ in 0..steps {
            match next_step(members, voters, *leader, |_| true) {
                Some(SwitchStep::Vote(new)) => voters.extend(new),
                Some(SwitchStep::Lead(node)) => *leader = node,
                Some(SwitchStep::Retire(old)) => *voters = &*voters - &old,
                Some(SwitchStep::Wait) | None => {}
            }
            assert!(voters.contains(leader));
        }
    }

    #[test]
    fn any_leader_finishes_a_switch_over_or_takes_it_back_from_any_step() {
        for (done, (site, expected)) in
            (0..4).flat_map(|done| [(done, ("a", [1, 2, 3])), (done, ("b", [4, 5, 6]))])
        {
            let (mut members, mut raft) = (two_sites(), (BTreeSet::from([1, 2, 3]), 2));
            promote(&mut members, "b");
            run(&members, &mut raft, done);
            promote(&mut members, site);
            for leader in &raft.0 {
                let mut raft = (raft.0.clone(), *leader);
                run(&members, &mut raft, 3);
                assert_eq!(raft.0, expected.into());
            }
        }
    }

    #[test]
    fn rooms_and_learners_are_as_before_after_a_tour_of_two_standby_sites() {
        let mut members = Members::new();
        for (node, site) in (1..).zip(["a", "a", "b", "office", "west", "north"]) {
            let member = MemberRecord { stays_learner: node == 2, ..MemberRecord::default() };
            members.insert(node, place(member, wish(site, node > 4), false, &members));
        }
        promote(&mut members, "a");
        let before = members.clone();
        ["west", "north", "b", "a"].into_iter().for_each(|site| promote(&mut members, site));
        assert_eq!(members, before);
    }

    #[test]
    fn a_new_node_follows_its_site_and_not_its_old_file() {
        let mut members = two_sites();
        promote(&mut members, "b");
        let stands_by = |site, is_standby, is_voter| {
            place(MemberRecord::default(), wish(site, is_standby), is_voter, &members).stays_learner
        };
        assert!(stands_by("a", false, false) && stands_by("c", true, false));
        assert!(!stands_by("b", true, false) && !stands_by("c", true, true));
    }
}
