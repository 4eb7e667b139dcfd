//! The identity of a data directory. `format` writes it once, and it never changes.

use std::fmt;

/// The cluster and the node that a data directory belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The id of the cluster, a random number.
    pub cluster_id: u128,
    /// The Raft id of this node. It is never given to another node.
    pub node_id: u64,
    /// The node's display name. Only `node_id` identifies the node.
    pub name: String,
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster_id, node_id, name } = self;
        write!(f, "node {node_id} ({name}) of cluster {cluster_id:032x}")
    }
}
