//! Decides what a node may do on its disk: found a cluster, vote, or nothing at all.
//!
//! A disk cannot tell that it was emptied or set back to a snapshot. Only the other nodes can, so [`OwnDisk`] collects what they show.
//!
//! | the other nodes show | so |
//! | --- | --- |
//! | that they take this empty node for a member | a cluster exists, and it founds none |
//! | a boot of this node that this disk has not counted | the disk is stale for good |
//! | that it has confirmed an entry which its log lacks | the disk is stale for good |
//! | a committed entry that it lacks, though it is the only voter | the disk is stale for good |
//! | a committed entry | it elects no node that lacks the entry, and follows no leader of an earlier term |
//!
//! Only the leader of that time knows who has confirmed an entry, and only until its term ends. The last rule needs no such witness. It
//! costs a good disk nothing, since a node that lacks a committed entry cannot win a correct election (Raft §5.4.1).
//!
//! A copy on which the node is the only voter commits before anybody can object, and so begins a second history. The others do not believe
//! it, and keep their own committed entries.

use core::ops::RangeInclusive;
use core::time::Duration;

use quartet_broker::Boot;

use crate::Moment;

/// A running node calls each member of its cluster at least once in this interval, either as their leader or to look for one.
pub const CALLS_WITHIN: Duration = Duration::from_millis(2500);

/// Names a log entry. The order is that in which Raft compares logs. The default stands for an empty log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryId {
    /// The term of the leader that has made the entry.
    pub term: u64,
    /// The entry's place in the log.
    pub index: u64,
}

impl EntryId {
    /// Whether this entry is of another history than `committed`. Each later leader has a committed entry, and appends only behind it.
    #[must_use]
    pub fn contradicts(self, committed: Self) -> bool {
        self.term > committed.term && self.index <= committed.index
    }
}

/// What a node knows to be committed. Members exchange this when they start, and while they have no leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Commits {
    /// The last committed entry of its own log.
    pub in_log: EntryId,
    /// The highest entry that others have reported to it.
    pub reported: EntryId,
    /// The index of the last membership that it has applied.
    pub members_at: u64,
}

/// What the log of the only voter says to a member's [`Commits`]. Nothing is committed without that voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OnlyVoter {
    /// The index of its last membership.
    pub members_at: u64,
    /// The index of its last entry.
    pub last: u64,
    /// Its entry at the index of the member's committed entry. A purged entry is `None`, and proves nothing.
    pub found: Option<EntryId>,
}

impl OnlyVoter {
    fn lacks(self, committed: EntryId) -> bool {
        committed.index > self.last || (committed.index > 0 && self.found.is_some_and(|own| own != committed))
    }
}

/// What a node learns about its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// A node of an existing cluster has called this empty node, or another empty seed, as its member.
    CalledAsMember,
    /// The command that has started this process has just made its directory, for a new cluster. So the disk was never emptied.
    MadeForNewCluster,
    /// This process has stored a new boot number on the disk: at its start, or after the cluster had declared it down.
    BootStored(Boot),
    /// The cluster knows this boot of the node: a peer has refused a call for it, or it was in the log at the start.
    BootKnown(Boot),
    /// The leader knows that this node has confirmed the entry, and the log lacks it.
    ConfirmedEntryMissing(EntryId),
    /// An earlier process has noted that this entry is committed.
    Committed(EntryId),
    /// A member has said what it knows.
    Report {
        /// What the member knows.
        theirs: Commits,
        /// What this node knows.
        own: Commits,
        /// Set if this node is the only voter.
        only_voter: Option<OnlyVoter>,
    },
    /// Each member has answered the first call of this process, or has had its time for that.
    MembersAsked,
}

/// The proof that a disk is an old copy, or has lost synced writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stale {
    /// Another process has run this node under a boot that the disk had not counted.
    Boot {
        /// The boot of this process.
        own: Boot,
        /// The highest boot that the cluster knows.
        known: Boot,
    },
    /// The log lacks entries that the node has confirmed, up to this one.
    Entry(EntryId),
}

/// Whether the disk allows a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// Nothing speaks against it.
    Yes,
    /// The other nodes have not had the time to object.
    NotYet,
    /// The step could cost acknowledged messages.
    No,
}

/// All that one process knows about its own disk.
#[derive(Clone, Debug)]
pub struct OwnDisk {
    started: Moment,
    is_called: bool,
    is_made_for_new_cluster: bool,
    /// The boots that this process has counted.
    boots: Option<RangeInclusive<Boot>>,
    has_asked_members: bool,
    committed: EntryId,
    stale: Option<Stale>,
}

