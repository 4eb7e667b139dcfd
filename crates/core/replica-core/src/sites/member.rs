//! [`MemberRecord`]: the name and the addresses of a node in the membership. Only its Raft id identifies it.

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
    /// A learner that does not become a voter. Other learners become voters once they have caught up.
    pub stays_learner: bool,
    /// The member's site and role. Releases before 0.5.0 read only the default.
    pub placement: Placement,
    /// The clusters that this one has replaced, the newest last. Each member has the list, so that it outlives any of them.
    pub predecessors: Vec<Predecessor>,
}

/// The site of a member, and its part there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Placement {
    /// The member's site; empty if it has none.
    pub site: String,
    /// The member serves no client, runs no link, and hands the leadership on.
    pub is_witness: bool,
    /// The member only follows the log. A voter with this mark is about to lose its vote in a switch-over.
    pub is_standby: bool,
    /// The leader should be in its site.
    pub is_preferred: bool,
    /// A standby whose site has voted together with other sites. They all get their votes back when one of them is promoted.
    pub is_grouped: bool,
    /// A standby that had no vote in the main site either.
    pub was_learner: bool,
}

/// A cluster that a recovery or a promotion has replaced, and the last entry that both have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Predecessor {
    /// The id of the old cluster.
    pub cluster_id: u128,
    /// The term of that entry.
    pub term: u64,
    /// The index of the last entry that the new cluster has from the old one.
    pub index: u64,
    /// The date of the entry at `index`, in milliseconds since 1970.
    pub date: u64,
    /// The site that has taken over; empty after a recovery.
    pub promoted_site: String,
}

impl Predecessor {
    /// Whether the new cluster lacks this entry of the old one. A later leader may have replaced entries below the index.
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
