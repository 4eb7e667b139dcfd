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

/// Each node proposes its state digest once per this many entries, which is several seconds at full load. A vote costs a few bytes.
const VOTE_ENTRIES: u64 = 8192;

/// Each node also proposes its state digest at this interval of replicated time, in milliseconds, so that an idle cluster detects
/// divergence as quickly as a busy one.
const VOTE_INTERVAL: u64 = 10_000;

/// The digest votes are counted once per this many entries. The votes of all nodes arrive within a few entries of each other.
const COUNT_ENTRIES: u64 = 64;

/// The votes are also counted after this much replicated time, in milliseconds.
const COUNT_INTERVAL: u64 = 500;

/// Decides when this node proposes its state digest, and compares the digests of all nodes.
#[derive(Debug, Default)]
pub(crate) struct DigestVotes {
    /// The last log index when this process started. Votes on entries up to this index never stop the node: an earlier process cast them,
    /// and the state may have been rebuilt since.
    log_at_start: LogIndex,
    /// The previous entry's time divided by [`VOTE_INTERVAL`]. A vote is due when this number rises. `None` before the first entry.
    span: Option<u64>,
    /// Replicated time when the votes were last counted.
    counted_at: u64,
    /// The last reported verdict for each voted index, so that a verdict is logged only once. Bounded by the votes that the state keeps.
    reported: BTreeMap<LogIndex, DigestVerdict>,
}

impl DigestVotes {
    pub(crate) fn new(log_at_start: LogIndex) -> Self {
        Self { log_at_start, ..Self::default() }
    }

    /// Whether the nodes vote on the state digest after the entry with this index and time.
    fn is_due(&mut self, index: u64, time: u64) -> bool {
        let span = time / VOTE_INTERVAL;
        let next_span = self.span.is_some_and(|before| before < span);
        self.span = Some(span);
        next_span || index.is_multiple_of(VOTE_ENTRIES)
    }

    fn is_count_due(&mut self, index: u64, time: u64) -> bool {
        let due =
            index.is_multiple_of(COUNT_ENTRIES) || time >= self.counted_at.saturating_add(COUNT_INTERVAL);
        if due {
            self.counted_at = time;
        }
        due
    }

    /// Returns this node's digest of the current state as a command to propose, if a vote is due.
    pub(crate) fn vote(&mut self, node: NodeId, broker: &Broker) -> Option<VoteDigest> {
        let index = broker.index();
        self.is_due(index.0, broker.time().0).then(|| VoteDigest { node, index, digest: broker.digest() })
    }

    /// Counts the digest votes if a count is due. Reports new verdicts, and stops this node if its digest differs from the majority's.
    pub(crate) fn count_votes(&mut self, node: NodeId, entry: &AppliedEntry<'_>, outputs: &mut Vec<Output>) {
        let broker = entry.broker;
        if !self.is_count_due(broker.index().0, broker.time().0) {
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
    fn digest_votes_fall_on_the_same_entries_whenever_a_node_started() {
        let entries = [(5, 9_000), (6, 9_999), (7, 10_000), (8, 19_000), (9, 45_000), (8192, 45_001)];
        let due = |from: usize| {
            let mut digests = DigestVotes::default();
            let due = |(index, time): &&(u64, u64)| digests.is_due(*index, *time);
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
