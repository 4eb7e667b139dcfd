//! How openraft must be used to be safe: its options, and the steps around a snapshot. The simulation compiles this file too.

use std::io;

use openraft::errors::RaftError;
use openraft::raft::{AppendEntriesRequest, SnapshotResponse};
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{LogIdOf, SmSnapshotOf, VoteOf};
use openraft::{Config, Raft, RaftTypeConfig, SnapshotPolicy};

/// Returns the openraft options that Quartet requires. `election_timeout_max` is in milliseconds.
pub(crate) fn raft_rules(election_timeout_max: u64) -> Config {
    Config {
        election_timeout_max,
        enable_pre_vote: Some(true),
        // The log of a killed leader may lack entries that it had sent and not yet written. If it led again in the same term, it could
        // write other entries under the same term and index, which no follower can detect (Raft §5.3).
        enable_leader_restore: Some(false),
        // With four voters or more, a leader that cannot reach a majority may still reach enough voters to block every other candidate.
        // So it pauses its heartbeats again and again for this long, and these voters can vote for another leader.
        quorum_loss_probe_interval: Some(election_timeout_max.saturating_mul(2)),
        // Disable openraft's own snapshots and purges. Quartet triggers them itself, by bytes rather than by number of entries.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        ..Config::default()
    }
}

/// Installs a leader's snapshot. Until it is on disk, the log keeps the entries before the snapshot's last one.
///
/// If the log has another entry at the snapshot's last index, openraft 0.10.2 first deletes all entries that it does not know to be
/// committed. Committed changes of membership can be among them. After a crash at that moment the node would go by an older membership,
/// whose majority could elect a second leader.
///
/// To avoid that, the node first handles an empty AppendEntries that follows the snapshot, which the leader could have sent as well. This
/// deletes only the conflicting entry and later ones, so openraft then finds no conflict.
pub(crate) async fn install_snapshot<C: RaftTypeConfig, M: RaftStateMachine<C>>(
    raft: &Raft<C, M>,
    vote: VoteOf<C>,
    snapshot: SmSnapshotOf<C, M>,
) -> Result<SnapshotResponse<C>, RaftError<C>> {
    let request = AppendEntriesRequest {
        vote: vote.clone(),
        prev_log_id: snapshot.meta.last_log_id.clone(),
        entries: Vec::new(),
        leader_commit: None,
    };
    // Ignore the result: a conflict is the usual answer, and an outdated vote is rejected again below.
    raft.append_entries(request).await?.ok();
    Ok(raft.install_full_snapshot(vote, snapshot).await?)
}

/// Purges the log if its last entry has a lower index but a higher term than the last applied entry. Call it before Raft starts.
///
/// A crash between a snapshot and its purge leaves a log that ends before the state. openraft 0.10.2 notices that by comparing terms
/// first. So it would keep the uncommitted entries of a later term, and append the next entry behind a gap.
pub(crate) async fn purge_overtaken_log<C: RaftTypeConfig>(
    log: &mut impl RaftLogStorage<C>,
    applied: Option<LogIdOf<C>>,
) -> io::Result<()> {
    match (log.get_log_state().await?.last_log_id, applied) {
        (Some(last), Some(applied)) if last.index < applied.index && last > applied => {
            log.purge(applied).await
        }
        _ => Ok(()),
    }
}
