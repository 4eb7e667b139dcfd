//! A QoS 2 job is *in doubt* if its worker reconnected between PUBREC and PUBCOMP.
//!
//! If only the connection broke, the worker still processes the job. If the worker restarted, it has lost the job, and its client library
//! either answers the PUBREL anyway or never answers. The broker cannot distinguish these cases, and every failover causes some. So the job
//! counts as done, but is listed for operators for a day.

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::Utf8String;

use crate::receivers::jobs::WorkQueues;
use crate::receivers::jobs::dispatch::SHORTEST_RUN;
use crate::receivers::jobs::operator::JobAction;
use crate::receivers::work_queue::key_queue::{KeyQueue, Stage};
use crate::receivers::work_queue::{ALL_IDS, KeyQueueName};
use crate::values::amount::{Amount, ITEM_BYTES};
use crate::values::backlog::Backlog;
use crate::values::delivery::{Delivery, ExtraLifetime};
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::mark::Mark;
use crate::values::receiver::{QueueName, SessionSlot};

/// How long operators can see a job that its worker may have lost by restarting between PUBREC and PUBCOMP. A day gives them time to check
/// it.
const LISTED_SECONDS: u32 = 24 * 60 * 60;

/// The list of jobs that workers may have lost expires in batches. One batch holds the jobs that were listed within this many seconds.
const RUN_SPAN_SECONDS: u32 = 10 * 60;

/// The maximum size of the list of jobs that workers may have lost in a restart, enough for a few hundred crashes with a full window.
/// Beyond it the oldest jobs are removed. The list does not count towards the work queue's limits.
const MAX_IN_DOUBT: Amount = Amount { messages: 10_000, bytes: 64 << 20 };

impl WorkQueues<'_> {
    /// Called when a client has connected. It may have restarted, and may never send the PUBCOMP for QoS 2 jobs from its earlier
    /// connections. So those jobs stop counting towards the window, and get the work queue's timeout, which limits how long they block
    /// later jobs of their keys.
    pub(crate) fn worker_resumed(&mut self, worker: SessionSlot) {
        self.time_resumed_jobs(worker, true);
    }

    /// Starts the timeouts of the QoS 2 jobs for which a reconnected worker still owes a PUBCOMP from an earlier connection. If the worker
    /// is offline, stops them instead, because it may still return and process the jobs.
    pub(crate) fn time_resumed_jobs(&mut self, worker: SessionSlot, is_connected: bool) {
        let session = self
            .receivers
            .sessions
            .get(worker)
            .filter(|session| session.outbound.inflight_totals().resumed > 0);
        let Some(session) = session else { return };
        let resumed =
            self.open_jobs(worker, ALL_IDS).filter(|(_, open)| session.outbound.is_resumed(open.packet_id));
        for ((slot, key), _) in Vec::from_iter(resumed) {
            let Some(queue) = self.receivers.collectors.queue_mut(slot) else { continue };
            let deadline = queue.rules.deadline(self.cluster.time).filter(|_| is_connected);
            queue.change(key, |key_queue| {
                if let Stage::Open(open) = &mut key_queue.stage {
                    (open.is_resumed, open.deadline) = (true, deadline);
                }
            });
        }
    }

    /// Ends a QoS 2 job whose worker reconnected after PUBREC. The job counts as done, but is listed for operators as in doubt, because the
    /// worker may have lost it in a restart.
    pub(crate) fn finish_in_doubt(
        &mut self,
        (slot, key): KeyQueueName,
        worker: SessionSlot,
        effects: &mut Effects,
    ) {
        let Some(job) = self.change_key_queue((slot, key), KeyQueue::finish).flatten() else { return };
        let now = self.cluster.time;
        let check = self.receivers.sessions.get(worker).map_or(0, |session| short_hash(&session.client_id));
        let (mark, expires_at) = (Mark::InDoubt(key, worker, check), Some(now.plus_seconds(LISTED_SECONDS)));
        let delivery = self.queues().move_to_disk(
            Delivery { mark, expires_at, extra_lifetime: ExtraLifetime::NONE, link_time: now, ..job },
            effects,
        );
        self.queues().count_delivered(1);
        let Some(queue) = self.receivers.collectors.queue_mut(slot) else { return };
        queue.progress.done += 1;
        let budget = &mut self.store.budget;
        let list =
            queue.in_doubt.get_or_insert_with(|| Box::new(Backlog::new(budget.allocate_backlog_id(), 1)));
        while list.message_count() >= MAX_IN_DOUBT.messages || list.size().bytes >= MAX_IN_DOUBT.bytes {
            budget.subtract_dropped(list.drop_from_oldest_run(Amount { messages: 1, bytes: 0 }).size);
        }
        let is_recent = list.runs().last().is_some_and(|run| now < run.since.plus_seconds(RUN_SPAN_SECONDS));
        let position = list.push_or_start_run(&delivery, now, is_recent.then_some(SHORTEST_RUN));
        budget.add_queued_bytes(ITEM_BYTES);
        effects.push(Effect::Spill { backlog: list.id, position, delivery });
    }

    /// Removes the oldest batch from the list of jobs that workers may have lost, once the batch has been listed for a day.
    pub(crate) fn expire_in_doubt(&mut self, slot: SessionSlot) {
        let is_due = |list: &Backlog| list.earliest_run_expiry().is_some_and(|at| at <= self.cluster.time);
        if self
            .receivers
            .collectors
            .queue(slot)
            .and_then(|queue| queue.in_doubt.as_deref())
            .is_some_and(is_due)
            && let Some(list) =
                self.receivers.collectors.queue_mut(slot).and_then(|queue| queue.in_doubt.as_mut())
        {
            self.store.budget.subtract_dropped(list.drop_first_expiring_run().size);
        }
    }

    /// Retries or deletes, for an operator, a job that its worker may have lost in a restart. The job was already counted as delivered, so
    /// the delivery counters treat a retry as a new message.
    pub(crate) fn change_in_doubt(
        &mut self,
        slot: SessionSlot,
        position: u64,
        job: Delivery,
        action: JobAction,
        effects: &mut Effects,
    ) {
        let list = self.receivers.collectors.queue_mut(slot).and_then(|queue| queue.in_doubt.as_mut());
        let Some(removed) = list.and_then(|list| list.remove(position, job.size)) else { return };
        if action == JobAction::Purge {
            return self.store.budget.subtract_dropped(removed);
        }
        self.store.budget.subtract_dropped(Amount { bytes: 0, ..removed });
        let mark = if let Mark::InDoubt(key, ..) = job.mark { Mark::Key(key) } else { job.mark };
        let job = Delivery { mark, expires_at: None, link_time: self.cluster.time, ..job };
        self.queues().count_matched(1);
        self.queues().spill(QueueName::Session(slot), job, false, effects);
    }

    pub(crate) fn clear_in_doubt(&mut self, slot: SessionSlot) {
        if let Some(list) =
            self.receivers.collectors.queue_mut(slot).and_then(|queue| queue.in_doubt.as_mut())
        {
            self.store.budget.subtract_dropped(list.clear());
        }
    }
}

/// A 16-bit hash of a worker's client id. A possibly lost job names its worker by session slot, and this hash reveals when another client
/// has since reused that slot.
pub(crate) fn short_hash(client_id: &Utf8String) -> u16 {
    let [low, high, ..] =
        DigestHasher::new(DigestKind::Collector).bytes(client_id.as_bytes()).finish().to_le_bytes();
    u16::from_le_bytes([low, high])
}
