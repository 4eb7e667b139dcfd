//! Keeps a leader's requests from Raft if that leader, or this node, runs on an old copy of a disk (`replica-core/own_disk.rs`).

use std::sync::atomic::Ordering;

use quartet_broker::NodeId;
use quartet_raft_log::{LogId, Vote};
use tonic::Status;

use crate::disk::judge::entry_id;
use crate::formed::Formed;
use crate::members::committed;
use crate::members::others_led::poll_leader_and_commits_briefly;

/// Whether one of these entries of a leader would replace an entry that this node has committed.
pub(crate) fn contradicts_log(formed: &Formed, entries: impl IntoIterator<Item = LogId>) -> bool {
    let committed = entry_id(formed.log.committed());
    committed.index > 0 && entries.into_iter().any(|entry| entry_id(Some(entry)).contradicts(committed))
}

/// Fails unless Raft may see a request of the leader with this `vote` and this `commit`.
pub(crate) async fn check_leader(
    formed: &Formed,
    vote: Vote,
    commit: Option<LogId>,
    contradicts_log: bool,
) -> Result<(), Status> {
    // Either that leader or this node may run on an old copy. The exchange stops the one that is its own only voter.
    if contradicts_log || formed.is_only_voter() {
        match formed.peers.member(NodeId(vote.leader_id.voted_for)) {
            Some(_) => _ = Box::pin(poll_leader_and_commits_briefly(formed)).await,
            None => Box::pin(committed::hear_unknown_leader(formed, entry_id(commit))).await,
        }
    }
    let term = vote.leader_id.term;
    if contradicts_log {
        if formed.contact.refused_term.swap(term, Ordering::Relaxed) != term {
            tracing::warn!(
                "the leader lacks entries that this node has committed, so it runs on an old copy of a disk and is not followed; \
                 save this node's data directory, and see docs/members.md"
            );
        }
        return Err(Status::unavailable("the leader lacks entries that this node has committed"));
    }
    // If this node has the later term, Raft refuses the leader itself, and tells it why.
    let term = term.max(formed.leadership.borrow().term);
    formed.peers.disk_judge.check_leader(term).await
}
