//! One server whose messages, syncs and power failures a test chooses one by one. Few seeds meet the moments around a snapshot.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::channel::oneshot;
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use openraft::type_config::alias::{CommittedLeaderIdOf, LogIdOf, StoredMembershipOf, VoteOf};
use openraft::{Config, Entry, EntryPayload};
use quartet_broker::NodeId;

use crate::raft::rules::{install_snapshot, raft_rules};
use crate::raft::storage::RaftSnapshot;
use crate::raft::{Membership, Position, Raft, RaftServer, SimulatedTypes, StateImage};
use crate::seed::Random;
use crate::snapshot::Snapshot;

/// The term and the index of an entry.
pub type EntryId = (u64, u64);

/// The longest election time-out, in milliseconds. A follower grants no vote for so long after it has heard a leader.
const ELECTION: u64 = 300;

/// More than any call needs: a vote, a truncation and an append are three.
const SYNCS: usize = 8;

/// openraft notices a sync only after some time.
const MOMENT: Duration = Duration::from_millis(1);

/// Server 2 of a cluster that was formatted with the voters 1, 2 and 3. Server 1 leads in every term.
pub struct ScriptedFollower {
    server: RaftServer,
    config: Arc<Config>,
}

impl ScriptedFollower {
    /// Formats and starts the server.
    #[must_use]
    pub fn start() -> Self {
        let state =
            StateImage { position: position((0, 0), (0, 0), &[1, 2, 3]), snapshot: Snapshot::default() };
        let server = RaftServer::new(NodeId(2), state, None);
        let mut follower = Self { server, config: Arc::new(raft_rules(ELECTION)) };
        follower.lose_power();
        follower
    }

    /// The power fails, all that was not synced is lost, and the server starts again.
    pub fn lose_power(&mut self) {
        self.server.machine().disk.log.lose_unsynced();
        self.server.machine().disk.state.lose_unsynced();
        self.server.crash(false, &mut Random::new(0));
        self.server.start(&self.config, 0).expect("the server starts");
    }

    /// The leader of `term` sends entries of that term. One with voters changes the membership. Returns whether they were accepted.
    pub fn append(&mut self, term: u64, after: EntryId, entries: &[&[u64]]) -> bool {
        let entries = entries.iter().zip(after.1 + 1..).map(|(voters, index)| Entry {
            log_id: log_id((term, index)),
            payload: match voters {
                [] => EntryPayload::Blank,
                voters => EntryPayload::Membership(membership(voters)),
            },
        });
        let request = AppendEntriesRequest {
            vote: VoteOf::<SimulatedTypes>::new_committed(term, 1),
            prev_log_id: Some(log_id(after)),
            entries: entries.collect(),
            leader_commit: None,
        };
        self.call(async |raft| raft.append_entries(request).await.is_ok_and(|answer| answer.is_ok()))
            == Some(true)
    }

    /// The leader of `term` sends a snapshot up to `last`. It is written and not synced. `membership` is its last change of the voters.
    ///
    /// Without `is_guarded`, openraft gets the snapshot directly, and not as in the product.
    pub fn receive_snapshot(
        &mut self,
        term: u64,
        last: EntryId,
        membership: (EntryId, &[u64]),
        is_guarded: bool,
    ) {
        let vote = VoteOf::<SimulatedTypes>::new_committed(term, 1);
        let snapshot =
            RaftSnapshot { meta: position(last, membership.0, membership.1), snapshot: Snapshot::default() };
        self.call(async move |raft| match is_guarded {
            true => install_snapshot(&raft, vote, snapshot).await.is_ok(),
            false => raft.install_full_snapshot(vote, snapshot).await.is_ok(),
        });
        assert!(self.server.machine().is_installing, "the snapshot is not written");
    }

    /// Syncs the snapshot. The purge that follows is written and not synced.
    pub fn sync_snapshot(&mut self) {
        self.server.machine().disk.state.sync(usize::MAX);
        self.run(MOMENT);
    }

    /// Whether the server votes in `term` for server 3, whose log ends with `last`.
    pub fn grants_vote(&mut self, term: u64, last: EntryId) -> bool {
        self.run(Duration::from_millis(2 * ELECTION));
        let request = VoteRequest::new(VoteOf::<SimulatedTypes>::new(term, 3), Some(log_id(last)));
        self.call(async |raft| raft.vote(request).await.is_ok_and(|answer| answer.vote_granted)) == Some(true)
    }

    /// The indexes of the entries in the log.
    #[must_use]
    pub fn indexes(&self) -> Vec<u64> {
        self.server.machine().disk.log.written().entries.keys().copied().collect()
    }

    /// Makes a call, and syncs the log whenever the server waits. Returns `None` if the server has not answered.
    fn call<F: Future<Output = bool> + Send + 'static>(
        &mut self,
        call: impl FnOnce(Raft) -> F,
    ) -> Option<bool> {
        let (done, answer) = oneshot::channel();
        self.server.spawn(|raft| call(raft).map(|answer| done.send(answer).unwrap_or(())));
        for _ in 0..SYNCS {
            self.run(MOMENT);
            self.server.machine().disk.log.sync(usize::MAX);
        }
        answer.now_or_never()?.ok()
    }

    fn run(&mut self, passed: Duration) {
        self.server.run(passed).expect("the server runs");
    }
}

fn log_id((term, index): EntryId) -> LogIdOf<SimulatedTypes> {
    LogIdOf::<SimulatedTypes>::new(CommittedLeaderIdOf::<SimulatedTypes>::new(term), index)
}

fn membership(voters: &[u64]) -> Membership {
    Membership::new_with_defaults(vec![BTreeSet::from_iter(voters.iter().copied())], [])
}

fn position(last: EntryId, changed: EntryId, voters: &[u64]) -> Position {
    let last_membership =
        StoredMembershipOf::<SimulatedTypes>::new(Some(log_id(changed)), membership(voters));
    Position { last_log_id: Some(log_id(last)), last_membership }
}
