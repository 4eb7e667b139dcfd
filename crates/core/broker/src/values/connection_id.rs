//! Ids of nodes, of their boots (runs), and of client connections.
//!
//! The ids are never reused, so a late command from a dead connection is recognised and ignored (fencing).

/// A member's Raft id, assigned when the cluster is formatted or later through the log. Never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u64);

/// The number of one run (incarnation) of a node, starting at 1. The node stores the number durably before using it. A new boot begins when
/// the process starts, and also when the cluster has declared a running node down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Boot(pub u64);

impl Boot {
    /// Marks a removed node. The value is above every real boot number, so all commands from that node are stale.
    pub const REMOVED: Self = Self(u64::MAX);
}

/// The proposer of a command: one boot (run) of one node. Each origin numbers its commands consecutively.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin {
    /// The proposing node.
    pub node: NodeId,
    /// Which run of the node proposed the command.
    pub boot: Boot,
}

/// Identifies a client connection across the whole cluster. It is never reused, so it serves as the fencing token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId {
    /// The node that holds the socket.
    pub node: NodeId,
    /// The run of the node in which the connection was accepted.
    pub boot: Boot,
    /// The connection's sequence number within this run of the node, starting at 1.
    pub serial: u64,
}

impl ConnectionId {
    /// The node and boot that accepted the connection.
    #[must_use]
    pub fn origin(self) -> Origin {
        Origin { node: self.node, boot: self.boot }
    }
}

/// The sequence number of a command within one boot (run) of its node, starting at 1. As a last applied number, 0 means none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CommandNumber(pub u64);
