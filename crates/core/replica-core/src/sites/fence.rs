//! What a node does when it meets a node of a related cluster.
//!
//! Of two clusters that stay, the higher rank wins. An undecided one decides in its own log, and only then does anybody stop for good. It
//! yields to a higher rank, or to a lower one that stays. So no circle of clusters can stop each other, however late their answers are.

use core::time::Duration;

use quartet_broker::{Mutants, Timestamp, mutant};

use super::{Lineage, Resolve};

/// How long two clusters get to elect their leaders before a node acts without one.
pub const PATIENCE: Duration = Duration::from_secs(5);

/// What a node says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Greeting {
    /// Its cluster, as far as it has applied the log.
    pub lineage: Lineage,
    /// It has just heard from a leader, or as the leader from a majority.
    pub is_led: bool,
    /// It is the leader.
    pub leads: bool,
    /// This process has found no reason to keep clients out.
    pub is_open: bool,
    /// The date of the state with which this process has started.
    pub date_at_start: Timestamp,
}

/// What else counts at a meeting.
#[derive(Clone, Copy, Debug)]
pub struct Meeting<'a> {
    /// This node's site.
    pub site: &'a str,
    /// Whether it has met relatives for [`PATIENCE`].
    pub has_waited: bool,
    /// Guards that a test has removed.
    pub mutants: Mutants,
}

/// What the node has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Nothing.
    GoOn,
    /// It does not begin to serve, since the other cluster is about to decide.
    Wait,
    /// It proposes this decision.
    Decide(Resolve),
    /// It joins the other cluster by itself ([`rejoin::way`](super::rejoin::way)).
    Follow,
    /// It stops, and may start again: its cluster has no leader, and the other one may still yield.
    Stop,
    /// It stops for good, and waits for an operator.
    Fence,
}

impl Greeting {
    /// Whether the node has served after that fork. One that was down at the time asks before it serves, and so has not.
    fn has_gone_on_after(&self, fork: &Lineage) -> bool {
        self.is_open || self.date_at_start.0 > fork.standing.rank
    }
}

/// Judges the answer of one other node.
#[must_use]
pub fn meet(own: &Greeting, other: &Greeting, Meeting { site, has_waited, mutants }: Meeting<'_>) -> Verdict {
    let (ours, theirs) = (&own.lineage, &other.lineage);
    let is_sibling = ours.cut_of(theirs.cluster_id).or(theirs.cut_of(ours.cluster_id)).is_none();
    if !ours.is_relative_of(theirs)
        || ours.replaces(theirs)
        || theirs.standing.resolve == Resolve::Yielded
        || (is_sibling && mutant!(mutants, SiblingsUnrelated))
    {
        return Verdict::GoOn;
    }
    let is_promoted = theirs.promoted_site() == Some(site);
    let yields = mutant!(
        mutants,
        YieldNotCommitted,
        right = Verdict::Decide(Resolve::Yielded),
        wrong = Verdict::Follow
    );
    match (ours.standing.resolve, theirs.standing.resolve) {
        (Resolve::Stays, _) if theirs.replaces(ours) && !is_promoted => Verdict::Fence,
        _ if theirs.replaces(ours) => Verdict::Follow,
        (Resolve::Yielded, _) if other.is_led => Verdict::Follow,
        (_, Resolve::Undecided)
            if theirs.outranks(ours) && is_promoted && !own.is_led && (other.is_led || has_waited) =>
        {
            Verdict::Follow
        }
        (Resolve::Undecided, _) if !own.is_led || !other.is_led => {
            if has_waited || !other.is_led {
                Verdict::GoOn
            } else {
                Verdict::Wait
            }
        }
        (Resolve::Undecided, Resolve::Undecided) if theirs.outranks(ours) => yields,
        (Resolve::Undecided, Resolve::Stays) if other.has_gone_on_after(ours) => yields,
        // A follower may have been down while the rest of its cluster went on.
        (Resolve::Undecided, Resolve::Stays) if other.leads => Verdict::Decide(Resolve::Stays),
        (Resolve::Stays, Resolve::Undecided) if !own.has_gone_on_after(theirs) => {
            match (has_waited, other.is_led, own.is_led) {
                (true, false, _) => Verdict::GoOn,
                (true, true, false) => Verdict::Stop,
                (false, ..) | (true, true, true) => Verdict::Wait,
            }
        }
        _ => Verdict::GoOn,
    }
}
