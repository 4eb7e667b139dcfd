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
    /// The number of timed-out jobs in the worker's in-flight window. Only an acknowledgement or a reconnect frees their slots.
    pub(crate) timed_out: u64,
    /// The number of timed-out jobs that belong to other queues.
    pub(crate) timed_out_elsewhere: u64,
    /// The worker's load besides its current jobs from this queue: the numbers of QoS 1 and QoS 2 jobs that have timed out or belong to
    /// other work queues. `None` before cluster version 6, where every in-flight message counts as a job.
    pub(crate) other_jobs: Option<[u64; 2]>,
}

impl WorkQueue {
    /// Chooses the least loaded worker for the next job, with round robin among equals. With `JobKey::All`, only one worker is active: the
    /// longest connected among those with the fewest timed-out jobs. Returns `None` if no worker can take the job now.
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
            && sessions
                .get(worker.slot)
                .is_some_and(|session| worker.timed_out >= self.window_of(worker, session))
    }

    /// The most jobs that a worker can have from this queue, together with the timed-out ones of other queues.
    pub(crate) fn window_of(&self, worker: &Worker, session: &Session) -> u64 {
        (u64::from(self.rules.window) + worker.timed_out_elsewhere).min(session.outbound.window().into())
    }

    /// The number of jobs that a worker has in flight. `None` if it cannot take another job.
    pub(crate) fn load(&self, worker: Worker, session: &Session) -> Option<u64> {
        let is_at_qos2_limit = || {
            self.rules.one_in_doubt
                && session.session_expiry == 0
                && matches!(self.indexes.open_counts(worker.slot), [_, at_qos2] if at_qos2 > 0)
        };
        // A session normally limits its open QoS 2 handshakes according to the client's speed. A window that an operator has set for the
        // work queue (`one_in_doubt` is false) replaces that limit.
        let load = match (worker.other_jobs, self.indexes.open_counts(worker.slot)) {
            _ if session.outbound.is_winding_down() => None,
            (Some(other), here) => {
                let (jobs, at_qos2) = (here.iter().chain(&other).sum(), here[1] + other[1]);
                session.outbound.can_take_job(jobs, at_qos2, self.rules.one_in_doubt).then_some(jobs)
            }
            (None, _) if self.rules.one_in_doubt => session.outbound.inflight_count_if_can_send(),
            (None, _) => session.outbound.inflight_count_if_can_send_job(),
        };
        load.filter(|load| *load < u64::from(self.rules.window) + worker.elsewhere && !is_at_qos2_limit())
    }
}
