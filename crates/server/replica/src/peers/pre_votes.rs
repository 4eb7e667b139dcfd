//! Holds back pre-votes while an election waits for slow disks.
//!
//! An election syncs a vote three times in a row: at the candidate, at the voters, and at the new leader. openraft's election timeout
//! runs meanwhile. If a sync takes longer than that, each election is replaced by the next before it can end.
//!
//! A pre-vote that is held back is like a lost one, so it cannot harm safety. Raft asks again after its timeout.

use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use quartet_broker::NodeId;

/// The maximum time for which pre-votes are held back, so that one disk stall does not keep a node out of elections for long.
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// Whether other nodes may still be syncing the vote that this node synced in the time span `during`. Assumes that their disks are equally
/// slow, and that a sync may have to wait for an earlier one.
pub(super) fn others_may_be_syncing(during: &Range<Instant>, now: Instant) -> bool {
    now < during.end + ((during.end - during.start) * 2).min(LONGEST_PAUSE)
}

/// Tracks unanswered vote requests, so that no pre-vote is sent to those voters. A voter would answer both at the same moment, and the
/// pre-vote's answer could overtake the vote.
#[derive(Default)]
pub(crate) struct OpenVotes(Vec<(NodeId, Weak<()>)>);

impl OpenVotes {
    /// Registers a vote request to `voter`. It counts as unanswered until the returned guard is dropped.
    pub(super) fn open(&mut self, voter: NodeId) -> Arc<()> {
        let open = Arc::new(());
        self.0.retain(|(_, open)| open.strong_count() > 0);
        self.0.push((voter, Arc::downgrade(&open)));
        open
    }

    pub(super) fn awaits(&self, voter: NodeId) -> bool {
        self.0.iter().any(|(node, open)| *node == voter && open.strong_count() > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pre_votes_pause_for_twice_the_sync_time_up_to_a_limit() {
        let start = Instant::now();
        let at = |milliseconds| start + Duration::from_millis(milliseconds);
        for (synced, free) in [(1, 3), (1_000, 3_000), (60_000, 70_000)] {
            assert!(others_may_be_syncing(&(start..at(synced)), at(free - 1)));
            assert!(!others_may_be_syncing(&(start..at(synced)), at(free)));
        }
    }

    #[test]
    fn only_the_voter_that_has_not_answered_is_awaited() {
        let mut votes = OpenVotes::default();
        let _open = votes.open(NodeId(1));
        drop(votes.open(NodeId(2)));
        assert_eq!([1, 2, 3].map(|voter| votes.awaits(NodeId(voter))), [true, false, false]);
    }
}
