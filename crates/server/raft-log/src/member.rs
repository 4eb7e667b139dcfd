//! [`MemberRecord`]: the name and the addresses of a node in the membership. Only its Raft id identifies it.

use std::fmt;

/// A voter or learner in the replicated membership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct MemberRecord {
    /// The name for log lines, inspection and metrics. This crate does not check that it is unique.
    pub name: String,
    /// The address for peers, `host:port`.
    pub peer_address: String,
    /// The address for MQTT clients, `host:port`, for server references and inspection.
    pub client_address: String,
    /// A learner that does not become a voter. Other learners become voters once they have caught up.
    pub stays_learner: bool,
}

impl fmt::Display for MemberRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.peer_address)
    }
}
