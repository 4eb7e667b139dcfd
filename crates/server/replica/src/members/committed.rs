//! Holds this node's log against the entries that other nodes know to be committed (`replica-core/own_disk.rs`).

use openraft::async_runtime::WatchReceiver;
use openraft::storage::RaftLogStorage;
use quartet_raft_log::{LogId, Vote};
use quartet_replica_core::own_disk::{EntryId, Evidence};
use tonic::Status;

use crate::disk::judge::entry_id;
use crate::formed::Formed;
use crate::peers::proto;

/// The last entry that this node knows to be committed, from its own log or from a peer.
pub(crate) async fn known(formed: &Formed) -> Option<proto::EntryId> {
    let own = formed.log.clone().read_committed().await.ok()?;
    let EntryId { term, index } = entry_id(own).max(formed.peers.disk_judge.committed());
    Some(proto::EntryId { term, index })
}

/// Takes in what a peer has as [`known`].
pub(crate) async fn hear(formed: &Formed, committed: Option<proto::EntryId>) {
    if let Some(proto::EntryId { term, index }) = committed {
        formed.peers.disk_judge.learn(Evidence::Committed(EntryId { term, index }));
        check_only_voter(formed, EntryId { term, index }).await;
    }
}

/// Fails unless Raft may see a request of the leader with this `vote`, which has `committed` that entry.
pub(crate) async fn check_leader(
    formed: &Formed,
    vote: Vote,
    committed: Option<LogId>,
) -> Result<(), Status> {
    check_only_voter(formed, entry_id(committed)).await;
    // If this node has the later term, Raft refuses the leader itself, and tells it why.
    let term = vote.leader_id.term.max(formed.leadership.borrow().term);
    formed.peers.disk_judge.check_leader(term).await
}

/// The only voter elects itself and commits without asking anybody, so it can only be stopped.
async fn check_only_voter(formed: &Formed, committed: EntryId) {
    let alone = [formed.node().0];
    if !formed.raft.server_metrics().borrow_watched().membership_config.voter_ids().eq(alone) {
        return;
    }
    // The metrics can lag behind what Raft has sent, which must not condemn a good disk.
    let last = formed.raft.with_raft_state(move |state| {
        state
            .membership_state
            .effective()
            .voter_ids()
            .eq(alone)
            .then(|| entry_id(state.log_ids.last().copied()).index)
    });
    if let Ok(Some(last)) = last.await
        && let Some(stale) = formed.peers.disk_judge.weigh(Evidence::OnlyVoter { committed, last })
    {
        formed.shutdown.fail(stale);
    }
}
