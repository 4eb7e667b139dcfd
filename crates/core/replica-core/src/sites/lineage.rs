//! [`Lineage`]: which clusters a cluster was forked from by promotion or recovery, and which related clusters it replaces.

use alloc::vec::Vec;

use super::{ForkDecision, Predecessor, Standing};

/// A cluster's identity and ancestry. A cluster that was restored from a backup has no predecessors, and so is unrelated to its source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The cluster's id.
    pub cluster_id: u128,
    /// Decides which cluster wins a split brain after a failover: this cluster's precedence, and whether it may still step down.
    pub standing: Standing,
    /// The clusters from which this one was created by site failovers or recoveries, the newest last.
    pub predecessors: Vec<Predecessor>,
}

impl Lineage {
    /// Returns the point at which this cluster's history split off from the cluster `cluster_id`. `None` if that cluster is not an
    /// ancestor.
    #[must_use]
    pub fn fork_point(&self, cluster_id: u128) -> Option<&Predecessor> {
        self.predecessors.iter().find(|old| old.cluster_id == cluster_id)
    }

    /// Whether `other` is a different cluster that shares history with this one: an ancestor, a descendant, or a fork of a common ancestor.
    #[must_use]
    pub fn is_relative_of(&self, other: &Self) -> bool {
        self.cluster_id != other.cluster_id && self.ids().any(|ours| other.ids().any(|theirs| ours == theirs))
    }

    /// Whether this cluster supersedes `other`, which must then stop. Once true, the result stays true, so it is safe to act on stale data.
    #[must_use]
    pub fn replaces(&self, other: &Self) -> bool {
        self.is_relative_of(other)
            && match self.standing.decision {
                // A cluster that was created by a failover before cluster version 6 has no rank (creation date) to compare. It replaces
                // only the clusters that it descends from.
                ForkDecision::Stays if self.standing.rank == 0 => self.fork_point(other.cluster_id).is_some(),
                ForkDecision::Stays => self.outranks(other),
                ForkDecision::Undecided | ForkDecision::Yielded => {
                    self.standing.inherited > other.standing.rank
                }
            }
    }

    pub(super) fn outranks(&self, other: &Self) -> bool {
        (self.standing.rank, self.cluster_id) > (other.standing.rank, other.cluster_id)
    }

    /// The site that took over when a failover created this cluster. `None` if the cluster was created in another way.
    #[must_use]
    pub fn promoted_site(&self) -> Option<&str> {
        self.predecessors.last().map(|last| last.promoted_site.as_str()).filter(|site| !site.is_empty())
    }

    fn ids(&self) -> impl Iterator<Item = u128> {
        self.predecessors.iter().map(|old| old.cluster_id).chain([self.cluster_id])
    }
}
