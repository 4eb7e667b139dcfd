//! Holds this node's log against the entries that other nodes know to be committed (`replica-core/own_disk.rs`).

use openraft::RaftLogReader;
use openraft::storage::RaftLogStorage;
use quartet_replica_core::own_disk::{Commits, EntryId, Evidence, OnlyVoter};

use crate::disk::judge::entry_id;
use crate::formed::Formed;
use crate::peers::proto;

fn own(formed: &Formed) -> Commits {
    Commits {
        in_log: entry_id(formed.log.committed()),
        reported: formed.peers.disk_judge.committed(),
        members_at: entry_id(formed.peers.membership_at()).index,
    }
}

/// What this node tells its peers.
pub(crate) fn known(formed: &Formed) -> Option<proto::Commits> {
    let Commits { in_log, reported, members_at } = own(formed);
    let [in_log, reported] =
        [in_log, reported].map(|EntryId { term, index }| Some(proto::EntryId { term, index }));
    Some(proto::Commits { in_log, reported, members_at })
}

/// Takes in what a peer has as [`known`].
pub(crate) async fn hear(formed: &Formed, commits: Option<proto::Commits>) {
    let Some(proto::Commits { in_log, reported, members_at }) = commits else { return };
    let [in_log, reported] = [in_log, reported]
        .map(Option::unwrap_or_default)
        .map(|proto::EntryId { term, index }| EntryId { term, index });
    weigh(formed, Commits { in_log, reported, members_at }).await;
}

/// Takes in the commit of a leader that this node cannot ask, since its disk may be from before that leader has joined.
pub(crate) async fn hear_unknown_leader(formed: &Formed, committed: EntryId) {
    weigh(formed, Commits { in_log: committed, ..own(formed) }).await;
}

async fn weigh(formed: &Formed, theirs: Commits) {
    let only_voter = as_only_voter(formed, theirs.in_log).await;
    if let Some(stale) =
        formed.peers.disk_judge.weigh(Evidence::Report { theirs, own: own(formed), only_voter })
    {
        formed.shutdown.fail(stale);
    }
}

/// The only voter elects itself and commits without asking anybody, so it can only be stopped.
async fn as_only_voter(formed: &Formed, committed: EntryId) -> Option<OnlyVoter> {
    if !formed.is_only_voter() {
        return None;
    }
    // The metrics can lag behind what Raft has sent, which must not condemn a good disk.
    let alone = [formed.node().0];
    let asked = formed.raft.with_raft_state(move |state| {
        let members = state.membership_state.effective();
        members
            .voter_ids()
            .eq(alone)
            .then(|| [*members.log_id(), state.log_ids.last().copied()].map(|id| entry_id(id).index))
    });
    let [members_at, last] = asked.await.ok()??;
    let found = formed
        .log
        .clone()
        .get_log_reader()
        .await
        .try_get_log_entries(committed.index..=committed.index)
        .await;
    let found = found.iter().flatten().next().map(|entry| entry_id(Some(entry.log_id)));
    Some(OnlyVoter { members_at, last, found })
}
