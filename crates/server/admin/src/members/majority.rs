//! Asks the voters before a node stops or is removed: those that remain must still form a majority.

use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::Tally;
use crate::client::Address;
use crate::nodes::{GetNode, KnownMember, Node, Role};

/// Checks that a majority remains if `node` stops, by asking the other voters for their status. `address` is the address of `node`.
///
/// # Errors
/// Returns a message that explains why the node must not stop, and what to do.
pub async fn check_stop(node: &Node, address: &Address) -> Result<(), String> {
    let tally = tally_at(node, address, |tally| tally.check_stop(node.node_id).is_ok()).await;
    objection(node, &tally).map_or(Ok(()), Err)
}

/// Lets `node` ask the other voters for their status, and counts the answers. It does not wait for the rest once the leader has answered
/// and the tally `is_enough`.
pub async fn tally_at(node: &Node, address: &Address, is_enough: impl Fn(&Tally) -> bool) -> Tally {
    let others =
        node.members.iter().filter(|member| member.node_id != node.node_id && may_vote(node, member));
    let others = Vec::from_iter(others.map(|voter| address.beside(voter.address.clone())));
    Address::wait_for_any(&others).await;
    let mut asked: FuturesUnordered<_> = others.iter().map(|other| other.ask_at_once(GetNode {})).collect();
    let mut answers = vec![node.clone()];
    loop {
        let tally = Tally::from_answers(&Vec::from_iter(&answers));
        // Only the leader knows who lags.
        if answers.iter().any(|answer| answer.role() == Role::Leader) && is_enough(&tally) {
            return tally;
        }
        match asked.next().await {
            Some(Ok(answer)) if answer.cluster_id == node.cluster_id => answers.push(answer),
            Some(_) => {}
            None => return tally,
        }
    }
}

/// Whether `member` votes as far as `node` knows, or may have got its vote since.
fn may_vote(node: &Node, member: &KnownMember) -> bool {
    !member.stays_learner
        || member.voter
        || node.voter_sets.iter().any(|set| set.nodes.contains(&member.node_id))
}

fn objection(node: &Node, tally: &Tally) -> Option<String> {
    // If the node serves, the others may only be slow to answer.
    let is_lost_already = !node.serving && tally.voters_missing_for_majority() > 0;
    if node.role() == Role::Forming || is_lost_already {
        return None;
    }
    let shortfall = tally.check_stop(node.node_id).err()?;
    Some(format!(
        "without {} nothing would be acknowledged: {shortfall}; --force stops it all the same (over HTTP: ?force=true)",
        node.name
    ))
}

#[cfg(test)]
mod tests {
    use super::super::tests::three;
    use super::*;

    /// Returns the reason why node-1 must not stop, if any, when neither of its peers answers.
    fn objection_alone(change: impl FnMut(&mut Node)) -> Option<String> {
        let [node, ..] = three(change).map(|member| member.status.expect("it answers"));
        objection(&node, &Tally::from_answers(&[&node]))
    }

    #[test]
    fn node_may_stop_if_its_disk_is_empty_or_the_quorum_is_already_lost() {
        assert_eq!(objection_alone(|node| node.set_role(Role::Forming)), None);
        assert_eq!(objection_alone(|node| node.serving = false), None);
        let told = objection_alone(|_| {}).expect("it serves");
        assert!(told.contains(
            "0 of 3 voters would serve, and 2 are needed; first bring back node-2, node-3; --force"
        ));
    }
}
