//! [`Tally`] says which voters can commit together. The status, `drain`, `remove`, `replace` and `wait --can-stop` all ask it.
//!
//! A voter counts only if a node has answered with its Raft id. So an empty disk under its name, or another node at its address, does not.

use std::fmt;

use super::{Member, best_informed};
use crate::alarms::AlarmKind;
use crate::nodes::{KnownMember, Node, Role};

/// What a member can do for a commit. The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Absent,
    DiskHangs,
    /// It has not confirmed what the leader sent seconds ago.
    Behind,
    /// From here on, the member confirms entries now.
    Stopping,
    /// From here on, it also keeps running.
    NotServing,
    Good,
}

#[derive(Clone, Debug)]
struct Counted {
    node_id: u64,
    name: String,
    condition: Condition,
    /// The names of the members that it cannot call.
    cut_from: Vec<String>,
}

/// The condition of each member, and who votes.
#[derive(Clone, Debug)]
pub struct Tally {
    members: Vec<Counted>,
    /// A commit needs a majority of each of these sets. There are several while the members change.
    voter_sets: Vec<Vec<u64>>,
}

/// Why too few voters would be left after an operator's step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    left: usize,
    voters: usize,
    remedy: String,
}

impl Tally {
    /// Counts the `answers` of one cluster's nodes. The leader's answer, or else that with the newest log, says who the members are.
    pub(super) fn from_answers(answers: &[&Node]) -> Self {
        let Some(informed) = best_informed(answers.iter().copied()) else {
            return Self { members: Vec::new(), voter_sets: Vec::new() };
        };
        let voters = informed.members.iter().filter(|known| known.voter).map(|known| known.node_id);
        let mut voter_sets = vec![Vec::from_iter(voters)];
        voter_sets.extend(informed.voter_sets.iter().map(|set| set.nodes.clone()));
        voter_sets.retain(|set| !set.is_empty());
        Self {
            members: informed.members.iter().map(|known| Counted::for_member(known, answers)).collect(),
            voter_sets,
        }
    }

    /// Counts the answers that [`ask`](super::ask) has gathered.
    pub fn from_members(members: &[Member]) -> Self {
        Self::from_answers(&Vec::from_iter(members.iter().flat_map(|member| &member.status)))
    }

    /// How many voters must return until a majority answers.
    pub(super) fn voters_missing_for_majority(&self) -> usize {
        let missing_in = |set: &Vec<u64>| {
            let present = self.members_in(set).filter(|voter| voter.condition != Condition::Absent);
            majority(set).saturating_sub(present.count())
        };
        self.voter_sets.iter().map(missing_in).max().unwrap_or(0)
    }

    /// Why the voters cannot commit now, with a phrase for each that is at fault. `None` if they can.
    pub(super) fn reasons_for_stall(&self) -> Option<Vec<String>> {
        let short = self
            .voter_sets
            .iter()
            .find(|set| self.largest_reachable_count(set, Condition::Stopping) < majority(set))?;
        let at_fault = self.members_in(short).filter(|voter| voter.condition < Condition::Stopping);
        let mut causes = Vec::from_iter(at_fault.map(Counted::describe_fault));
        if self.has_network_cut(short) {
            causes.push("some voters cannot call each other".to_owned());
        }
        Some(causes)
    }

    /// A phrase for each voter that lags behind the leader although it serves. Nothing else in its status shows that yet.
    pub(super) fn describe_lagging_voters(&self, members: &[Member]) -> Vec<String> {
        let serves = |voter: &Counted| {
            members.iter().any(|member| member.name == voter.name && member.voter && member.serving())
        };
        let lagging =
            self.members.iter().filter(|voter| voter.condition == Condition::Behind && serves(voter));
        lagging.map(Counted::describe_fault).collect()
    }

    /// How many good voters can be lost, whichever they are, so that one of the rest still reaches a majority.
    pub(super) fn tolerated_losses(&self) -> usize {
        let tolerated_in = |set: &Vec<u64>| {
            let mut groups = self.reachable_count_per_voter(set, Condition::Good);
            groups.sort_by(|a, b| b.cmp(a));
            // At worst, those that reach the most are lost, and the next one has counted on all of them.
            let survived = (0..).zip(groups).take_while(|(lost, reached)| *reached >= majority(set) + lost);
            survived.count().saturating_sub(1)
        };
        self.voter_sets.iter().map(tolerated_in).min().unwrap_or(0)
    }

    /// Whether the cluster keeps serving if the members with these names are lost.
    pub(super) fn survives_loss_of(&self, names: &[String]) -> bool {
        let lost = self.members.iter().filter(|member| names.contains(&member.name));
        self.check_majority_without(&Vec::from_iter(lost.map(|member| member.node_id))).is_ok()
    }

    /// Checks that the cluster keeps serving while a member is stopped. A cluster of one passes, since its operator expects the outage.
    ///
    /// # Errors
    /// Says what is missing.
    pub fn check_stop(&self, node_id: u64) -> Result<(), Shortfall> {
        let has_vote = self.voter_sets.iter().any(|set| set.contains(&node_id));
        if !has_vote || self.members.len() == 1 { Ok(()) } else { self.check_majority_without(&[node_id]) }
    }

