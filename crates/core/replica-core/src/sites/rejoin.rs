//! Decides when a node may leave its cluster for the cluster that replaces it, and finds the log entries that this successor lacks.

use alloc::vec::Vec;

use quartet_broker::{Mutants, mutant};

use super::fence::Greeting;
use super::{ForkDecision, Lineage, Predecessor};

/// How a node joins the cluster that has replaced its own, without an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinMethod {
    /// The node downloads the new cluster's state next to its old state, and then swaps the two. So it has a complete state at all times,
    /// in case it must take over.
    Copy,
    /// The node moves its old data aside and joins empty, under a new id. The other cluster must have a majority without the node.
    SetAside,
}

/// Chooses how this node joins the cluster of `other`, or returns `None` if it has to wait. `has_free_id` means that the other cluster has
/// reserved a Raft id for this node, which no data directory has used yet.
#[must_use]
pub fn join_method(other: &Greeting, has_free_id: bool, mutants: Mutants) -> Option<JoinMethod> {
    if has_free_id && !mutant!(mutants, RetiredBeforeCopied) {
        Some(JoinMethod::Copy)
    } else {
        other.has_leader.then_some(JoinMethod::SetAside)
    }
}

/// Chooses the cluster that this stopped node may join on an operator's command after a failover, from the status `answers` of other nodes.
/// `None` if no cluster qualifies.
pub fn successor<'a>(
    local: &Lineage,
    answers: impl IntoIterator<Item = &'a Greeting>,
) -> Option<&'a Lineage> {
    let may_follow = |Greeting { lineage, has_leader, .. }: &&Greeting| {
        let is_later = lineage.standing.decision == ForkDecision::Undecided && lineage.outranks(local);
        let is_unused =
            local.standing.decision != ForkDecision::Stays && *has_leader && !local.replaces(lineage);
        lineage.is_relative_of(local)
            && lineage.standing.decision != ForkDecision::Yielded
            && (lineage.replaces(local) || is_later || is_unused)
    };
    let weight =
        |other: &&Greeting| (other.lineage.standing.claim(), other.has_leader, other.lineage.standing.rank);
    answers.into_iter().filter(may_follow).max_by_key(weight).map(|other| &other.lineage)
}

/// A range of log entries that a failover has lost: the old cluster wrote them, but the cluster that replaced it lacks them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostPart {
    /// The cluster that wrote the entries, and the last entry before the range.
    pub after: Predecessor,
    /// The last index of the lost range, if it was written by an earlier cluster from which this node's cluster descends. `None` if the
    /// range extends to the end of the node's own log.
    pub until: Option<u64>,
}

/// Finds the log entries that are lost when this node leaves the cluster `local` for `successor`, so that their messages can be saved.
/// Returns their ranges, oldest first. The last range is in the node's own log.
#[must_use]
pub fn lost_parts(local: &Lineage, successor: &Lineage, mutants: Mutants) -> Vec<LostPart> {
    let (mut parts, mut ancestors) = (Vec::new(), local.predecessors.iter().rev());
    let (mut cluster_id, mut end) = (local.cluster_id, None::<&Predecessor>);
    while cluster_id != successor.cluster_id {
        let until = end.map(|end| end.index);
        if let Some(cut) = successor.fork_point(cluster_id) {
            parts.extend(
                end.is_none_or(|end| cut.lacks(end.term, end.index))
                    .then(|| LostPart { after: cut.clone(), until }),
            );
            break;
        }
        let Some(start) = ancestors.next() else { break };
        parts.push(LostPart { after: Predecessor { cluster_id, ..start.clone() }, until });
        (cluster_id, end) = (start.cluster_id, Some(start));
    }
    parts.truncate(if mutant!(mutants, EarlierLogsNotSaved) { 1 } else { usize::MAX });
    parts.reverse();
    parts
}
