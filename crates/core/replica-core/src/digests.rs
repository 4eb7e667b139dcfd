//! Detects diverged replicas. Each node regularly *votes* by writing the digest (hash) of its state into the log, and stops if its digest
//! differs from the majority's.
//!
//! ```text
//!   every 8192 entries, and every 10 s of replicated time ─► VoteDigest(own node, entry, digest) proposed
//!   votes applied, and counted soon after:
//!     a majority of the voters agrees ─┬─ this node agrees ─► it continues
//!                                      └─ this node differs ─► marked on its disk, it stops and is rebuilt at its next start
//!     no majority agrees ─► an error is logged, and no node stops
//! ```
//!
//! Whether to vote depends only on an entry's index and time, so all nodes vote on the same entries. Each node counts the votes in the log
//! for itself. So no node can stop another, and a majority that agrees never stops. A diverged node may answer clients until the votes are
//! counted, for ten seconds at most.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use quartet_broker::{Broker, DigestVerdict, LogIndex, NodeId, VoteDigest};

use crate::{AppliedEntry, Failure, Notice, Output};

/// To detect diverged replicas, each node writes a hash of its state into the log once per this many entries. That is several seconds at
/// full load, and costs a few bytes.
const VOTE_ENTRIES: u64 = 8192;

/// Each node also proposes its state digest at this interval of replicated time, in milliseconds, so that an idle cluster detects
/// divergence as quickly as a busy one.
const VOTE_INTERVAL: u64 = 10_000;

/// The state hashes that the nodes have written into the log are compared once per this many entries. Those of all nodes arrive within a
/// few entries of each other.
const COUNT_ENTRIES: u64 = 64;

/// The nodes' state hashes are also compared after this many milliseconds of replicated time, in case entries are rare.
const COUNT_INTERVAL: u64 = 500;

/// Detects a diverged replica: decides when this node writes a hash (digest) of its state into the log, and compares the hashes of all
/// nodes.
#[derive(Debug, Default)]
pub(crate) struct DigestVotes {
    /// The last log index when this process started. A differing state hash up to this index never stops the node: an earlier process
    /// computed it, and the state may have been rebuilt since.
    log_at_start: LogIndex,
    /// Which period of length [`VOTE_INTERVAL`] the previous entry's time stamp fell into. All nodes propose their state hash at the first
    /// entry of a new period. `None` before the first entry.
    span: Option<u64>,
    /// When the nodes' state hashes were last compared, in milliseconds of replicated time.
    counted_at: u64,
    /// The last result of comparing the nodes' state hashes at each log index, so that a result is logged only once. Bounded by the hashes
    /// that the state keeps.
    reported: BTreeMap<LogIndex, DigestVerdict>,
}

impl DigestVotes {
    pub(crate) fn new(log_at_start: LogIndex) -> Self {
        Self { log_at_start, ..Self::default() }
    }

    /// Whether every node must propose a hash of its state after the entry with this index and time.
    fn poll_vote_due(&mut self, index: u64, time: u64) -> bool {
        let span = time / VOTE_INTERVAL;
        let next_span = self.span.is_some_and(|before| before < span);
        self.span = Some(span);
        next_span || index.is_multiple_of(VOTE_ENTRIES)
    }

    fn poll_count_due(&mut self, index: u64, time: u64) -> bool {
        let due =
            index.is_multiple_of(COUNT_ENTRIES) || time >= self.counted_at.saturating_add(COUNT_INTERVAL);
        if due {
            self.counted_at = time;
        }
        due
    }

    /// Returns a command with the hash of this node's state, if the nodes compare their states at the entry just applied.
    pub(crate) fn vote(&mut self, node: NodeId, broker: &Broker) -> Option<VoteDigest> {
        let index = broker.index();
        self.poll_vote_due(index.0, broker.time().0).then(|| VoteDigest {
            node,
            index,
            digest: broker.digest(),
        })
    }

    /// Periodically compares the state hashes that the nodes have written into the log. Reports new results, and stops this node if its
    /// hash differs from the majority's.
    pub(crate) fn count_votes(&mut self, node: NodeId, entry: &AppliedEntry<'_>, outputs: &mut Vec<Output>) {
        let broker = entry.broker;
        if !self.poll_count_due(broker.index().0, broker.time().0) {
            return;
        }
        let voters = (entry.voters)();
        let verdicts = broker.voted().map(|voted| (voted, broker.digest_verdict(voted, &voters))).collect();
        let before = core::mem::replace(&mut self.reported, verdicts);
        let changed = self.reported.iter().filter(|(voted, verdict)| before.get(voted) != Some(verdict));
        outputs
            .extend(changed.map(|(voted, verdict)| Output::Notice(Notice::Voted(*voted, verdict.clone()))));
        let has_diverged = |(voted, verdict): &(&LogIndex, &DigestVerdict)| {
            **voted > self.log_at_start
                && matches!(verdict, DigestVerdict::Minority { differing, .. } if differing.contains(&node))
        };
        outputs.extend(
            self.reported.iter().find(has_diverged).map(|(voted, _)| Output::Fail(Failure::Diverged(*voted))),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_hash_their_state_at_the_same_entries_regardless_of_when_they_started() {
        let entries = [(5, 9_000), (6, 9_999), (7, 10_000), (8, 19_000), (9, 45_000), (8192, 45_001)];
        let due = |from: usize| {
            let mut digests = DigestVotes::default();
            let due = |(index, time): &&(u64, u64)| digests.poll_vote_due(*index, *time);
            entries[from..].iter().filter(due).map(|(index, _)| *index).collect::<Vec<_>>()
        };
        assert_eq!(due(0), [7, 9, 8192]);
        assert_eq!(
            due(2),
            [9, 8192],
            "a node that has just started cannot tell that its first entry begins an interval"
        );
    }
}
