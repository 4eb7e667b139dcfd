//! What a connection must know about its node and its cluster. Unlike its [`Config`](crate::Config), this changes while clients are
//! connected.

use quartet_broker::{Capability, NEWEST_CLUSTER_VERSION};

use crate::Connection;

/// The present state of the node and the cluster, as far as it changes how packets are handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeFacts {
    /// The cluster version in force. It decides which features exist, and which commands may be proposed.
    pub cluster_version: u16,
    /// Whether messages can have idempotency keys. Always true from cluster version 9 on.
    pub uses_keys: bool,
    /// Whether the cluster is short of disk space. Messages that would be stored then wait, or are refused, before they are written.
    pub is_short_of_disk: bool,
    /// Whether a node is short of memory. Reading then pauses after each message at QoS 1 or 2.
    pub is_short_of_memory: bool,
}

impl Default for NodeFacts {
    fn default() -> Self {
        Self {
            cluster_version: NEWEST_CLUSTER_VERSION,
            uses_keys: false,
            is_short_of_disk: false,
            is_short_of_memory: false,
        }
    }
}

impl NodeFacts {
    pub(crate) fn has(self, capability: Capability) -> bool {
        capability.is_in(self.cluster_version)
    }
}

impl Connection {
    /// Sets the facts. Call it before passing bytes or the CONNACK.
    pub fn set_facts(&mut self, facts: NodeFacts) {
        self.facts = facts;
    }
}
