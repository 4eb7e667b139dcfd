//! When a node may leave its cluster for another, and which entries that one lacks.

use alloc::vec::Vec;

use quartet_broker::{Mutants, mutant};

use super::fence::Greeting;
use super::{Lineage, Predecessor, Resolve};

/// How a node joins another cluster by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// It copies the new state beside its own, and then swaps the two. So it can take over at any time.
    Copy,
    /// It sets its data aside. The other cluster has its own majority, and gives the node a new id.
    SetAside,
}

/// `has_free_id`: the other cluster has a Raft id for this node that no disk has used. `None` if the node has to wait.
#[must_use]
pub fn way(other: &Greeting, has_free_id: bool, mutants: Mutants) -> Option<Way> {
    if has_free_id && !mutant!(mutants, RetiredBeforeCopied) {
        Some(Way::Copy)
    } else {
        other.is_led.then_some(Way::SetAside)
    }
}

/// The cluster that an operator may let a stopped node join, of those that have answered.
pub fn successor<'a>(own: &Lineage, answers: impl IntoIterator<Item = &'a Greeting>) -> Option<&'a Lineage> {
    let may_follow = |Greeting { lineage, is_led, .. }: &&Greeting| {
        let is_later = lineage.standing.resolve == Resolve::Undecided && lineage.outranks(own);
        let is_unused = own.standing.resolve != Resolve::Stays && *is_led && !own.replaces(lineage);
        lineage.is_relative_of(own)
            && lineage.standing.resolve != Resolve::Yielded
            && (lineage.replaces(own) || is_later || is_unused)
    };
    let weight =
        |other: &&Greeting| (other.lineage.standing.claim(), other.is_led, other.lineage.standing.rank);
    answers.into_iter().filter(may_follow).max_by_key(weight).map(|other| &other.lineage)
}

/// Entries of one cluster that a successor lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostPart {
    /// That cluster, and the last entry before the part.
    pub after: Predecessor,
    /// For an ancestor: its last entry that the leaving node has inherited.
    pub until: Option<u64>,
}

/// What the state and the log of `own` have beyond those of `successor`, the oldest first. The last part is of the node's own log.
#[must_use]
pub fn lost_parts(own: &Lineage, successor: &Lineage, mutants: Mutants) -> Vec<LostPart> {
    let (mut parts, mut ancestors) = (Vec::new(), own.predecessors.iter().rev());
    let (mut cluster_id, mut end) = (own.cluster_id, None::<&Predecessor>);
    while cluster_id != successor.cluster_id {
        let until = end.map(|end| end.index);
        if let Some(cut) = successor.cut_of(cluster_id) {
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
