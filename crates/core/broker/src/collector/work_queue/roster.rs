//! The workers of each queue, in the order in which they get jobs. So a job costs the same however many workers wait.
//!
//! A roster is a cache, and no part of the state. It chooses what [`WorkQueue::choose_worker`] chooses among all workers. A worker is
//! looked at again when its session has changed, or when one of its jobs has timed out. Whatever concerns all workers drops the rosters.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem;
use core::ops::Bound::{Excluded, Included};

use quartet_packet::TopicFilter;

use super::worker_filter;
use super::workers::Worker;
use crate::cluster::ClusterState;
use crate::session::slab::Sessions;
use crate::views::WorkQueues;
use crate::{Broker, Inspector, JobKey, Mutant, Origin, SessionSlot, WorkQueue};

/// The worker with the lowest rank gets the next job.
type Rank = (u64, u64);

/// The workers of one queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Roster {
    /// The filters that make a worker, and whether each counts as shared. The first one that a session has holds for it.
    filters: Vec<(TopicFilter, bool)>,
    workers: BTreeMap<SessionSlot, (Worker, Option<Rank>)>,
    ranked: BTreeSet<(Rank, SessionSlot)>,
    stuck: BTreeSet<SessionSlot>,
    /// The sessions to look at before the next choice.
    stale: BTreeSet<SessionSlot>,
}

/// The rosters of the queues that have had jobs, by the slot of their link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rosters {
    by_queue: BTreeMap<SessionSlot, Roster>,
    /// The version of the rights and the cluster version for which they hold.
    versions: (u64, u16),
    /// The living boots for which they hold.
    boots: Vec<Origin>,
}

impl Roster {
    fn of(queue: &WorkQueue, state: Inspector<'_>) -> Self {
        let own = [false, true]
            .into_iter()
            .filter_map(|is_shared| Some((worker_filter(&queue.name, is_shared)?, is_shared)));
        let shares = queue.shares().filter(|_| state.cluster.has_fix_for(Mutant::ShareBesideQueue));
        let mut roster =
            Self { filters: own.chain(shares.map(|share| (share, true))).collect(), ..Self::default() };
        for worker in state.receivers.workers(state.cluster, state.rights, queue) {
            if !roster.workers.contains_key(&worker.slot) {
                roster.add(worker, queue, &state.receivers.sessions);
            }
        }
        roster
    }

    fn add(&mut self, worker: Worker, queue: &WorkQueue, sessions: &Sessions) {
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

    fn refresh(&mut self, queue: &WorkQueue, Inspector { receivers, cluster, rights, .. }: Inspector<'_>) {
        while let Some(slot) = self.stale.pop_first() {
            if let Some((_, Some(rank))) = self.workers.remove(&slot) {
                self.ranked.remove(&(rank, slot));
            }
            self.stuck.remove(&slot);
            let mut filters = self.filters.iter();
            if let Some(worker) = filters.find_map(|(filter, is_shared)| {
                receivers.worker(cluster, rights, queue, slot, filter, *is_shared)
            }) {
                self.add(worker, queue, &receivers.sessions);
            }
        }
    }

    /// All workers, ascending.
    pub(super) fn workers(&self) -> Vec<Worker> {
        self.workers.values().map(|(worker, _)| *worker).collect()
    }

    /// The first worker whose window is full of timed-out jobs.
    pub(super) fn first_stuck(&self) -> Option<Worker> {
        Some(self.workers.get(self.stuck.first()?)?.0)
    }

    fn choose(&self, queue: &WorkQueue, sessions: &Sessions) -> Option<Worker> {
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
    pub(super) fn mark_stale(&mut self, workers: &[SessionSlot]) {
        self.by_queue.values_mut().for_each(|roster| roster.stale.extend(workers));
    }

    fn hold_for(&self, cluster: &ClusterState, rights: u64) -> bool {
        self.versions == (rights, cluster.cluster_version)
            && living_boots(cluster).eq(self.boots.iter().copied())
    }
}

fn living_boots(cluster: &ClusterState) -> impl Iterator<Item = Origin> {
    let living = cluster.proposal_cursors.iter().filter(|(_, stream)| stream.alive);
    living.map(|(node, stream)| Origin { node, boot: stream.boot })
}

impl WorkQueues<'_> {
    /// Tells the rosters what has changed.
    pub(super) fn outdate_rosters(&mut self) {
        let rosters = &mut self.receivers.collectors.rosters;
        if !rosters.hold_for(self.cluster, self.rights.version) {
            let versions = (self.rights.version, self.cluster.cluster_version);
            *rosters =
                Rosters { by_queue: BTreeMap::new(), versions, boots: living_boots(self.cluster).collect() };
        }
        rosters.mark_stale(self.receivers.sessions.changed_workers());
        self.receivers.sessions.forget_changed_workers();
    }

    /// The roster of a queue, brought up to date.
    pub(super) fn roster(&mut self, slot: SessionSlot) -> Option<&Roster> {
        self.outdate_rosters();
        let known = self.receivers.collectors.rosters.by_queue.get_mut(&slot).map(mem::take);
        let state = Inspector {
            cluster: self.cluster,
            receivers: self.receivers,
            store: self.store,
            rights: self.rights,
        };
        let queue = self.receivers.collectors.queue(slot)?;
        let mut roster = known.unwrap_or_else(|| Roster::of(queue, state));
        roster.refresh(queue, state);
        let place = self.receivers.collectors.rosters.by_queue.entry(slot).or_default();
        *place = roster;
        Some(place)
    }

    /// The worker for the next job of a queue.
    pub(super) fn next_worker(&mut self, slot: SessionSlot) -> Option<Worker> {
        self.roster(slot)?;
        let collectors = &self.receivers.collectors;
        collectors.rosters.by_queue.get(&slot)?.choose(collectors.queue(slot)?, &self.receivers.sessions)
    }
}

impl Broker {
    /// Whether each roster, brought up to date, equals a new one and chooses as a search of all workers does.
    pub(crate) fn has_true_rosters(&self) -> bool {
        let (state, rosters, sessions) =
            (self.inspect(), &self.receivers.collectors.rosters, &self.receivers.sessions);
        let is_true = |(slot, roster): (&SessionSlot, &Roster)| {
            self.receivers.collectors.queue(*slot).is_some_and(|queue| {
                let mut roster = roster.clone();
                roster.stale.extend(sessions.changed_workers());
                roster.refresh(queue, state);
                roster == Roster::of(queue, state)
                    && roster.choose(queue, sessions) == queue.choose_worker(&roster.workers(), sessions)
            })
        };
        !rosters.hold_for(&self.cluster, state.rights.version) || rosters.by_queue.iter().all(is_true)
    }
}