impl OwnDisk {
    /// For a process that can be called from `started` on.
    #[must_use]
    pub fn new(started: Moment) -> Self {
        Self {
            started,
            is_called: false,
            is_made_for_new_cluster: false,
            boots: None,
            has_asked_members: false,
            committed: EntryId::default(),
            stale: None,
        }
    }

    /// Takes in one piece of evidence. Nothing takes back an earlier proof that the disk is stale.
    pub fn learn(&mut self, evidence: Evidence) {
        match evidence {
            Evidence::CalledAsMember => self.is_called = true,
            Evidence::MadeForNewCluster => self.is_made_for_new_cluster = true,
            Evidence::BootStored(boot) => {
                self.boots = Some(self.boots.as_ref().map_or(boot, |boots| *boots.start())..=boot);
            }
            Evidence::BootKnown(known) => self.stale = self.stale.or(self.staleness_from_boot(known)),
            Evidence::ConfirmedEntryMissing(entry) => _ = self.stale.get_or_insert(Stale::Entry(entry)),
            Evidence::Committed(entry) => self.committed = self.committed.max(entry),
            // A member with an older membership has nothing new to tell, unless it is a copy that has gone on alone.
            Evidence::Report { theirs, own, .. } if theirs.members_at < own.members_at => {}
            Evidence::Report { theirs, only_voter: Some(log), .. } => {
                if log.lacks(theirs.in_log) || log.members_at < theirs.members_at {
                    self.stale.get_or_insert(Stale::Entry(theirs.in_log));
                }
            }
            Evidence::Report { theirs, own, only_voter: None } => {
                let credible = [theirs.in_log, theirs.reported]
                    .into_iter()
                    .filter(|entry| !entry.contradicts(own.in_log));
                self.committed = credible.fold(self.committed, EntryId::max);
            }
            Evidence::MembersAsked => self.has_asked_members = true,
        }
    }

    /// Returns the proof of a stale disk if the cluster knows a boot that another process has used.
    ///
    /// A process that was declared down goes on under its next boot. A peer may know that boot from the log, and then refuse a late call
    /// that still names the one before. That proves nothing.
    fn staleness_from_boot(&self, known: Boot) -> Option<Stale> {
        let (first, own) = self.boots.clone()?.into_inner();
        if known > own || known == own && own == first { Some(Stale::Boot { own, known }) } else { None }
    }

    /// The proof that the node must never run on this disk again, if there is one.
    #[must_use]
    pub fn proof_of_staleness(&self) -> Option<Stale> {
        self.stale
    }

    /// The highest entry that a member has reported as committed.
    #[must_use]
    pub fn highest_known_commit(&self) -> EntryId {
        self.committed
    }

    /// Whether each member has had the time to object to this process.
    #[must_use]
    pub fn has_asked_members(&self) -> bool {
        self.has_asked_members
    }

    /// Whether this empty node may found a cluster, if all its seeds are empty too. One call forbids it for as long as the process runs,
    /// because the caller may be silent later: a standby restarts for its promotion.
    #[must_use]
    pub fn permission_to_found(&self, now: Moment) -> Permission {
        if self.is_called {
            Permission::No
        } else if now < self.started + CALLS_WITHIN && !self.is_made_for_new_cluster {
            Permission::NotYet
        } else {
            Permission::Yes
        }
    }

    /// Whether this node may help to elect a node whose log ends at `last`, be it itself or another.
    #[must_use]
    pub fn permission_to_vote_for(&self, last: EntryId) -> Permission {
        self.permission_to_vote_or_follow(last < self.committed)
    }

    /// Whether this node may confirm entries to a leader of `term`. An old copy may have forgotten that it has deposed that leader.
    #[must_use]
    pub fn permission_to_follow(&self, term: u64) -> Permission {
        self.permission_to_vote_or_follow(term < self.committed.term)
    }

