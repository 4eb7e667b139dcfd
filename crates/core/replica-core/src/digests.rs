//! Votes on digests. Each node writes the digest of its state into the log, and a node whose state differs from the majority detects that
//! itself.
//!
//! ```text
//!   every 8192 entries, and every 10 s of replicated time ─► VoteDigest(own node, entry, digest) proposed
//!   votes applied, and counted soon after:
//!     a majority of the voters agrees ─┬─ this node agrees ─► it continues
//!                                      └─ this node differs ─► marked on its disk, it stops and is rebuilt at its next start
//!     no majority agrees ─► an error is logged, and no node stops
//! ```
//!
//! The entry alone decides when to vote, so all nodes vote on the same entries. A node stops only by its own judgement of votes from the
//! log. So no other node can stop it, and a majority that agrees never stops. A node that differs may answer clients until the votes are
//! counted, for ten seconds at most.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use quartet_broker::{Broker, DigestVerdict, LogIndex, NodeId, VoteDigest};

use crate::{AppliedEntry, Failure, Notice, Output};

/// Each node votes every so many entries, which is several seconds at full load. A vote costs a few bytes.
const VOTE_ENTRIES: u64 = 8192;

/// Each node also votes once in each such interval of replicated time, in milliseconds, so that an idle cluster detects a difference as
/// soon.
const VOTE_SPAN: u64 = 10_000;

/// The votes are counted every so many entries. All nodes vote within a few entries.
const JUDGE_ENTRIES: u64 = 64;

/// The votes are also counted after this much replicated time, in milliseconds.
const JUDGE_SPAN: u64 = 500;

/// What this process has voted on and found.
#[derive(Debug, Default)]
pub(crate) struct DigestVotes {
    /// The end of the log when this process started. An earlier process voted on entries up to there, perhaps with a state that was
    /// rebuilt since, and its votes are still in the log.
    began: LogIndex,
    /// The voting interval of the last entry; `None` before the first.
    span: Option<u64>,
    /// Replicated time when the votes were last counted.
    judged_at: u64,
    /// The result for each entry, so that it is logged once. There are as many as votes in the state.
    told: BTreeMap<LogIndex, DigestVerdict>,
}

impl DigestVotes {
    pub(crate) fn new(began: LogIndex) -> Self {
        Self { began, ..Self::default() }
    }

    /// Whether the nodes vote on this entry.
    fn is_due(&mut self, index: u64, time: u64) -> bool {
        let span = time / VOTE_SPAN;
        let next_span = self.span.is_some_and(|before| before < span);
        self.span = Some(span);
        next_span || index.is_multiple_of(VOTE_ENTRIES)
    }

    fn may_judge(&mut self, index: u64, time: u64) -> bool {
        let due = index.is_multiple_of(JUDGE_ENTRIES) || time >= self.judged_at.saturating_add(JUDGE_SPAN);
        if due {
            self.judged_at = time;
        }
        due
    }

    /// The vote on the state, if one is due.
    pub(crate) fn vote(&mut self, node: NodeId, broker: &Broker) -> Option<VoteDigest> {
        let index = broker.index();
        self.is_due(index.0, broker.time().0).then(|| VoteDigest { node, index, digest: broker.digest() })
    }

    /// Counts the votes, if that is due.
    pub(crate) fn judge(&mut self, node: NodeId, entry: &AppliedEntry<'_>, outputs: &mut Vec<Output>) {
        let broker = entry.broker;
        if !self.may_judge(broker.index().0, broker.time().0) {
            return;
        }
        let voters = (entry.voters)();
        let verdicts = broker.voted().map(|voted| (voted, broker.digest_verdict(voted, &voters))).collect();
        let before = core::mem::replace(&mut self.told, verdicts);
        let news = self.told.iter().filter(|(voted, verdict)| before.get(voted) != Some(verdict));
        outputs.extend(news.map(|(voted, verdict)| Output::Notice(Notice::Voted(*voted, verdict.clone()))));
        let is_against = |(voted, verdict): &(&LogIndex, &DigestVerdict)| {
            **voted > self.began
                && matches!(verdict, DigestVerdict::Minority { differing, .. } if differing.contains(&node))
        };
        outputs.extend(
            self.told.iter().find(is_against).map(|(voted, _)| Output::Fail(Failure::Diverged(*voted))),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_nodes_vote_on_the_same_entries() {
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
            "the first entry after a start begins a span; it is left to the others"
        );
    }
}
