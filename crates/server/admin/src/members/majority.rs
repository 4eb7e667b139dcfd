//! Whether a node may stop: the other voters have to stay a majority.

use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::old_releases;
use crate::client::{Address, Error};
use crate::nodes::{Drain, Draining, GetNode, KnownMember, Node, Role};

/// Asks a node to stop gracefully. A release before 0.5.0 needs `force`: it has no rolling upgrade, and may not check the majority.
///
/// # Errors
/// Why there is no answer, or why it does not stop.
pub async fn drain(address: &Address, force: bool) -> Result<Draining, Error> {
    if !force && let Some(why) = old_releases::objection(&address.ask(GetNode {}).await?) {
        return Err(Error::Declined(format!(
            "{why}; --force stops it all the same (over HTTP: ?force=true)"
        )));
    }
    address.ask(Drain { force }).await
}

/// Asks the other voters, until enough of them have answered. `address` is that of `node`.
///
/// # Errors
/// Why the node must not stop, and what to do.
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

/// The votes that are left without a node.
struct Votes<'a> {
    node: &'a Node,
    voters: usize,
    /// Other voters that answer.
    present: usize,
    /// Other voters that a majority cannot count on.
    missing: Vec<&'a str>,
}

impl<'a> Votes<'a> {
    fn of(node: &'a Node, answers: &[Node]) -> Self {
        let answer = |voter: &KnownMember| {
            answers
                .iter()
                .find(|answer| answer.node_id == voter.node_id && answer.cluster_id == node.cluster_id)
        };
        let missing = other_voters(node).filter(|voter| !answer(voter).is_some_and(Node::is_dependable));
        Self {
            node,
            voters: node.members.iter().filter(|member| member.voter).count(),
            present: other_voters(node).filter_map(answer).count(),
            missing: missing.map(|voter| voter.name.as_str()).collect(),
        }
    }

    fn majority(&self) -> usize {
        self.voters / 2 + 1
    }

    fn left(&self) -> usize {
        other_voters(self.node).count() - self.missing.len()
    }

    /// Whether the cluster goes on without the node. Whoever stops the only node of a cluster knows that it does not.
    fn are_enough(&self) -> bool {
        let has_vote = self.node.role() != Role::Forming && other_voters(self.node).count() < self.voters;
        !has_vote || self.node.members.len() == 1 || self.left() >= self.majority()
    }

    fn objection(&self) -> Option<String> {
        let is_lost_already = !self.node.serving && self.present + 1 < self.majority();
        if self.are_enough() || is_lost_already {
            return None;
        }
        let (name, left, voters, majority) = (&self.node.name, self.left(), self.voters, self.majority());
        let remedy = match self.missing.join(", ") {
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

    /// The objection to a stop of node-1, if it and so many others answer.
    fn objection(others: usize, change: impl FnMut(&mut Node)) -> Option<String> {
        let nodes = three(change).map(|member| member.status.expect("it answers"));
        Votes::of(&nodes[0], &nodes[1..=others]).objection()
    }

    #[test]
    fn only_voters_that_serve_and_stay_count() {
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
    fn a_node_that_takes_nothing_away_may_stop() {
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
