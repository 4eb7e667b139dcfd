//! A single Raft follower whose messages, disk syncs and power failures are scripted by a test. It covers the moments around a snapshot
//! install, which random seeds rarely hit.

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

/// The maximum election timeout, in milliseconds. After hearing from a leader, a follower grants no vote for this long.
const ELECTION: u64 = 300;

/// How often the log is synced while an RPC runs. It is more than any RPC needs: storing a vote, truncating and appending take three syncs.
const SYNCS: usize = 8;

/// The time by which the clock advances after a sync, because openraft notices a sync only once time has passed.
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

    /// Simulates a power failure that loses all unsynced writes, and restarts the server.
    pub fn lose_power(&mut self) {
        self.server.machine().disk.log.lose_unsynced();
        self.server.machine().disk.state.lose_unsynced();
        self.server.crash(false, &mut Random::new(0));
        self.server.start(&self.config, 0).expect("the server starts");
    }

    /// Sends AppendEntries from the leader of `term`. Each item of `entries` lists the voters of a membership entry, or is empty for a
    /// blank entry. Returns whether the follower accepted them.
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

    /// Sends a snapshot up to `last` from the leader of `term`. The follower writes it, but does not sync it yet. `membership` is the
    /// snapshot's last membership entry, with its voters.
    ///
    /// With `is_guarded`, the snapshot goes through `install_snapshot`, as in a real node. Otherwise it is passed directly to openraft.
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
