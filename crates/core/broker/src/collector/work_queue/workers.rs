//! The workers of a queue, and which of them gets the next job.

use alloc::vec::Vec;

use quartet_packet::{QoS, TopicFilter};

use super::{ALL_IDS, worker_filter};
use crate::cluster::ClusterState;
use crate::routing::access::Rights;
use crate::session::Session;
use crate::session::slab::Sessions;
use crate::stored::digest::length;
use crate::{Capability, ConnectionId, JobKey, Mutant, Receivers, SessionSlot, Subscription, WorkQueue};

/// A connected session that may take jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Worker {
    pub(super) slot: SessionSlot,
    pub(super) connection: ConnectionId,
    pub(super) subscription: Subscription,
    pub(super) is_shared: bool,
    /// The number of jobs that the worker has from other queues. They do not count towards this queue's window.
    elsewhere: u64,
    /// The jobs in its window that have timed out. Only its answer or a new connection frees their places.
    pub(super) timed_out: u64,
    /// The number of timed-out jobs that belong to other queues.
    timed_out_elsewhere: u64,
    /// Its jobs at QoS 1 and at QoS 2 that are not open in this queue. `None` where all its messages count as jobs.
    other_jobs: Option<[u64; 2]>,
}

impl WorkQueue {
    /// The worker for the next job: the least loaded one that has room.
    pub(super) fn choose_worker<'a>(
        &self,
        workers: impl IntoIterator<Item = &'a Worker>,
        sessions: &Sessions,
    ) -> Option<Worker> {
        let with_sessions =
            workers.into_iter().filter_map(|worker| Some((*worker, sessions.get(worker.slot)?)));
        if self.rules.key == JobKey::All {
            let (active, session) =
                with_sessions.min_by_key(|(worker, session)| (worker.timed_out, session.last_connect))?;
            return self.load(active, session).map(|_| active);
        }
        let turn = |worker: &Worker| worker.slot.0.wrapping_sub(self.progress.last_worker).wrapping_sub(1);
        let loaded =
            with_sessions.filter_map(|(worker, session)| Some((worker, self.load(worker, session)?)));
        loaded.min_by_key(|(worker, load)| (*load, turn(worker))).map(|(worker, _)| worker)
    }

    /// Whether timed-out jobs fill a worker's window.
    pub(super) fn is_stuck(&self, worker: &Worker, sessions: &Sessions) -> bool {
        worker.timed_out > 0
            && sessions.get(worker.slot).is_some_and(|session| {
                worker.timed_out
                    >= (u64::from(self.rules.window) + worker.timed_out_elsewhere)
                        .min(session.outbound.window().into())
            })
    }

    /// The jobs that a worker has in flight, if it has room for another.
    pub(super) fn load(&self, worker: Worker, session: &Session) -> Option<u64> {
        let has_its_one = || {
            self.rules.one_in_doubt
                && session.session_expiry == 0
                && matches!(self.indexes.open_counts(worker.slot), [_, at_qos2] if at_qos2 > 0)
        };
        // A window that an operator has set takes the place of the one that follows the reader.
        let load = match (worker.other_jobs, self.indexes.open_counts(worker.slot)) {
            (Some(other), own) => {
                let (jobs, at_qos2) = (own.iter().chain(&other).sum(), own[1] + other[1]);
                session.outbound.takes_job(jobs, at_qos2, self.rules.one_in_doubt).then_some(jobs)
            }
            (None, _) if self.rules.one_in_doubt => session.outbound.load(),
            (None, _) => session.outbound.load_for_job(),
        };
        load.filter(|load| *load < u64::from(self.rules.window) + worker.elsewhere && !has_its_one())
    }
}

impl Receivers {
    /// The connected workers of a queue that may read all of its topics, ascending.
    pub(super) fn workers(
        &self,
        cluster: &ClusterState,
        rights: Rights<'_>,
        queue: &WorkQueue,
    ) -> Vec<Worker> {
        let mut workers = Vec::new();
        for is_shared in [false, true] {
            let Some(filter) = worker_filter(&queue.name, is_shared) else { continue };
            let add = |slot, _: &Subscription| {
                workers.extend(self.worker(cluster, rights, queue, slot, &filter, is_shared))
            };
            self.subscriptions.matching_levels(filter.as_bytes().split(|byte| *byte == b'/'), add, |_, _| {});
        }
        if self.groups.len() > 0 && cluster.has_fix_for(Mutant::ShareBesideQueue) {
            for share in queue.shares() {
                let members =
                    self.sessions.consumers().of(&share).into_iter().flat_map(|members| members.attached());
                workers.extend(
                    members.filter_map(|slot| self.worker(cluster, rights, queue, slot, &share, true)),
                );
            }
        }
        workers.sort_by_key(|worker| worker.slot);
        workers
    }

    pub(super) fn worker(
        &self,
        cluster: &ClusterState,
        rights: Rights<'_>,
        queue: &WorkQueue,
        slot: SessionSlot,
        filter: &TopicFilter,
        is_shared: bool,
    ) -> Option<Worker> {
        let session = self.sessions.get(slot).filter(|session| session.kind().is_of_clients())?;
        // An older release has let clients subscribe to anything under `$queue`.
        let subscription =
            *session.filters.get(filter).filter(|subscription| subscription.options.qos > QoS::AtMostOnce)?;
        let connection = cluster.live(session).filter(|_| {
            rights.works(session.client(), queue, cluster.has_fix_for(Mutant::WorkerRightsPartial))
        })?;
        let mut worker = Worker {
            slot,
            connection,
            subscription,
            is_shared,
            elsewhere: 0,
            timed_out: 0,
            timed_out_elsewhere: 0,
            other_jobs: cluster.has(Capability::FairAttempts).then_some([0, 0]),
        };
        let [here_at_qos1, here_at_qos2] = queue.indexes.open_counts(slot);
        let here = here_at_qos1 + here_at_qos2;
        if session.outbound.at_work() > here {
            let counts = self.collectors.queues().map(|(_, queue)| queue.indexes.open_counts(slot));
            let [at_qos1, at_qos2] =
                counts.fold([0, 0], |sums, counts| [sums[0] + counts[0], sums[1] + counts[1]]);
            worker.other_jobs = worker.other_jobs.and(Some([
                session.outbound.held().jobs_at_qos1.saturating_sub(here_at_qos1),
                at_qos2 - here_at_qos2,
            ]));
            if cluster.has_fix_for(Mutant::SecondQueueStarves) {
                worker.elsewhere = at_qos1 + at_qos2 - here;
            }
            if cluster.has_fix_for(Mutant::StuckWorkerKept) {
                worker.timed_out = session.outbound.held().jobs_at_qos1.saturating_sub(at_qos1);
            }
            if worker.timed_out > 0 && cluster.has_fix_for(Mutant::TimeoutsOfOtherQueues) {
                let others = self.collectors.queues().filter(|(_, other)| other.name != queue.name);
                worker.timed_out_elsewhere =
                    length(others.flat_map(|(_, other)| other.unanswered_at(slot, ALL_IDS)).count());
                worker.elsewhere += worker.timed_out_elsewhere;
            }
        }
        Some(worker)
    }
}
