//! Computes from the membership which members vote, and the next step of a switch-over (a planned move of the votes to a standby site).

use alloc::collections::BTreeSet;

use quartet_broker::{Mutants, mutant};

use super::{MemberRecord, Members, Placement};
use crate::LeadRank;

/// Returns a member's priority for becoming the leader.
#[must_use]
pub fn rank(placement: &Placement) -> LeadRank {
    match placement {
        Placement { is_witness: true, .. } => LeadRank::Witness,
        Placement { is_preferred: true, .. } => LeadRank::Preferred,
        Placement { .. } => LeadRank::Usual,
    }
}

/// Returns `member` with the site and role from its configuration. If its site already has members, it is a standby (a non-voting backup)
/// when they are, so that no file has to be edited after a site failover. A voter keeps its vote.
#[must_use]
pub fn with_placement(
    mut member: MemberRecord,
    mut configured: Placement,
    is_voter: bool,
    members: &Members,
) -> MemberRecord {
    let neighbour =
        members.values().map(|other| &other.placement).find(|other| other.site == configured.site);
    configured.is_preferred = neighbour.is_some_and(|other| other.is_preferred);
    // Restoring a backup on a standby node marks all other members as standbys, because their sites are not known yet. Now that this
    // member's site is known, clear the mark if that is a main site.
    if member.placement.is_standby && member.placement.site.is_empty() {
        let is_near = neighbour.is_some_and(|other| !other.is_standby);
        member.placement.is_grouped &= !is_near && !configured.is_standby;
        (member.placement.is_standby, member.stays_learner) = (!is_near, !is_near);
    }
    configured.is_standby = member.placement.is_standby
        || !is_voter && neighbour.map_or(configured.is_standby, |other| other.is_standby);
    configured.is_grouped =
        configured.is_standby && neighbour.map_or(member.placement.is_grouped, |other| other.is_grouped);
    configured.was_learner = member.placement.was_learner;
    member.stays_learner |= configured.is_standby;
    member.predecessors = members.values().next().map(|other| other.predecessors.clone()).unwrap_or_default();
    MemberRecord { placement: configured, ..member }
}

/// Makes `site` the preferred site for the leader. If it is a standby (non-voting) site, it becomes the main site, and the old main site
/// becomes a standby. Sites that once voted together with `site` are promoted with it.
pub fn promote(members: &mut Members, site: &str, mutants: Mutants) {
    let remembers = !mutant!(mutants, LayoutForgotten);
    let placements = || members.values().map(|member| &member.placement);
    let is_grouped = placements()
        .find(|placement| placement.site == site && placement.is_standby)
        .map(|placement| placement.is_grouped);
    let is_main_spread = BTreeSet::from_iter(
        placements().filter(|placement| !placement.is_standby).map(|placement| &placement.site),
    )
    .len()
        > 1;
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

/// The next step of a switch-over, which moves the votes and the leadership to a standby site.
#[derive(Debug, PartialEq, Eq)]
pub enum SwitchStep {
    /// These nodes of the new main site get votes.
    Vote(BTreeSet<u64>),
    /// Transfer the leadership to this node.
    Lead(u64),
    /// These nodes of the old main site lose their votes.
    Retire(BTreeSet<u64>),
    /// Too few nodes of the new main site are ready.
    Wait,
}

/// Returns the next step of the switch-over to another site, or `None` if none is in progress. A member `is_ready` if it answers and has
/// caught up. Members that are not ready get their votes later.
pub fn next_step(
    members: &Members,
    voters: &BTreeSet<u64>,
    leader: u64,
    is_ready: impl Fn(u64) -> bool,
) -> Option<SwitchStep> {
    let nodes_where = |test: fn(&MemberRecord) -> bool| {
        members.iter().filter(move |(_, member)| test(member)).map(|(node, _)| *node)
    };
    let leaving = BTreeSet::from_iter(
        nodes_where(|member| member.placement.is_standby).filter(|node| voters.contains(node)),
    );
    leaving.first()?;
    let ready = BTreeSet::from_iter(
        nodes_where(|member| !member.stays_learner).filter(|node| *node == leader || is_ready(*node)),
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
        super::promote(members, site, Mutants::default());
    }

    fn configured(site: &str, is_standby: bool) -> Placement {
        Placement { site: site.to_owned(), is_standby, ..Placement::default() }
    }

    /// Nodes 1 to 3 are in the site `a`, and 4 to 6 in the standby site `b`.
    fn two_sites() -> Members {
        let member = |node| {
            with_placement(
                MemberRecord::default(),
                configured(if node < 4 { "a" } else { "b" }, node >= 4),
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
    fn any_leader_can_finish_or_reverse_a_site_switch_over_from_any_step() {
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
    fn member_roles_are_restored_after_switching_to_standby_sites_and_back() {
        let mut members = Members::new();
        for (node, site) in (1..).zip(["a", "a", "b", "office", "west", "north"]) {
            let member = MemberRecord { stays_learner: node == 2, ..MemberRecord::default() };
            members.insert(node, with_placement(member, configured(site, node > 4), false, &members));
        }
        promote(&mut members, "a");
        let before = members.clone();
        ["west", "north", "b", "a"].into_iter().for_each(|site| promote(&mut members, site));
        assert_eq!(members, before);
    }

    #[test]
    fn new_node_takes_its_standby_role_from_its_site_rather_than_its_configuration() {
        let mut members = two_sites();
        promote(&mut members, "b");
        let stands_by = |site, is_standby, is_voter| {
            with_placement(MemberRecord::default(), configured(site, is_standby), is_voter, &members)
                .stays_learner
        };
        assert!(stands_by("a", false, false) && stands_by("c", true, false));
        assert!(!stands_by("b", true, false) && !stands_by("c", true, true));
    }
}
