//! [`MemberRecord`]: a node's name, addresses and site in the Raft membership. Only the Raft id identifies a node.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// The members of a cluster by their Raft ids.
pub type Members = BTreeMap<u64, MemberRecord>;

/// A voter or learner in the replicated membership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct MemberRecord {
    /// The name for log lines, inspection and metrics.
    pub name: String,
    /// The address for peers, `host:port`.
    pub peer_address: String,
    /// The address for MQTT clients, `host:port`, for server references and inspection.
    pub client_address: String,
    /// Whether the member remains a learner. Other learners become voters once they have caught up.
    pub stays_learner: bool,
    /// The member's site and role.
    pub placement: Placement,
    /// The clusters that this one has replaced in site failovers or recoveries, the newest last. Every member's record has the list, so
    /// that removing a member cannot lose it.
    pub predecessors: Vec<Predecessor>,
}

/// A member's site and role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Placement {
    /// The member's site; empty if it has none.
    pub site: String,
    /// Whether the member is a witness: it votes, but serves no clients, runs no links, and passes the leadership on.
    pub is_witness: bool,
    /// Whether the member is a standby at a backup site, which only replicates the log. A voter with this flag is about to lose its vote,
    /// because the votes are moving to another site.
    pub is_standby: bool,
    /// Whether the member is in the site where the leader should be.
    pub is_preferred: bool,
    /// Whether this standby's site is one of several over which the voters were spread before another site took over. Switching back to one
    /// of those sites gives all of them their votes back.
    pub is_grouped: bool,
    /// Whether this standby was already a learner before its site became a standby site. If so, it gets no vote when the site is promoted.
    pub was_learner: bool,
}

/// After the majority is lost, a recovery or a site failover starts a new cluster from one node's log. This names the old cluster, and the
/// last entry that both have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Predecessor {
    /// The id of the old cluster.
    pub cluster_id: u128,
    /// The term of the last entry that the new cluster has from the old one.
    pub term: u64,
    /// The index of the last entry that the new cluster has from the old one.
    pub index: u64,
    /// The date of the entry at `index`, in milliseconds since 1970.
    pub date: u64,
    /// The site that took over from the old cluster. Empty if the new cluster was recovered from a single node instead.
    pub promoted_site: String,
}

impl Predecessor {
    /// Whether the new cluster lacks the old cluster's entry with this term and index. The term matters because a later leader of the old
    /// cluster may have overwritten entries below `self.index`.
    #[must_use]
    pub fn lacks(&self, term: u64, index: u64) -> bool {
        index > self.index || term > self.term
    }
}

impl fmt::Display for MemberRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.peer_address)
    }
}
