//! Resolves a split brain: decides what a node does when it meets a node of a related cluster (one with a common ancestor).
//!
//! A cluster that a failover has created is *undecided* until a client or operator uses it. From then on it *stays*, unless it has already
//! *yielded* (stepped down for another cluster). Of two clusters that stay, the one created later wins: it has the higher *rank*. An
//! undecided cluster yields to a later one, or to an earlier one that stays and has kept serving. It commits its decision to its own log
//! before any node stops permanently. So clusters cannot stop each other in a cycle, however late their answers arrive.

use core::time::Duration;

use quartet_broker::{Mutants, Timestamp, mutant};

use super::{ForkDecision, Lineage};

/// A site failover can leave an old and a new cluster running. When their nodes meet, they wait this long for both clusters to elect a
/// leader before they resolve the split brain without one.
pub const ELECTION_WAIT: Duration = Duration::from_secs(5);

/// The status that nodes exchange to detect a split brain: whether a site failover or a recovery has replaced one node's cluster with the
/// other's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Greeting {
    /// The identity and ancestry of the node's cluster, as of the node's last applied entry.
    pub lineage: Lineage,
    /// Whether the node has recently heard from a leader or, as the leader, from a majority.
    pub has_leader: bool,
    /// Whether the node is its cluster's leader.
    pub leads: bool,
    /// Whether the node may have served clients since it started. It does so only after it has checked that no failover has replaced its
    /// cluster.
    pub is_open: bool,
    /// The date of the state that the node loaded at startup. It shows whether the node was still running after another cluster took over.
    pub date_at_start: Timestamp,
}

/// What [`meet`] needs to know about this node to resolve a split brain, in addition to the status that the two nodes exchange.
#[derive(Clone, Copy, Debug)]
pub struct Meeting<'a> {
    /// This node's site.
    pub site: &'a str,
    /// Whether this node has been in contact with the other side of a split brain for [`ELECTION_WAIT`], so that both had time to elect a
    /// leader.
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
    /// Propose this decision to the local cluster's log: whether that cluster continues, or steps down in favour of the other.
    Decide(ForkDecision),
    /// Leave the local cluster and join the other one, without an operator (see `rejoin::join_method`).
    Follow,
    /// Stop, but allow a restart. The local cluster has no leader, but the other cluster is still unused and may yet step down in its
    /// favour.
    Stop,
    /// Stop permanently and wait for an operator, because the other cluster has replaced the local one.
    Fence,
}

impl Greeting {
    /// Whether the node may have served clients after a failover created the cluster `fork`, whose rank is its creation date. A node that
    /// was down at that time has not, because it checks for a newer cluster before it serves.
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
        // Our new cluster wins if the old one has served no clients since the failover. Only the old cluster's leader can confirm that: a
        // follower may have been down while the rest continued.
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
