//! Keeps the [`Roster`] (the cached ranking of workers) of each work queue up to date.

use alloc::vec::Vec;
use core::mem;

use crate::mutant;
use crate::receivers::collectors::CollectorKind;
use crate::receivers::inspector::Inspector;
use crate::receivers::jobs::WorkQueues;
use crate::receivers::session::Session;
use crate::receivers::work_queue::WorkQueue;
use crate::receivers::work_queue::roster::{Roster, Rosters, living_boots};
use crate::receivers::work_queue::worker::Worker;
use crate::values::collections::index::replace;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QUEUE_PREFIX, SessionSlot, worker_filter};

/// With so few work queues, it is quicker to mark a changed worker in all than to look up its own.
const FEW_ROSTERS: usize = 1;

/// The names of the work queues that a session's filters may stand for.
fn queue_names(session: &Session) -> impl Iterator<Item = &str> {
    let own = session
        .filters
        .beginning_with(QUEUE_PREFIX)
        .map_while(|(filter, _)| filter.as_str().strip_prefix(QUEUE_PREFIX)?.split('/').next());
    own.chain(session.filters.shared().filter_map(|(filter, _)| Some(filter.share()?.0)))
}

impl Roster {
    fn of(queue: &WorkQueue, state: Inspector<'_>) -> Self {
        let queue_filters = [false, true]
            .into_iter()
            .filter_map(|is_shared| Some((worker_filter(&queue.name, is_shared)?, is_shared)));
        let shares = queue.shares().filter(|_| {
            !state.cluster.replays(OldRule::BeforeQueueReplacesShare)
                && !mutant!(state.cluster.mutants, ShareBesideQueue)
        });
        let mut roster = Self {
            filters: queue_filters.chain(shares.map(|share| (share, true))).collect(),
            ..Self::default()
        };
        for worker in state.receivers.workers(state.cluster, state.rights, queue) {
            if !roster.workers.contains_key(&worker.slot) {
                roster.add(worker, queue, &state.receivers.sessions);
            }
        }
        roster
    }

    /// Ranks the stale sessions again. Returns those that have become workers, or are none any more.
    fn refresh(
        &mut self,
        queue: &WorkQueue,
        Inspector { receivers, cluster, rights, .. }: Inspector<'_>,
    ) -> Vec<SessionSlot> {
        let mut changed = Vec::new();
        while let Some(slot) = self.stale.pop_first() {
            let count = self.workers.len();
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
            changed.extend((self.workers.len() != count).then_some(slot));
        }
        changed
    }
}

impl WorkQueues<'_> {
    /// Marks changed workers as stale in the cached rankings. Discards all rankings if the access rights, the cluster version or the live
    /// nodes have changed.
    pub(crate) fn invalidate_rosters(&mut self) {
        let rosters = &mut self.receivers.collectors.rosters;
        if !rosters.are_valid_for(self.cluster, self.rights.version) {
            let versions = (self.rights.version, self.cluster.cluster_version);
            *rosters =
                Rosters { versions, boots: living_boots(self.cluster).collect(), ..Rosters::default() };
        }
        let (sessions, links) = (&self.receivers.sessions, &self.receivers.links);
        for worker in sessions.changed_workers() {
            if rosters.by_queue.len() <= FEW_ROSTERS {
                rosters.by_queue.values_mut().for_each(|roster| _ = roster.stale.insert(*worker));
            } else {
                let names = sessions.get(*worker).into_iter().flat_map(queue_names);
                rosters.mark_stale(
                    *worker,
                    names.filter_map(|name| {
                        links.get(CollectorKind::Queue.internal_link_name(name).as_bytes()).copied()
                    }),
                );
            }
        }
        self.receivers.sessions.forget_changed_workers();
    }

    /// Updates and returns the ranking of a work queue's workers. Returns `None` if there is no such work queue.
    pub(crate) fn roster(&mut self, slot: SessionSlot) -> Option<&Roster> {
        self.invalidate_rosters();
        let known = self.receivers.collectors.rosters.by_queue.get_mut(&slot).map(mem::take);
        let state = Inspector {
            cluster: self.cluster,
            receivers: self.receivers,
            store: self.store,
            rights: self.rights,
            visits_since: Default::default(),
        };
        let queue = self.receivers.collectors.queue(slot)?;
        let is_new = known.is_none();
        let mut roster = known.unwrap_or_else(|| Roster::of(queue, state));
        let mut changed = roster.refresh(queue, state);
        changed.extend(roster.workers.keys().take_while(|_| is_new));
        for worker in changed {
            let is_member = roster.workers.contains_key(&worker);
            replace(
                &mut self.receivers.collectors.rosters.members,
                [!is_member, is_member].map(|is| is.then_some((worker, slot))),
            );
        }
        let cached = self.receivers.collectors.rosters.by_queue.entry(slot).or_default();
        *cached = roster;
        Some(cached)
    }

    /// Chooses the worker for the next job of a work queue. Returns `None` if no worker can take a job now.
    pub(crate) fn next_worker(&mut self, slot: SessionSlot) -> Option<Worker> {
        self.roster(slot)?;
        let collectors = &self.receivers.collectors;
        collectors.rosters.by_queue.get(&slot)?.choose(collectors.queue(slot)?, &self.receivers.sessions)
    }
}

impl Inspector<'_> {
    /// Checks an invariant: after a refresh, each cached worker ranking equals a rebuilt ranking, and selects the same worker as a full
    /// scan.
    pub(crate) fn are_rosters_consistent(self) -> bool {
        let (rosters, sessions) = (&self.receivers.collectors.rosters, &self.receivers.sessions);
        let is_consistent = |(slot, roster): (&SessionSlot, &Roster)| {
            self.receivers.collectors.queue(*slot).is_some_and(|queue| {
                let mut roster = roster.clone();
                roster.stale.extend(sessions.changed_workers());
                roster.refresh(queue, self);
                roster == Roster::of(queue, self)
                    && roster.choose(queue, sessions) == queue.choose_worker(&roster.workers(), sessions)
            })
        };
        self.receivers.collectors.is_index_consistent()
            && (!rosters.are_valid_for(self.cluster, self.rights.version)
                || rosters.by_queue.iter().all(is_consistent))
    }
}
