//! The options of openraft on which safety depends. The simulation compiles this file too.

use openraft::{Config, SnapshotPolicy};

/// The options for this longest election time-out, in milliseconds.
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
        // The member asks for checkpoints and purges: they are due by bytes, not by entries.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        ..Config::default()
    }
}
