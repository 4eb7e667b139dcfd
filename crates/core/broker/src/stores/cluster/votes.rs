//! Detects diverged replicas: each node *votes* with the digest of its state at a given log index.
//!
//! The state machine only compares the reported hashes, and the replication layer acts on the result. Nodes that differ from the majority
//! stop and are rebuilt from their peers. Without a majority an alarm is raised, and no node stops.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::values::connection_id::NodeId;
use crate::values::timestamp::LogIndex;

/// For how many log indexes the nodes' state hashes are kept. Comparisons are seconds apart and finish within a round trip, so a few are
/// enough.
pub(crate) const INDEXES_KEPT: usize = 16;

/// The maximum number of nodes whose state hash is recorded for one log index. No cluster has more voters.
pub(crate) const VOTES_KEPT: usize = 64;

/// The result of comparing the nodes' state digests at one log index.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum DigestVerdict {
    /// Too few nodes have reported their state hash to decide.
    Waiting,
    /// A majority of the Raft voters has reported this state hash, and no node has reported another.
    Agreed(u64),
    /// A majority agrees and some nodes differ: those must stop and be rebuilt.
    Minority {
        /// The majority's digest.
        majority: u64,
        /// The nodes that differ, ascending.
        differing: Vec<NodeId>,
    },
    /// All Raft voters have reported, and no state hash has a majority. An alarm is raised, but no node stops.
    Split,
}

/// The state digest that each node has reported, by log index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Votes {
    by_index: BTreeMap<LogIndex, BTreeMap<NodeId, u64>>,
}

impl Votes {
    /// Records the state hash that a node has computed at a log index. Ignores a second report, and one for an index that is too old.
    pub(crate) fn record(&mut self, node: NodeId, index: LogIndex, digest: u64) {
        let oldest = self.by_index.first_key_value().map(|(index, _)| *index);
        let known = self.by_index.contains_key(&index);
        if !known && self.by_index.len() >= INDEXES_KEPT {
            if oldest.is_some_and(|oldest| index < oldest) {
                return;
            }
            self.by_index.pop_first();
        }
        let votes = self.by_index.entry(index).or_default();
        if votes.len() < VOTES_KEPT {
            votes.entry(node).or_insert(digest);
        }
    }

    pub(crate) fn verdict(&self, index: LogIndex, voters: &[NodeId]) -> DigestVerdict {
        let Some(votes) = self.by_index.get(&index) else {
            return DigestVerdict::Waiting;
        };
        let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
        let mut cast = 0_usize;
        for voter in voters {
            if let Some(digest) = votes.get(voter) {
                *counts.entry(*digest).or_default() += 1;
                cast += 1;
            }
        }
        let majority = counts.iter().find(|(_, count)| **count > voters.len() / 2).map(|(digest, _)| *digest);
        let Some(majority) = majority else {
            return if cast == voters.len() && cast > 0 {
                DigestVerdict::Split
            } else {
                DigestVerdict::Waiting
            };
        };
        // Learners do not count towards the majority, but a learner with a different digest has diverged too.
        let differing: Vec<NodeId> =
            votes.iter().filter(|(_, digest)| **digest != majority).map(|(node, _)| *node).collect();
        if differing.is_empty() {
            DigestVerdict::Agreed(majority)
        } else {
            DigestVerdict::Minority { majority, differing }
        }
    }

    /// The log indexes for which nodes have reported state hashes, ascending.
    pub(crate) fn indexes(&self) -> impl Iterator<Item = LogIndex> {
        self.by_index.keys().copied()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (LogIndex, NodeId, u64)> {
        self.by_index.iter().flat_map(|(index, votes)| {
            let index = *index;
            votes.iter().map(move |(node, digest)| (index, *node, *digest))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INDEX: LogIndex = LogIndex(7);
    const VOTERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    fn verdict(votes: &[(u64, u64)]) -> DigestVerdict {
        let mut state = Votes::default();
        for (node, digest) in votes {
            state.record(NodeId(*node), INDEX, *digest);
        }
        state.verdict(INDEX, &VOTERS)
    }

    #[test]
    fn majority_of_voters_decides_the_correct_digest() {
        assert_eq!(verdict(&[]), DigestVerdict::Waiting);
        assert_eq!(verdict(&[(1, 5)]), DigestVerdict::Waiting);
        assert_eq!(verdict(&[(1, 5), (2, 6)]), DigestVerdict::Waiting);
        assert_eq!(verdict(&[(1, 5), (2, 5)]), DigestVerdict::Agreed(5));
        assert_eq!(verdict(&[(1, 5), (2, 6), (3, 7)]), DigestVerdict::Split);
        let minority = DigestVerdict::Minority { majority: 5, differing: Vec::from([NodeId(2)]) };
        assert_eq!(verdict(&[(1, 5), (2, 6), (3, 5)]), minority);
    }

    #[test]
    fn learner_does_not_count_for_the_majority_but_is_reported_if_it_differs() {
        assert_eq!(verdict(&[(1, 5), (9, 5)]), DigestVerdict::Waiting);
        let minority = DigestVerdict::Minority { majority: 5, differing: Vec::from([NodeId(9)]) };
        assert_eq!(verdict(&[(1, 5), (3, 5), (9, 6)]), minority);
    }

    #[test]
    fn second_state_hash_from_a_node_for_the_same_index_is_ignored() {
        assert_eq!(verdict(&[(1, 5), (1, 6), (2, 5)]), DigestVerdict::Agreed(5));
    }

    #[test]
    fn reported_state_hashes_are_bounded_and_kept_only_for_the_newest_log_indexes() {
        let mut votes = Votes::default();
        for index in 1..=100 {
            votes.record(NodeId(1), LogIndex(index), 5);
            votes.record(NodeId(1), LogIndex(1), 5);
        }
        assert_eq!(votes.iter().count(), INDEXES_KEPT);
        assert_eq!(votes.indexes().last(), Some(LogIndex(100)));
        for node in 1..1_000 {
            votes.record(NodeId(node), LogIndex(100), 5);
        }
        assert_eq!(votes.iter().count(), INDEXES_KEPT - 1 + VOTES_KEPT);
    }
}
