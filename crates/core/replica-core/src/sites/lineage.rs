//! [`Lineage`]: where a cluster comes from, and which of its relatives it replaces.

use alloc::vec::Vec;

use super::{Predecessor, Resolve, Standing};

/// A cluster among those with the same origin. A restored backup has no predecessors, and so no relatives.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The cluster's id.
    pub cluster_id: u128,
    /// Its rank, and whether it may yield.
    pub standing: Standing,
    /// The clusters that it was forked from, the newest last.
    pub predecessors: Vec<Predecessor>,
}

impl Lineage {
    /// Where this cluster or an ancestor of it has left that one.
    #[must_use]
    pub fn cut_of(&self, cluster_id: u128) -> Option<&Predecessor> {
        self.predecessors.iter().find(|old| old.cluster_id == cluster_id)
    }

    /// Whether that is another cluster with the same origin.
    #[must_use]
    pub fn is_relative_of(&self, other: &Self) -> bool {
        self.cluster_id != other.cluster_id && self.ids().any(|own| other.ids().any(|theirs| own == theirs))
    }

    /// Whether that cluster has to stop for this one. It stays true whatever happens later, so an old answer is as good as a new one.
    #[must_use]
    pub fn replaces(&self, other: &Self) -> bool {
        self.is_relative_of(other)
            && match self.standing.resolve {
                // A fork from before cluster version 6 has no rank.
                Resolve::Stays if self.standing.rank == 0 => self.cut_of(other.cluster_id).is_some(),
                Resolve::Stays => self.outranks(other),
                Resolve::Undecided | Resolve::Yielded => self.standing.inherited > other.standing.rank,
            }
    }

    pub(super) fn outranks(&self, other: &Self) -> bool {
        (self.standing.rank, self.cluster_id) > (other.standing.rank, other.cluster_id)
    }

    /// The site whose promotion has made this cluster.
    #[must_use]
    pub fn promoted_site(&self) -> Option<&str> {
        self.predecessors.last().map(|last| last.promoted_site.as_str()).filter(|site| !site.is_empty())
    }

    fn ids(&self) -> impl Iterator<Item = u128> {
        self.predecessors.iter().map(|old| old.cluster_id).chain([self.cluster_id])
    }
}
