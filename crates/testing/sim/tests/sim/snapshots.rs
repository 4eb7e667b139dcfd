//! Tests a power failure while a follower installs a snapshot that conflicts with its log. The two safeguards under test are in
//! `replica/raft_rules.rs`.

use quartet_sim::{EntryId, LATER_TERM_ASSERTION, ScriptedFollower};

use crate::assertions::{self, panic_of};

/// The membership entry that makes all five servers voters: its term and index, and the voters.
const FIVE: (EntryId, &[u64]) = ((1, 2), &[1, 2, 3, 4, 5]);

/// Returns a follower whose log has made servers 4 and 5 voters while server 3 was cut off. It does not know the commit index, as after a
/// restart. Its last entry is uncommitted, and conflicts with the log of the leader of term 2.
fn follower_after_two_changes() -> ScriptedFollower {
    let mut follower = ScriptedFollower::start();
    assert!(follower.append(1, (0, 0), &[&[1, 2, 3, 4], FIVE.1, &[]]));
    follower
}

#[test]
fn committed_membership_changes_survive_power_loss_during_snapshot_install() {
    let mut follower = follower_after_two_changes();
    follower.receive_snapshot(2, (2, 3), FIVE, true);
    follower.lose_power();
    assert_eq!(follower.indexes(), [1, 2]);
    assert!(!follower.grants_vote(3, (0, 0)));
    assert!(follower.grants_vote(4, (2, 3)));
}

/// Demonstrates the openraft bug that our wrapper `install_snapshot` works around. If this test fails after an upgrade of openraft, the
/// wrapper may no longer be needed.
#[test]
fn unguarded_openraft_snapshot_install_truncates_committed_membership_changes() {
    let mut follower = follower_after_two_changes();
    let panic = panic_of(|| follower.receive_snapshot(2, (2, 3), FIVE, false));
    if assertions::are_on() {
        assert!(panic.is_some_and(|text| text.starts_with("committed log should never be truncated")));
        return;
    }
    assert_eq!(panic, None);
    follower.lose_power();
    // This vote allows two leaders: servers 2 and 3 are a majority of the first three voters, and servers 1, 4 and 5 are a majority of all
    // five.
    assert!(follower.grants_vote(3, (0, 0)));
}

#[test]
fn follower_appends_after_a_snapshot_even_if_power_loss_undid_the_log_purge() {
    let mut follower = follower_after_two_changes();
    follower.receive_snapshot(2, (2, 3), FIVE, true);
    follower.sync_snapshot();
    follower.lose_power();
    assert!(follower.append(2, (2, 3), &[&[]]));
    assert_eq!(follower.indexes(), [4]);
}

/// The leader of term 3 has committed entries of term 1, which overwrite those of term 2 (figure 8 of the Raft paper).
#[test]
fn follower_appends_after_a_snapshot_of_an_earlier_term_than_its_last_entry() {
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
