//! When this node tries to take a link that it does not run.

use std::time::Duration;

use quartet_broker::{LinkView, NodeId, text_digest};
use quartet_replica::{Role, Status};

/// The time that each node has to take a free link, before the next one tries.
const TURN: Duration = Duration::from_secs(1);

/// How long the link has to stay as it is before this node takes it; `None` if it should not. `silence` is the time after which a node
/// counts as gone. A node that `has_failed` with this link comes last.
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
        // Only the leader knows of a silent node, long before that node's boot is ended.
        let member = status.members.iter().find(|member| member.node == runner.node)?;
        return (status.role == Role::Leader && member.silent.is_none_or(|silent| silent > silence))
            .then_some(TURN);
    }
    // Each link has its own order of nodes, so that links spread over the cluster.
    let weight = |node: NodeId| text_digest(&format!("{}/{}", link.name.as_str(), node.0));
    let live = able().filter(|member| member.boot.is_some_and(|(_, alive)| alive));
    Some(live.filter(|member| has_failed || weight(member.node) > weight(own.node)).map(|_| TURN).sum())
}
