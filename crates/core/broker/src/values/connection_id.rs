//! Names of nodes, of their boots, and of network connections.
//!
//! They are never reused, so a late command of a dead connection is recognised and ignored (fencing).

/// A member's Raft id, given when the cluster is formatted or later by the log. Never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u64);

/// One life of a node: a counter that the node stores durably before it uses it. The first is 1. A process begins a boot when it starts,
/// and another one if its node was declared down in the meantime.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Boot(pub u64);

/// One boot of one node. Each has one numbered stream of proposals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin {
    /// The node.
    pub node: NodeId,
    /// The node's boot.
    pub boot: Boot,
}

/// One network connection in the whole cluster, never reused: the fencing token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId {
    /// The node that holds the socket.
    pub node: NodeId,
    /// The boot of that node.
    pub boot: Boot,
    /// Counts connections within the boot, from 1.
    pub serial: u64,
}

impl ConnectionId {
    /// The boot that the connection belongs to.
    #[must_use]
    pub fn origin(self) -> Origin {
        Origin { node: self.node, boot: self.boot }
    }
}

/// The number of a proposal in its node's stream. The first is 1; a cursor of 0 means that none was applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CommandNumber(pub u64);

impl Boot {
    /// The boot of a removed node, above all that a process can have.
    pub const REMOVED: Self = Self(u64::MAX);
}
