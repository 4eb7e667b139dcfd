//! The rules for the sites of members, as pure functions on a membership.

use std::collections::{BTreeMap, BTreeSet};

use quartet_raft_log::{MemberRecord, Placement};
use quartet_replica_core::LeadRank;

pub(crate) type Members = BTreeMap<u64, MemberRecord>;

pub(crate) fn rank(placement: &Placement) -> LeadRank {
    match placement {
        Placement { is_witness: true, .. } => LeadRank::Witness,
        Placement { is_preferred: true, .. } => LeadRank::Preferred,
        Placement { .. } => LeadRank::Usual,
    }
}

/// Gives a member the place that its configuration names. The members of that site say whether it is a standby by now, so that no
/// file has to be edited after a promotion. A member that has a vote keeps it.
pub(super) fn place(
    mut member: MemberRecord,
    mut wish: Placement,
    is_voter: bool,
    members: &Members,
) -> MemberRecord {
    let neighbour = members.values().map(|other| &other.placement).find(|other| other.site == wish.site);
    wish.is_preferred = neighbour.is_some_and(|other| other.is_preferred);
    wish.is_standby = member.placement.is_standby
        || !is_voter && neighbour.map_or(wish.is_standby, |other| other.is_standby);
    member.stays_learner |= wish.is_standby;
    member.predecessors = members.values().next().map(|other| other.predecessors.clone()).unwrap_or_default();
    MemberRecord { placement: wish, ..member }
}

/// The next step of a switch-over.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SwitchStep {
    /// These nodes of the new main site get votes.
    Vote(BTreeSet<u64>),
    /// This one leads.
    Lead(u64),
    /// These nodes of the old main site lose their votes.
    Retire(BTreeSet<u64>),
}

/// `None` if no switch-over is under way.
pub(super) fn next_step(members: &Members, voters: &BTreeSet<u64>, leader: u64) -> Option<SwitchStep> {
    let those = |test: &dyn Fn(&MemberRecord) -> bool| {
        BTreeSet::from_iter(members.iter().filter(|(_, member)| test(member)).map(|(node, _)| *node))
    };
    let (leaving, main) =
        (&those(&|member| member.placement.is_standby) & voters, those(&|member| !member.stays_learner));
    let best =
        main.iter().min_by_key(|node| rank(&members[node].placement)).filter(|_| !leaving.is_empty())?;
    Some(if !main.is_subset(voters) {
        SwitchStep::Vote(&main - voters)
    } else if leaving.contains(&leader) {
        SwitchStep::Lead(*best)
    } else {
        SwitchStep::Retire(leaving)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::roster::promote;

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
            match next_step(members, voters, *leader) {
                Some(SwitchStep::Vote(new)) => voters.extend(new),
                Some(SwitchStep::Lead(node)) => *leader = node,
                Some(SwitchStep::Retire(old)) => *voters = &*voters - &old,
                None => {}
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
