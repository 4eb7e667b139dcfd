//! Ids of nodes, of their incarnations (one for each restart), and of client connections.
//!
//! The ids are never reused, so a late command from a dead connection is recognised and ignored (fencing).

/// A node's Raft id, assigned when the cluster is created or later through the log. Never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u64);

/// A node's incarnation number, starting at 1, by which late commands from its earlier incarnations are recognised. It rises when the
/// process starts, and also when the cluster has declared a running node down. The node stores the number durably before using it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Boot(pub u64);

impl Boot {
    /// Marks a node that was removed from the cluster. It is above every real incarnation number, so all commands from that node are stale.
    pub const REMOVED: Self = Self(u64::MAX);
}

/// The proposer of a command: one incarnation of one node. It numbers its commands consecutively, so that each is applied once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin {
    /// The proposing node.
    pub node: NodeId,
    /// The node's incarnation number, which rises with each restart.
    pub boot: Boot,
}

/// Identifies a client connection across the whole cluster. It is never reused, so it serves as the fencing token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId {
    /// The node that holds the socket.
    pub node: NodeId,
    /// The node's incarnation number when it accepted the connection. It keeps ids unique across restarts.
    pub boot: Boot,
    /// The connection's sequence number within this incarnation of the node, starting at 1.
    pub serial: u64,
}

impl ConnectionId {
    /// The node that accepted the connection, with its incarnation number at that time.
    #[must_use]
    pub fn origin(self) -> Origin {
        Origin { node: self.node, boot: self.boot }
    }
}

/// The sequence number that a node gives each proposed command, so that a resent command is applied only once. It starts at 1 in each
/// incarnation of the node. As a last applied number, 0 means none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CommandNumber(pub u64);