    fn permission_to_vote_or_follow(&self, is_behind: bool) -> Permission {
        if self.stale.is_some() || is_behind {
            Permission::No
        } else if self.has_asked_members {
            Permission::Yes
        } else {
            Permission::NotYet
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Evidence::*;
    use super::*;

    fn after(evidence: impl IntoIterator<Item = Evidence>) -> OwnDisk {
        let mut disk = OwnDisk::new(Moment::START);
        evidence.into_iter().for_each(|evidence| disk.learn(evidence));
        disk
    }

    fn entry(term: u64, index: u64) -> EntryId {
        EntryId { term, index }
    }

    #[test]
    fn empty_node_founds_a_cluster_only_if_nobody_has_called_in_time() {
        let times = [CALLS_WITHIN / 2, CALLS_WITHIN, CALLS_WITHIN * 1000].map(Moment);
        assert_eq!(
            times.map(|now| after([]).permission_to_found(now)),
            [Permission::NotYet, Permission::Yes, Permission::Yes]
        );
        assert_eq!(times.map(|now| after([CalledAsMember]).permission_to_found(now)), [Permission::No; 3]);
    }

    #[test]
    fn directory_that_was_made_for_a_new_cluster_needs_no_wait_but_still_heeds_a_call() {
        let now = Moment(Duration::ZERO);
        assert_eq!(after([MadeForNewCluster]).permission_to_found(now), Permission::Yes);
        assert_eq!(after([MadeForNewCluster, CalledAsMember]).permission_to_found(now), Permission::No);
    }

    #[test]
    fn only_the_boot_of_another_process_proves_a_disk_stale() {
        let is_stale = |last: u64, known| {
            after((5..=last).map(Boot).map(BootStored).chain([BootKnown(Boot(known))]))
                .proof_of_staleness()
                .is_some()
        };
        assert_eq!([4, 5, 6].map(|known| is_stale(5, known)), [false, true, true]);
        assert_eq!([5, 6, 7, 8].map(|known| is_stale(7, known)), [false, false, false, true]);
    }

    #[test]
    fn node_asks_the_members_before_it_votes_and_elects_nobody_who_lacks_a_committed_entry() {
        assert_eq!(after([]).permission_to_vote_for(entry(1, 1)), Permission::NotYet);
        assert_eq!(after([MembersAsked]).permission_to_vote_for(EntryId::default()), Permission::Yes);
        let disk = after([Committed(entry(2, 50)), Committed(entry(2, 10)), MembersAsked]);
        assert_eq!(
            [entry(1, 99), entry(2, 49), entry(2, 50), entry(3, 51)]
                .map(|last| disk.permission_to_vote_for(last)),
            [Permission::No, Permission::No, Permission::Yes, Permission::Yes]
        );
    }

    #[test]
    fn node_follows_no_leader_from_before_a_committed_entry() {
        assert_eq!(after([]).permission_to_follow(1), Permission::NotYet);
        let disk = after([Committed(entry(2, 50)), MembersAsked]);
        assert_eq!(
            [1, 2, 3].map(|term| disk.permission_to_follow(term)),
            [Permission::No, Permission::Yes, Permission::Yes]
        );
    }

    /// A report to a node that has committed entry 50 of term 2, and whose last membership is entry 10.
    fn report(in_log: EntryId, members_at: u64, only_voter: Option<OnlyVoter>) -> OwnDisk {
        let own = Commits { in_log: entry(2, 50), members_at: 10, ..Commits::default() };
        after([Report { theirs: Commits { in_log, members_at, ..own }, own, only_voter }, MembersAsked])
    }

    #[test]
    fn only_voter_is_stale_if_it_lacks_a_committed_entry_or_membership() {
        let is_stale = |members_at, last, found| {
            report(entry(2, 40), members_at, Some(OnlyVoter { members_at: 10, last, found }))
                .proof_of_staleness()
                .is_some()
        };
        assert_eq!([9, 10, 11].map(|members_at| is_stale(members_at, 39, None)), [false, true, true]);
        assert_eq!([9, 10, 11].map(|members_at| is_stale(members_at, 40, None)), [false, false, true]);
        assert_eq!([2, 3].map(|term| is_stale(10, 40, Some(entry(term, 40)))), [false, true]);
    }

    #[test]
    fn commits_of_a_second_history_hold_up_no_election() {
        let holds_up = |(theirs, members_at)| {
            report(theirs, members_at, None).permission_to_vote_for(entry(2, 50)) == Permission::No
        };
        assert_eq!(
            [(entry(3, 51), 10), (entry(3, 50), 10), (entry(3, 51), 9)].map(holds_up),
            [true, false, false]
        );
    }

    proptest! {
        #[test]
        fn disk_that_lacks_a_confirmed_entry_never_votes_again(later in prop::collection::vec((0..4_usize, 0..9_u64), 0..20)) {
            let evidence = |(kind, n): (usize, u64)| [BootStored(Boot(n)), BootKnown(Boot(n)), Committed(entry(1, n)), MembersAsked][kind];
            let disk = after([ConfirmedEntryMissing(entry(1, 5))].into_iter().chain(later.into_iter().map(evidence)));
            prop_assert_eq!(disk.proof_of_staleness(), Some(Stale::Entry(entry(1, 5))));
            prop_assert_eq!(disk.permission_to_vote_for(entry(9, 9)), Permission::No);
        }
    }
}