    /// Checks that the voters `remaining` can commit after the voter `removed` has left for good.
    ///
    /// # Errors
    /// Says what is missing.
    pub fn check_removal(&self, removed: u64, remaining: &[u64]) -> Result<(), Shortfall> {
        let helps = self.members_in(&[removed]).any(|voter| voter.condition >= Condition::Stopping);
        // Removing a voter that confirms nothing makes nothing worse. That must stay possible while the others do not serve.
        self.check_majority_remains(
            remaining,
            &[],
            if helps { Condition::Good } else { Condition::NotServing },
        )
    }

    fn check_majority_without(&self, lost: &[u64]) -> Result<(), Shortfall> {
        self.voter_sets.iter().try_for_each(|set| self.check_majority_remains(set, lost, Condition::Good))
    }

    /// Checks that a majority of `set` is left without `lost`, each in the condition `least` or better.
    fn check_majority_remains(&self, set: &[u64], lost: &[u64], least: Condition) -> Result<(), Shortfall> {
        let rest = Vec::from_iter(set.iter().copied().filter(|voter| !lost.contains(voter)));
        let left = self.largest_reachable_count(&rest, least);
        if left >= majority(set) {
            return Ok(());
        }
        let unfit = self.members_in(&rest).filter(|voter| voter.condition < least);
        let unfit = Vec::from_iter(unfit.map(Counted::name_with_reason));
        let remedy = if !unfit.is_empty() {
            format!("first bring back {}", unfit.join(", "))
        } else if self.has_network_cut(&rest) {
            "first mend the network between the other voters".to_owned()
        } else {
            "it takes three voters to spare one".to_owned()
        };
        Err(Shortfall { left, voters: set.len(), remedy })
    }

    fn members_in<'a>(&'a self, set: &'a [u64]) -> impl Iterator<Item = &'a Counted> {
        self.members.iter().filter(|member| set.contains(&member.node_id))
    }

    /// For each voter of `set` in the condition `least` or better: how many such voters it could lead, itself included.
    fn reachable_count_per_voter(&self, set: &[u64], least: Condition) -> Vec<usize> {
        let fit = Vec::from_iter(self.members_in(set).filter(|voter| voter.condition >= least));
        fit.iter().map(|leader| fit.iter().filter(|other| leader.can_talk_with(other)).count()).collect()
    }

    fn largest_reachable_count(&self, set: &[u64], least: Condition) -> usize {
        self.reachable_count_per_voter(set, least).into_iter().max().unwrap_or(0)
    }

    /// Whether two voters of `set` answer, and cannot talk with each other.
    fn has_network_cut(&self, set: &[u64]) -> bool {
        let groups = self.reachable_count_per_voter(set, Condition::DiskHangs);
        groups.iter().any(|reached| *reached < groups.len())
    }
}

fn majority(set: &[u64]) -> usize {
    set.len() / 2 + 1
}

impl Counted {
    fn for_member(known: &KnownMember, answers: &[&Node]) -> Self {
        let runs = |node: &Node| !matches!(node.role(), Role::Forming | Role::Stopped);
        let answer = answers.iter().find(|node| node.node_id == known.node_id && runs(node));
        let condition = match answer {
            None => Condition::Absent,
            Some(node) if node.has(AlarmKind::DiskHangs) => Condition::DiskHangs,
            Some(_) if known.is_behind => Condition::Behind,
            Some(node) if node.is_stopping() => Condition::Stopping,
            Some(node) if !node.serving => Condition::NotServing,
            Some(_) => Condition::Good,
        };
        let alarms = answer.iter().flat_map(|node| &node.alarms);
        let cuts = alarms.filter(|alarm| alarm.kind() == AlarmKind::PeerUnreachable);
        let cut_from = cuts.map(|alarm| alarm.subject.clone()).collect();
        Self { node_id: known.node_id, name: known.name.clone(), condition, cut_from }
    }

    fn can_talk_with(&self, other: &Self) -> bool {
        !self.cut_from.contains(&other.name) && !other.cut_from.contains(&self.name)
    }

    fn describe_fault(&self) -> String {
        format!("{} {}", self.name, self.condition.phrase())
    }

    fn name_with_reason(&self) -> String {
        match self.condition {
            Condition::Absent => self.name.clone(),
            condition => format!("{} (it {})", self.name, condition.phrase()),
        }
    }
}

