//! The workers of each queue, in the order in which they get jobs. So a job costs the same however many workers wait.
//!
//! A roster is a cache, and no part of the state. It chooses what [`WorkQueue::choose_worker`] chooses among all workers. A worker is
//! looked at again when its session has changed, or when one of its jobs has timed out. Whatever concerns all workers drops the rosters.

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

/// The worker with the lowest rank gets the next job.
type Rank = (u64, u64);

/// The workers of one queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Roster {
    /// The filters that make a worker, and whether each counts as shared. The first one that a session has holds for it.
    pub(crate) filters: Vec<(TopicFilter, bool)>,
    pub(crate) workers: BTreeMap<SessionSlot, (Worker, Option<Rank>)>,
    pub(crate) ranked: BTreeSet<(Rank, SessionSlot)>,
    pub(crate) stuck: BTreeSet<SessionSlot>,
    /// The sessions to look at before the next choice.
    pub(crate) stale: BTreeSet<SessionSlot>,
}

/// The rosters of the queues that have had jobs, by the slot of their link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rosters {
    pub(crate) by_queue: BTreeMap<SessionSlot, Roster>,
    /// The version of the rights and the cluster version for which they hold.
    pub(crate) versions: (u64, u16),
    /// The living boots for which they hold.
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

    /// All workers, ascending.
    pub(crate) fn workers(&self) -> Vec<Worker> {
        self.workers.values().map(|(worker, _)| *worker).collect()
    }

    /// The first worker whose window is full of timed-out jobs.
    pub(crate) fn first_stuck(&self) -> Option<Worker> {
        Some(self.workers.get(self.stuck.first()?)?.0)
    }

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
    /// An operator has changed a queue or its jobs.
    pub(crate) fn clear(&mut self) {
        self.by_queue.clear();
    }

    /// These sessions may have another rank now.
    pub(crate) fn mark_stale(&mut self, workers: &[SessionSlot]) {
        self.by_queue.values_mut().for_each(|roster| roster.stale.extend(workers));
    }

    pub(crate) fn hold_for(&self, cluster: &ClusterState, rights: u64) -> bool {
        self.versions == (rights, cluster.cluster_version)
            && living_boots(cluster).eq(self.boots.iter().copied())
    }
}

pub(crate) fn living_boots(cluster: &ClusterState) -> impl Iterator<Item = Origin> {
    let living = cluster.proposal_cursors.iter().filter(|(_, stream)| stream.alive);
    living.map(|(node, stream)| Origin { node, boot: stream.boot })
}
