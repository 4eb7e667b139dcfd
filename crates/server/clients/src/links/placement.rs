//! Decides when this node tries to take over a link (a bridge to another system), so that the nodes do not all try at once.

use std::time::Duration;

use quartet_broker::{LinkView, NodeId, text_digest};
use quartet_replica::{Role, Status};

/// The time that each node gets to claim an unowned link before the next node tries.
const TURN: Duration = Duration::from_secs(1);

/// Returns how long this node should wait before it claims the link, or `None` if it should not claim it. `silence` is the time after which
/// an unresponsive node counts as gone. With `has_failed`, this node recently failed to run the link, and so tries last.
pub(super) fn wait(
    link: &LinkView,
    status: &Status,
    silence: Duration,
    has_failed: bool,
) -> Option<Duration> {
    let own = status.origin.filter(|_| status.serving.is_yes() && !link.link.paused)?;
    let able = || status.members.iter().filter(|member| !member.placement.is_witness && !member.stands_by());
    able().find(|member| member.node == own.node)?;
    if let Some(runner) = link.runner.filter(|runner| runner.origin() != own) {
        // Another node runs the link. Only the leader takes it over, because only the leader notices an unresponsive node long before it is
        // declared down.
        let member = status.members.iter().find(|member| member.node == runner.node)?;
        return (status.role == Role::Leader && member.silent.is_none_or(|silent| silent > silence))
            .then_some(TURN);
    }
    // Each link has its own order of nodes, so that links spread over the cluster.
    let weight = |node: NodeId| text_digest(&format!("{}/{}", link.name.as_str(), node.0));
    let live = able().filter(|member| member.boot.is_some_and(|(_, alive)| alive));
    Some(live.filter(|member| has_failed || weight(member.node) > weight(own.node)).map(|_| TURN).sum())
}
