//! A *roster* lists the workers of a work queue in the order in which they get jobs, so that sending a job need not scan all workers.
//!
//! A roster is a cache and not part of the replicated state. It selects the same worker as [`WorkQueue::choose_worker`] would among all
//! workers. A worker is ranked again when its session changes or one of its jobs times out. A change that affects all workers discards the
//! rosters. `jobs/roster.rs` performs these updates.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Included};

use quartet_packet::TopicFilter;

use crate::receivers::sessions::Sessions;
use crate::receivers::work_queue::WorkQueue;
use crate::receivers::work_queue::rules::JobKey;
use crate::receivers::work_queue::worker::Worker;
use crate::stores::cluster::ClusterState;
use crate::values::connection_id::Origin;
use crate::values::receiver::SessionSlot;

/// The worker with the lowest rank gets the next job. Normally that is the least loaded: (jobs in flight, 0). If one worker gets all jobs
/// (`JobKey::All`), the rank is (timed-out jobs, log index of the worker's CONNECT).
type Rank = (u64, u64);

/// A cache of one work queue's workers, in the order in which they get jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Roster {
    /// The filters whose subscribers are workers, each with whether it counts as a shared subscription. If a session has several of these
    /// filters, the first applies.
    pub(crate) filters: Vec<(TopicFilter, bool)>,
    pub(crate) workers: BTreeMap<SessionSlot, (Worker, Option<Rank>)>,
    pub(crate) ranked: BTreeSet<(Rank, SessionSlot)>,
    /// The workers whose window is full of timed-out jobs.
    pub(crate) stuck: BTreeSet<SessionSlot>,
    /// The sessions that must be ranked again before the next worker is chosen.
    pub(crate) stale: BTreeSet<SessionSlot>,
}

/// The cached worker lists of all work queues that have had jobs, by the work queue's session slot.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rosters {
    pub(crate) by_queue: BTreeMap<SessionSlot, Roster>,
    /// Each worker with the work queues whose lists have it.
    pub(crate) members: BTreeSet<(SessionSlot, SessionSlot)>,
    /// The version of the access rights and the cluster version for which the cache is valid.
    pub(crate) versions: (u64, u16),
    /// The node processes that were alive when the cache was built. It becomes invalid when a node starts, dies or restarts.
    pub(crate) boots: Vec<Origin>,
}

impl Roster {
    pub(crate) fn add(&mut self, worker: Worker, queue: &WorkQueue, sessions: &Sessions) {
        let rank = sessions.get(worker.slot).and_then(|session| {
            if queue.rules.key == JobKey::All {
                Some((worker.timed_out, session.last_connect.0))
            } else {
                Some((queue.load(worker, session)?, 0))
            }
        });
        self.workers.insert(worker.slot, (worker, rank));
        self.ranked.extend(rank.map(|rank| (rank, worker.slot)));
        self.stuck.extend(queue.is_stuck(&worker, sessions).then_some(worker.slot));
    }

    /// All workers, ordered by session slot.
    pub(crate) fn workers(&self) -> Vec<Worker> {
        self.workers.values().map(|(worker, _)| *worker).collect()
    }

    /// The first worker whose window is full of timed-out jobs.
    pub(crate) fn first_stuck(&self) -> Option<Worker> {
        Some(self.workers.get(self.stuck.first()?)?.0)
    }

    /// Chooses the worker for the next job. Returns `None` if no worker can take a job now.
    pub(crate) fn choose(&self, queue: &WorkQueue, sessions: &Sessions) -> Option<Worker> {
        let first = self.ranked.first()?;
        let later_equals = (
            Excluded((first.0, SessionSlot(queue.progress.last_worker))),
            Included((first.0, SessionSlot(u32::MAX))),
        );
        let in_turn = self.ranked.range(later_equals).next().filter(|_| queue.rules.key != JobKey::All);
        queue.choose_worker([&self.workers.get(&in_turn.unwrap_or(first).1)?.0], sessions)
    }
}

impl Rosters {
    /// Discards the cached worker lists. Called when an operator has changed a work queue or its jobs.
    pub(crate) fn clear(&mut self) {
        self.by_queue.clear();
        self.members.clear();
    }

    /// Marks a session to be ranked again where it is a worker, and in the work queues that it `subscribes` to.
    pub(crate) fn mark_stale(&mut self, worker: SessionSlot, subscribes: impl Iterator<Item = SessionSlot>) {
        let known = self.members.range((worker, SessionSlot(0))..=(worker, SessionSlot(u32::MAX)));
        for queue in known.map(|(_, queue)| *queue).chain(subscribes) {
            self.by_queue.entry(queue).and_modify(|roster| _ = roster.stale.insert(worker));
        }
    }

    /// Whether the cache is still valid: the access rights, the cluster version and the live nodes are unchanged.
    pub(crate) fn are_valid_for(&self, cluster: &ClusterState, rights_version: u64) -> bool {
        self.versions == (rights_version, cluster.cluster_version)
            && living_boots(cluster).eq(self.boots.iter().copied())
    }
}

/// Identifies the running process of each live node. The result changes when a node starts, dies or restarts.
pub(crate) fn living_boots(cluster: &ClusterState) -> impl Iterator<Item = Origin> {
    let living = cluster.proposal_cursors.iter().filter(|(_, stream)| stream.alive);
    living.map(|(node, stream)| Origin { node, boot: stream.boot })
}
