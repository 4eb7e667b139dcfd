//! Detects nodes older than 0.5.0, from which a rolling upgrade to this release is impossible.

use super::Member;
use crate::nodes::Node;

/// The cluster version introduced by release 0.5.0. Newer nodes reject a peer that does not support it.
const MIN_PEER_VERSION: u32 = 5;

/// Why `node` cannot be upgraded while the others run, and what to do. `None` if it can.
pub(super) fn objection(node: &Node) -> Option<String> {
    (node.newest_cluster_version < MIN_PEER_VERSION).then(|| {
        format!(
            "{} runs {}, which cannot run beside {}: stop all nodes and replace the program on each, or install each release in turn",
            node.name,
            node.version,
            env!("CARGO_PKG_VERSION")
        )
    })
}

/// Returns a line of advice for each member that is so old that a newer member rejects it.
pub(super) fn refused(members: &[Member]) -> impl Iterator<Item = String> {
    let nodes = members.iter().flat_map(|member| &member.status);
    let has_newer = nodes.clone().any(|node| node.newest_cluster_version > MIN_PEER_VERSION);
    nodes.filter(move |_| has_newer).filter_map(objection)
}
