//! Resolves a split brain: decides what a node does when it meets a node of a related cluster (one with a common ancestor).
//!
//! A promoted cluster is *undecided* until it is used. It then *stays*, unless it has *yielded* to another cluster before. Of two clusters
//! that stay, the one with the higher rank (the later fork) wins. An undecided cluster yields to a higher rank, or to a lower rank that
//! stays and has kept serving. It commits its decision to its own log before any node stops permanently. So clusters cannot stop each other
//! in a cycle, however late their answers arrive.

use core::time::Duration;

use quartet_broker::{Mutants, Timestamp, mutant};

use super::{ForkDecision, Lineage};

/// When nodes of two related clusters meet, they wait this long for both clusters to elect a leader before they act without one.
pub const ELECTION_WAIT: Duration = Duration::from_secs(5);

/// The status that nodes exchange to find out whether one's cluster has replaced the other's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Greeting {
    /// The identity and ancestry of the node's cluster, as of the node's last applied entry.
    pub lineage: Lineage,
    /// Whether the node has recently heard from a leader or, as the leader, from a majority.
    pub has_leader: bool,
    /// Whether the node is its cluster's leader.
    pub leads: bool,
    /// Whether the node has passed its startup check for a cluster that replaces its own, and so may have served clients.
    pub is_open: bool,
    /// The date of the replicated state that the node loaded at startup.
    pub date_at_start: Timestamp,
}

/// The local inputs to [`meet`], in addition to the status of the two nodes.
#[derive(Clone, Copy, Debug)]
pub struct Meeting<'a> {
    /// This node's site.
    pub site: &'a str,
    /// Whether this node has been in contact with a related cluster for at least [`ELECTION_WAIT`].
    pub has_waited: bool,
    /// The bugs that a test has planted, to check that the simulation detects them. Empty in production.
    pub mutants: Mutants,
}

/// What a node must do after it has compared its cluster with another node's cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Continue as before.
    Continue,
    /// Do not start serving clients yet, because it is not yet decided which cluster continues.
    Wait,
    /// Propose this decision on whether the local cluster stays or yields to the other.
    Decide(ForkDecision),
    /// Join the other cluster automatically (see [`rejoin::way`](super::rejoin::way)).
    Follow,
    /// Stop, but allow a restart: the local cluster has no leader, and the other cluster may still yield to it.
    Stop,
    /// Stop permanently and wait for an operator, because the other cluster has replaced the local one.
    Fence,
}

impl Greeting {
    /// Whether the node may have served clients after the cluster `fork` split off. A node that was down at that time has not, because it
    /// checks for such forks before it serves.
    fn has_served_after(&self, fork: &Lineage) -> bool {
        self.is_open || self.date_at_start.0 > fork.standing.rank
    }
}

/// Compares this node's cluster with another node's cluster, and returns what this node must do so that only one of them serves clients.
#[must_use]
pub fn meet(
    local: &Greeting,
    other: &Greeting,
    Meeting { site, has_waited, mutants }: Meeting<'_>,
) -> Verdict {
    let (ours, theirs) = (&local.lineage, &other.lineage);
    let is_sibling = ours.fork_point(theirs.cluster_id).or(theirs.fork_point(ours.cluster_id)).is_none();
    if !ours.is_relative_of(theirs)
        || ours.replaces(theirs)
        || theirs.standing.decision == ForkDecision::Yielded
        || (is_sibling && mutant!(mutants, SiblingsUnrelated))
    {
        return Verdict::Continue;
    }
    let is_promoted = theirs.promoted_site() == Some(site);
    let yields = mutant!(
        mutants,
        YieldNotCommitted,
        right = Verdict::Decide(ForkDecision::Yielded),
        wrong = Verdict::Follow
    );
    match (ours.standing.decision, theirs.standing.decision) {
        (ForkDecision::Stays, _) if theirs.replaces(ours) && !is_promoted => Verdict::Fence,
        _ if theirs.replaces(ours) => Verdict::Follow,
        (ForkDecision::Yielded, _) if other.has_leader => Verdict::Follow,
        (_, ForkDecision::Undecided)
            if theirs.outranks(ours)
                && is_promoted
                && !local.has_leader
                && (other.has_leader || has_waited) =>
        {
            Verdict::Follow
        }
        (ForkDecision::Undecided, _) if !local.has_leader || !other.has_leader => {
            if has_waited || !other.has_leader { Verdict::Continue } else { Verdict::Wait }
        }
        (ForkDecision::Undecided, ForkDecision::Undecided) if theirs.outranks(ours) => yields,
        (ForkDecision::Undecided, ForkDecision::Stays) if other.has_served_after(ours) => yields,
        // Only the other cluster's leader can confirm that it has not served: a follower may have been down while the rest continued.
        (ForkDecision::Undecided, ForkDecision::Stays) if other.leads => Verdict::Decide(ForkDecision::Stays),
        (ForkDecision::Stays, ForkDecision::Undecided) if !local.has_served_after(theirs) => {
            match (has_waited, other.has_leader, local.has_leader) {
                (true, false, _) => Verdict::Continue,
                (true, true, false) => Verdict::Stop,
                (false, ..) | (true, true, true) => Verdict::Wait,
            }
        }
        _ => Verdict::Continue,
    }
}
