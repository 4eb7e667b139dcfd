//! Finds the sessions that are workers of a work queue, and counts the jobs that each has in flight.

use alloc::vec::Vec;

use quartet_packet::{QoS, TopicFilter};

use crate::mutant;
use crate::receivers::all::Receivers;
use crate::receivers::work_queue::worker::Worker;
use crate::receivers::work_queue::{ALL_IDS, WorkQueue};
use crate::stores::acl::Rights;
use crate::stores::cluster::ClusterState;
use crate::values::digest::length;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{SessionSlot, worker_filter};
use crate::values::subscription::Subscription;

impl Receivers {
    /// The connected workers of a work queue that may read all of its topics, ordered by session slot.
    pub(crate) fn workers(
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
        if self.groups.len() > 0
            && !cluster.replays(OldRule::BeforeQueueReplacesShare)
            && !mutant!(cluster.mutants, ShareBesideQueue)
        {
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

    /// Describes the session in `slot` as a worker of `queue`. Returns `None` unless it is a connected, authorized client that subscribes
    /// to `filter` at QoS 1 or 2.
    pub(crate) fn worker(
        &self,
        cluster: &ClusterState,
        rights: Rights<'_>,
        queue: &WorkQueue,
        slot: SessionSlot,
        filter: &TopicFilter,
        is_shared: bool,
    ) -> Option<Worker> {
        let session = self.sessions.get(slot).filter(|session| session.kind().is_created_by_clients())?;
        // Check the QoS again here, because an older release accepted any subscription under `$queue`, even at QoS 0.
        let subscription =
            *session.filters.get(filter).filter(|subscription| subscription.options.qos > QoS::AtMostOnce)?;
        let connection = cluster.live(session).filter(|_| {
            rights.may_work(
                session.client(),
                &queue.name,
                &queue.rules.filter,
                !cluster.replays(OldRule::BeforeWorkerRights)
                    && !mutant!(cluster.mutants, WorkerRightsPartial),
            )
        })?;
        let mut worker = Worker {
            slot,
            connection,
            subscription,
            is_shared,
            elsewhere: 0,
            timed_out: 0,
            timed_out_elsewhere: 0,
            other_jobs: if cluster.replays(OldRule::BeforeFairAttempts) { None } else { Some([0, 0]) },
        };
        let [here_at_qos1, here_at_qos2] = queue.indexes.open_counts(slot);
        let here = here_at_qos1 + here_at_qos2;
        if session.outbound.inflight_count_without_resumed() > here {
            let counts = self
                .collectors
                .queues_that_gave_jobs_to(slot)
                .map(|(_, queue)| queue.indexes.open_counts(slot));
            let [at_qos1, at_qos2] =
                counts.fold([0, 0], |sums, counts| [sums[0] + counts[0], sums[1] + counts[1]]);
            worker.other_jobs = worker.other_jobs.and(Some([
                session.outbound.inflight_totals().jobs_at_qos1.saturating_sub(here_at_qos1),
                at_qos2 - here_at_qos2,
            ]));
            if !cluster.replays(OldRule::BeforeWindowPerQueue)
                && !mutant!(cluster.mutants, SecondQueueStarves)
            {
                worker.elsewhere = at_qos1 + at_qos2 - here;
            }
            if !cluster.replays(OldRule::BeforeStuckWorkersClosed)
                && !mutant!(cluster.mutants, StuckWorkerKept)
            {
                worker.timed_out = session.outbound.inflight_totals().jobs_at_qos1.saturating_sub(at_qos1);
            }
            if worker.timed_out > 0
                && !cluster.replays(OldRule::BeforeWindowPerQueue)
                && !mutant!(cluster.mutants, TimeoutsOfOtherQueues)
            {
                let others = self
                    .collectors
                    .queues_that_gave_jobs_to(slot)
                    .filter(|(_, other)| other.name != queue.name);
                worker.timed_out_elsewhere =
                    length(others.flat_map(|(_, other)| other.unanswered_at(slot, ALL_IDS)).count());
                worker.elsewhere += worker.timed_out_elsewhere;
            }
        }
        Some(worker)
    }
}
