//! A follower gets a snapshot that conflicts with its log, and the power fails. `replica/raft_rules.rs` has the two guards.

use quartet_sim::{EntryId, LATER_TERM_ASSERTION, ScriptedFollower};

use crate::assertions::{self, panic_of};

/// The second of two changes of the voters.
const FIVE: (EntryId, &[u64]) = ((1, 2), &[1, 2, 3, 4, 5]);

/// Servers 4 and 5 have become voters, while server 3 was cut off. The follower has forgotten what is committed, as after a restart.
/// Its last entry is not committed: the leader of term 2 has another there.
fn follower_after_two_changes() -> ScriptedFollower {
    let mut follower = ScriptedFollower::start();
    assert!(follower.append(1, (0, 0), &[&[1, 2, 3, 4], FIVE.1, &[]]));
    follower
}

#[test]
fn committed_changes_of_membership_outlast_a_torn_snapshot() {
    let mut follower = follower_after_two_changes();
    follower.receive_snapshot(2, (2, 3), FIVE, true);
    follower.lose_power();
    assert_eq!(follower.indexes(), [1, 2]);
    assert!(!follower.grants_vote(3, (0, 0)));
    assert!(follower.grants_vote(4, (2, 3)));
}

/// When this fails after an upgrade of openraft, `install_snapshot` may no longer be needed.
#[test]
fn openraft_alone_forgets_them_and_elects_a_second_leader() {
    let mut follower = follower_after_two_changes();
    let panic = panic_of(|| follower.receive_snapshot(2, (2, 3), FIVE, false));
    if assertions::are_on() {
        assert!(panic.is_some_and(|text| text.starts_with("committed log should never be truncated")));
        return;
    }
    assert_eq!(panic, None);
    follower.lose_power();
    // Servers 2 and 3 are a majority of the first three voters. Servers 1, 4 and 5 are a majority of all five.
    assert!(follower.grants_vote(3, (0, 0)));
}

#[test]
fn the_log_goes_on_behind_a_snapshot_whose_purge_was_lost() {
    let mut follower = follower_after_two_changes();
    follower.receive_snapshot(2, (2, 3), FIVE, true);
    follower.sync_snapshot();
    follower.lose_power();
    assert!(follower.append(2, (2, 3), &[&[]]));
    assert_eq!(follower.indexes(), [4]);
}

/// The leader of term 3 has committed entries of term 1, which overwrite those of term 2 (figure 8 of the Raft paper).
#[test]
fn the_log_goes_on_also_if_it_ended_in_a_later_term_than_the_snapshot() {
    for loses_power in [false, true] {
        let mut follower = ScriptedFollower::start();
        assert!(follower.append(2, (0, 0), &[&[]]));
        let panic = panic_of(|| {
            follower.receive_snapshot(3, (1, 3), ((0, 0), &[1, 2, 3]), true);
            follower.sync_snapshot();
        });
        assert_eq!(panic.as_deref(), assertions::are_on().then_some(LATER_TERM_ASSERTION));
        if panic.is_some() {
            return;
        }
        if loses_power {
            follower.lose_power();
        }
        assert!(follower.append(3, (1, 3), &[&[]]));
        assert_eq!(follower.indexes(), [4], "power lost: {loses_power}");
    }
}