impl Condition {
    fn phrase(self) -> &'static str {
        match self {
            Self::Absent => "is down",
            Self::DiskHangs => "has a disk that hangs",
            Self::Behind => "lags behind the leader",
            Self::Stopping => "is stopping",
            Self::NotServing => "does not serve",
            Self::Good => "serves",
        }
    }
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { left, voters, remedy } = self;
        write!(f, "{left} of {voters} voters would serve, and {} are needed; {remedy}", voters / 2 + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{cluster_of, three};
    use super::*;
    use crate::alarms::Alarm;

    /// Three voters, of which node-2 leads. `change` gets the status of each node.
    fn tally(change: impl FnMut(&mut Node)) -> Tally {
        Tally::from_members(&three(change))
    }

    fn with_third(change: fn(&mut Node)) -> Tally {
        tally(|node| {
            if node.node_id == 3 {
                change(node);
            }
        })
    }

    fn alarm(node: &mut Node, kind: AlarmKind, subject: &str) {
        node.alarms.push(Alarm::new(kind, subject, "", ""));
    }

    #[test]
    fn stop_and_removal_of_a_good_voter_are_refused_beside_the_same_faults() {
        assert_eq!([tally(|_| {}).check_stop(1), tally(|_| {}).check_removal(1, &[2, 3])], [Ok(()), Ok(())]);
        let faults = [
            (with_third(|node| node.node_id = 1), "node-3"),
            (with_third(|node| node.set_role(Role::Forming)), "node-3"),
            (with_third(|node| alarm(node, AlarmKind::DiskHangs, "")), "node-3 (it has a disk that hangs)"),
            (
                tally(|node| node.members[2].is_behind = node.node_id == 2),
                "node-3 (it lags behind the leader)",
            ),
            (with_third(|node| alarm(node, AlarmKind::Stopping, "")), "node-3 (it is stopping)"),
            (with_third(|node| node.serving = false), "node-3 (it does not serve)"),
        ];
        for (tally, named) in faults {
            let said = |checked: Result<(), Shortfall>| checked.expect_err(named).to_string();
            let remedy = format!("voters would serve, and 2 are needed; first bring back {named}");
            assert_eq!(said(tally.check_stop(1)), format!("1 of 3 {remedy}"));
            assert_eq!(said(tally.check_removal(1, &[2, 3])), format!("1 of 2 {remedy}"));
            assert_eq!([tally.check_stop(3), tally.check_removal(3, &[1, 2])], [Ok(()), Ok(())], "{named}");
            assert_eq!((tally.tolerated_losses(), tally.reasons_for_stall()), (0, None), "{named}");
        }
        let drops = tally(|node| alarm(node, AlarmKind::MessagesDropped, ""));
        assert_eq!(drops.check_stop(1), Ok(()), "a full queue holds up no restart");
    }

    #[test]
    fn dead_voter_may_be_removed_although_the_others_do_not_serve() {
        let tally = tally(|node| {
            node.serving = false;
            if node.node_id == 3 {
                node.set_role(Role::Stopped);
            }
        });
        assert_eq!(tally.check_removal(3, &[1, 2]), Ok(()));
    }

    #[test]
    fn node_may_not_stop_if_the_others_cannot_talk_without_it() {
        let tally = with_third(|node| alarm(node, AlarmKind::PeerUnreachable, "node-1"));
        assert!(tally.check_stop(2).is_err_and(|why| why.to_string().contains("first mend the network")));
        assert_eq!([tally.check_stop(1), tally.check_stop(3)], [Ok(()), Ok(())]);
    }

    #[test]
    fn learner_and_only_node_may_stop_but_not_one_of_two_voters() {
        assert_eq!(tally(|node| node.members[0].voter = false).check_stop(1), Ok(()));
        assert_eq!(tally(|node| node.members.truncate(1)).check_stop(1), Ok(()));
        let of_two = tally(|node| node.members.truncate(2)).check_stop(1);
        assert!(of_two.is_err_and(|why| why.to_string().ends_with("it takes three voters to spare one")));
    }

    #[test]
    fn voters_that_answer_are_stalled_if_a_majority_needs_one_that_confirms_nothing() {
        let tally = tally(|node| {
            node.voter_sets = vec![crate::sites::VoterSet { nodes: vec![2, 3] }];
            if node.node_id == 3 {
                alarm(node, AlarmKind::DiskHangs, "");
            }
        });
        assert_eq!(
            (tally.voters_missing_for_majority(), tally.reasons_for_stall()),
            (0, Some(vec!["node-3 has a disk that hangs".into()]))
        );
    }

    #[test]
    fn cut_lines_between_followers_reduce_the_fault_tolerance() {
        let tolerated = |voters: u64, cuts: &[(u64, u64)]| {
            let members = cluster_of(voters, |node| {
                for (from, to) in cuts {
                    if *from == node.node_id {
                        alarm(node, AlarmKind::PeerUnreachable, &format!("node-{to}"));
                    }
                }
            });
            Tally::from_members(&members).tolerated_losses()
        };
        assert_eq!([tolerated(3, &[]), tolerated(3, &[(2, 3)])], [1, 0]);
        assert_eq!([tolerated(5, &[(2, 3)]), tolerated(5, &[(2, 3), (2, 4)])], [2, 1]);
        assert_eq!(tolerated(5, &[(2, 4), (2, 5), (3, 4), (3, 5)]), 0);
    }
}
