//! [`Worker`]: a subscriber of a work queue, and which worker gets the next job.

use crate::receivers::session::Session;
use crate::receivers::sessions::Sessions;
use crate::receivers::work_queue::WorkQueue;
use crate::receivers::work_queue::rules::JobKey;
use crate::values::connection_id::ConnectionId;
use crate::values::receiver::SessionSlot;
use crate::values::subscription::Subscription;

/// A connected session that may take jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Worker {
    pub(crate) slot: SessionSlot,
    pub(crate) connection: ConnectionId,
    pub(crate) subscription: Subscription,
    pub(crate) is_shared: bool,
    /// The number of jobs that the worker has from other queues. They do not count towards this queue's window.
    pub(crate) elsewhere: u64,
    /// The jobs in its window that have timed out. Only its answer or a new connection frees their places.
    pub(crate) timed_out: u64,
    /// The number of timed-out jobs that belong to other queues.
    pub(crate) timed_out_elsewhere: u64,
    /// Its jobs at QoS 1 and at QoS 2 that are not open in this queue. `None` where all its messages count as jobs.
    pub(crate) other_jobs: Option<[u64; 2]>,
}

impl WorkQueue {
    /// The worker for the next job: the least loaded one that has room.
    pub(crate) fn choose_worker<'a>(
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
