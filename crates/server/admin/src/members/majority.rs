//! Checks whether a node may stop: the remaining voters must still form a majority.

use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::old_releases;
use crate::client::{Address, Error};
use crate::nodes::{Drain, Draining, GetNode, KnownMember, Node, Role};

/// Asks a node to stop gracefully. A node older than 0.5.0 is stopped only with `force`: it allows no rolling upgrade, and may not check
/// that a majority remains.
///
/// # Errors
/// Fails if the node does not answer, or refuses to stop.
pub async fn drain(address: &Address, force: bool) -> Result<Draining, Error> {
    if !force && let Some(why) = old_releases::objection(&address.ask(GetNode {}).await?) {
        return Err(Error::Declined(format!(
            "{why}; --force stops it all the same (over HTTP: ?force=true)"
        )));
    }
    address.ask(Drain { force }).await
}

/// Checks that a majority remains if `node` stops, by asking the other voters for their status. `address` is the address of `node`.
///
/// # Errors
/// Returns a message that explains why the node must not stop, and what to do.
pub async fn check_stop(node: &Node, address: &Address) -> Result<(), String> {
    let others = other_voters(node).map(|voter| address.beside(voter.address.clone()));
    let mut asked: FuturesUnordered<_> = others.map(async |other| other.ask(GetNode {}).await).collect();
    let mut answers = Vec::new();
    while !Votes::of(node, &answers).are_enough() {
        let Some(answer) = asked.next().await else { break };
        answers.extend(answer);
    }
    Votes::of(node, &answers).objection().map_or(Ok(()), Err)
}

fn other_voters(node: &Node) -> impl Iterator<Item = &KnownMember> {
    node.members.iter().filter(|member| member.voter && member.node_id != node.node_id)
}

/// A tally of the voters that would remain if `node` stopped.
struct Votes<'a> {
    node: &'a Node,
    voters: usize,
    /// Number of other voters that answered.
    present: usize,
    /// Names of the other voters that are unreachable, not serving, stopping, or have a hanging disk.
    missing: Vec<&'a str>,
    /// The most of the other good voters that one of them could lead, itself included.
    left: usize,
}

impl<'a> Votes<'a> {
    fn of(node: &'a Node, answers: &[Node]) -> Self {
        let answer = |voter: &KnownMember| {
            answers
                .iter()
                .find(|answer| answer.node_id == voter.node_id && answer.cluster_id == node.cluster_id)
        };
        let missing = other_voters(node).filter(|voter| !answer(voter).is_some_and(Node::is_dependable));
        let good =
            Vec::from_iter(other_voters(node).filter_map(answer).filter(|other| other.is_dependable()));
        Self {
            node,
            left: good.iter().map(|leader| leader.reaches(&good)).max().unwrap_or(0),
            voters: node.members.iter().filter(|member| member.voter).count(),
            present: other_voters(node).filter_map(answer).count(),
            missing: missing.map(|voter| voter.name.as_str()).collect(),
        }
    }

    fn majority(&self) -> usize {
        self.voters / 2 + 1
    }

    /// Whether the cluster keeps its quorum without the node. Also true for a single-node cluster, whose operator expects the outage.
    fn are_enough(&self) -> bool {
        let has_vote = self.node.role() != Role::Forming && other_voters(self.node).count() < self.voters;
        !has_vote || self.node.members.len() == 1 || self.left >= self.majority()
    }

    fn objection(&self) -> Option<String> {
        let is_lost_already = !self.node.serving && self.present + 1 < self.majority();
        if self.are_enough() || is_lost_already {
            return None;
        }
        let (name, left, voters, majority) = (&self.node.name, self.left, self.voters, self.majority());
        let remedy = match self.missing.join(", ") {
            missing if missing.is_empty() && left < self.present => {
                "first mend the network between the other voters".to_owned()
            }
            missing if missing.is_empty() => "it takes three voters to spare one".to_owned(),
            missing => format!("first bring back {missing}"),
        };
        Some(format!(
            "without {name} nothing would be acknowledged: {left} of {voters} voters would serve, and {majority} are needed; {remedy}; \
             --force stops it all the same (over HTTP: ?force=true)"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::three;
    use super::*;
    use crate::alarms::{Alarm, AlarmKind};

    /// Returns the reason why node-1 must not stop, if any, when `others` of its two peers answer.
    fn objection(others: usize, change: impl FnMut(&mut Node)) -> Option<String> {
        let nodes = three(change).map(|member| member.status.expect("it answers"));
        Votes::of(&nodes[0], &nodes[1..=others]).objection()
    }

    #[test]
    fn node_may_stop_only_if_the_remaining_healthy_voters_are_a_majority() {
        assert_eq!(objection(2, |_| {}), None);
        let told = objection(1, |_| {}).expect("node-3 is down");
        assert!(
            told.contains("1 of 3 voters would serve, and 2 are needed; first bring back node-3; --force"),
            "{told}"
        );
        let changes: [fn(&mut Node); 5] = [
            |node| node.serving = false,
            |node| node.alarms.push(Alarm::new(AlarmKind::Stopping, "", "", "")),
            |node| node.alarms.push(Alarm::new(AlarmKind::DiskHangs, "", "", "")),
            |node| node.cluster_id = "beef".into(),
            |node| node.node_id = 0,
        ];
        for change in changes {
            let of_third = |node: &mut Node| {
                if node.node_id == 3 {
                    change(node)
                }
            };
            assert_eq!(objection(2, of_third).as_ref(), Some(&told));
        }
        let drops = |node: &mut Node| node.alarms.push(Alarm::new(AlarmKind::MessagesDropped, "", "", ""));
        assert_eq!(objection(2, drops), None, "a full queue holds up no restart");
    }

    #[test]
    fn node_may_not_stop_if_the_others_cannot_talk_without_it() {
        let third_cannot_call = |peer: &str| {
            objection(2, |node| {
                node.alarms
                    .extend((node.node_id == 3).then(|| Alarm::new(AlarmKind::PeerUnreachable, peer, "", "")))
            })
        };
        assert!(third_cannot_call("node-2").is_some_and(|told| told.contains("first mend the network")));
        assert_eq!(third_cannot_call("node-1"), None);
    }

    #[test]
    fn node_may_stop_if_it_has_no_vote_is_alone_or_quorum_is_already_lost() {
        assert_eq!(objection(0, |node| node.members[0].voter = false), None, "a learner");
        assert_eq!(objection(0, |node| node.set_role(Role::Forming)), None, "an empty disk");
        assert_eq!(objection(0, |node| node.members.truncate(1)), None, "the only node");
        assert_eq!(objection(0, |node| node.serving = false), None, "there is no majority as it is");
        assert!(objection(0, |_| {}).is_some(), "it serves, so the others may only be slow to answer");
        assert!(
            objection(1, |node| node.members.truncate(2)).is_some_and(|told| told.contains("three voters"))
        );
    }
}
