//! Sorts the new jobs of a work queue into per-key queues, and sends them from there to workers. This runs at the end of each log entry.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use quartet_packet::QoS;

use crate::mutant;
use crate::receivers::all::Receivers;
use crate::receivers::jobs::WorkQueues;
use crate::receivers::jobs::turns::Next;
use crate::receivers::queue::QueueItem;
use crate::receivers::queues::Queues;
use crate::receivers::work_queue::KeyQueueName;
use crate::receivers::work_queue::key_queue::{OpenJob, Stage};
use crate::receivers::work_queue::rules::JobKey;
use crate::receivers::work_queue::worker::Worker;
use crate::values::amount::{Amount, ITEM_BYTES};
use crate::values::backlog::{Backlog, BacklogId};
use crate::values::connection_id::ConnectionId;
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::mark::Mark;
use crate::values::message::MessageHandle;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QUEUE_PREFIX, QueueName, SessionSlot, may_be_worker_filter};
use crate::values::timestamp::Timestamp;

/// Jobs on disk are tracked in ranges, each with one summary in memory. A range must reach this size before the next is started.
pub(crate) const SHORTEST_RUN: Amount = Amount { messages: 256, bytes: 64 << 10 };

/// Bounds the search for a worker for jobs that some workers cannot receive, because of the ACL or the job's size. Such jobs are grouped by
/// the workers that they exclude. One dispatch skips at most this many groups for which no other worker is free. The remaining jobs wait
/// until they are offered to all workers again.
const MAX_DENIED_SETS: usize = 64;

/// After an acknowledgement, each work queue may spend this many steps on sending jobs before the worker's ordinary messages take the free
/// window slots. That is enough to fill the usual window.
const STEPS_BEFORE_BACKLOG: u32 = 40;

impl Receivers {
    /// The work queues that have waiting jobs, and perhaps one more. A queue may come twice.
    pub(crate) fn queues_with_work(&self) -> impl Iterator<Item = SessionSlot> {
        self.collectors
            .queues_with_pending_work()
            .map(|(slot, _)| slot)
            .chain(self.sessions.indexes().with_new_jobs.iter().copied())
    }

    /// Orders work queues by when they last sent a job.
    pub(crate) fn in_serving_order(
        &self,
        slots: impl Iterator<Item = SessionSlot>,
    ) -> BTreeSet<(u64, SessionSlot)> {
        slots.filter_map(|slot| Some((self.collectors.queue(slot)?.progress.served_at, slot))).collect()
    }
}

impl WorkQueues<'_> {
    /// Sends jobs to workers until jobs, free workers or `steps` run out. If timed-out jobs keep a worker from its next job, stops and
    /// returns that worker's connection, which must be closed first.
    pub(crate) fn dispatch(
        &mut self,
        slot: SessionSlot,
        steps: &mut u32,
        effects: &mut Effects,
    ) -> Option<ConnectionId> {
        let has_new = self.receivers.queue(QueueName::Session(slot)).is_some_and(|queue| !queue.is_empty());
        let queue = self.receivers.collectors.queue(slot).filter(|queue| {
            has_new
                || !queue.indexes.ready.is_empty()
                || !queue.indexes.suspects.is_empty()
                || !queue.indexes.withheld.is_empty()
        })?;
        let has_withheld = !queue.indexes.withheld.is_empty();
        let roster = self.roster(slot)?;
        if let Some(stuck) = roster.first_stuck() {
            return Some(stuck.connection);
        }
        if has_withheld {
            let workers = roster.workers();
            self.offer_withheld(slot, &workers, steps, effects);
        }
        let mut suspects_wait = false;
        while *steps > 0
            && let Some(worker) = self.next_worker(slot)
        {
            loop {
                *steps -= 1;
                match self.next_turn(slot, worker, &mut suspects_wait) {
                    Next::Job(key, worker) => break self.hand_out((slot, key), worker, effects),
                    Next::Close(connection) => return Some(connection),
                    Next::Incoming if self.fill_key_queues(slot, effects) && *steps > 0 => {}
                    Next::Incoming => return None,
                }
            }
        }
        None
    }

    /// Dispatches jobs as soon as a worker has freed slots in its window, if ordinary messages are queued for it too. Those messages would
    /// otherwise take all free slots before the regular dispatch at the end of the log entry.
    pub(crate) fn serve_before_backlog(&mut self, worker: SessionSlot, effects: &mut Effects) {
        if self.receivers.collectors.is_empty() || self.cluster.replays(OldRule::BeforeFairAttempts) {
            return;
        }
        let Some(session) =
            self.receivers.sessions.get(worker).filter(|session| !session.outbound.has_nothing_waiting())
        else {
            return;
        };
        if session.filters.shared_len() == 0
            && session
                .filters
                .beginning_with(QUEUE_PREFIX)
                .next()
                .is_none_or(|(filter, _)| !may_be_worker_filter(filter))
        {
            return;
        }
        for (_, slot) in self.receivers.in_serving_order(self.receivers.queues_with_work()) {
            let mut steps = STEPS_BEFORE_BACKLOG;
            self.dispatch(slot, &mut steps, effects);
        }
    }

    /// Finds another worker for each job that some workers could not receive because of the ACL or the job's size, and sends the job.
    fn offer_withheld(
        &mut self,
        slot: SessionSlot,
        workers: &[Worker],
        steps: &mut u32,
        effects: &mut Effects,
    ) {
        let (mut from, mut sets) = Default::default();
        while *steps > 0
            && MAX_DENIED_SETS > sets
            && let Some(queue) = self.receivers.collectors.queue(slot)
            && let Some((denied, _, key)) = queue.indexes.withheld.range::<(_, _, _), _>(&from..).next()
        {
            let others = workers.iter().filter(|worker| denied.binary_search(&worker.connection).is_err());
            if let Some(worker) = queue.choose_worker(others, &self.receivers.sessions) {
                *steps -= 1;
                self.hand_out((slot, *key), worker, effects);
            } else {
                (from, sets) = ((denied.clone(), MessageHandle(u64::MAX), u64::MAX), sets + 1);
            }
        }
    }

    /// Sends the first job of `key` to a worker, unless the job has expired.
    fn hand_out(&mut self, (slot, key): KeyQueueName, worker: Worker, effects: &mut Effects) {
        self.receivers.collectors.set_has_jobs(worker.slot, slot, true);
        let served_at = if !self.cluster.replays(OldRule::BeforeWindowPerQueue)
            && !mutant!(self.cluster.mutants, SecondQueueStarves)
        {
            self.cluster.index.0
        } else {
            0
        };
        let retries_expire = !self.cluster.replays(OldRule::BeforeJobExpiry)
            && !mutant!(self.cluster.mutants, JobExpiryUnseen);
        let since =
            if self.cluster.replays(OldRule::BeforeCommonGates) { None } else { Some(self.cluster.time) };
        let (now, Some(queue)) = (self.cluster.time, self.receivers.collectors.queue_mut(slot)) else {
            return;
        };
        let Some((job, attempts)) = queue
            .key_queues
            .get(&key)
            .and_then(|key_queue| Some((key_queue.jobs.front()?.clone(), key_queue.attempts)))
        else {
            return;
        };
        if (attempts == 0 || retries_expire) && job.expired(now) {
            return self.expire_job((slot, key), effects);
        }
        let (Worker { connection, subscription, is_shared, .. }, mark) =
            (worker, Mark::Attempt(attempts.saturating_add(1)));
        // MQTT does not allow a member of a shared subscription to receive a message at a higher QoS than it was published with.
        let qos = if is_shared { job.qos } else { QoS::ExactlyOnce };
        let delivery = Delivery { qos, mark, link_time: Timestamp(0), ..job }.for_consumer(&subscription);
        let (qos, deadline) =
            (delivery.qos, queue.rules.deadline(now).filter(|_| delivery.qos == QoS::AtLeastOnce));
        self.store.messages.add_references(delivery.handle, delivery.size, 1);
        let begun = self.receivers.sessions.change(worker.slot, |session| {
            let packet_id = session.outbound.next_unused_packet_id();
            session.outbound.begin_handshake(delivery, None, connection, now, effects);
            packet_id
        });
        if let Some(packet_id) = begun {
            queue.progress.last_worker = worker.slot.0;
            queue.progress.served_at = served_at;
            queue.change(key, |key_queue| {
                key_queue.handling.since = key_queue.handling.since.or(since);
                key_queue.stage = Stage::Open(OpenJob {
                    worker: worker.slot,
                    packet_id,
                    qos,
                    is_shared,
                    deadline,
                    is_resumed: false,
                })
            });
        }
    }

    /// Sorts the next newly published job into the queue for its ordering key, from where it can be sent. Returns false if no new job is in
    /// memory, or if the job must wait, for example because the per-key queues are full.
    pub(crate) fn fill_key_queues(&mut self, slot: SessionSlot, effects: &mut Effects) -> bool {
        let has_next = self.receivers.queue(QueueName::Session(slot)).is_some_and(|queue| {
            queue.front().is_some() || queue.backlog().is_some_and(|backlog| !backlog.is_pulled)
        });
        if !has_next || !self.receivers.admits_next_job(slot) {
            return false;
        }
        self.pass_barriers(slot);
        let popped = self.receivers.change_queue(QueueName::Session(slot), |queue| {
            queue.change_backlog(|backlog| backlog.is_pulled = true);
            queue.pop()
        });
        let Some(Some(QueueItem::Message(job))) = popped else { return false };
        self.put_in_key_queue(slot, job.show_expiry(), effects);
        true
    }

    /// Appends a job to the queue for its ordering key, in memory or on disk.
    pub(crate) fn put_in_key_queue(&mut self, slot: SessionSlot, job: Delivery, effects: &mut Effects) {
        let Some(queue) = self.receivers.collectors.queue_mut(slot) else { return };
        let key = if let Mark::Key(key) = job.mark
            && !mutant!(self.cluster.mutants, KeyIgnored)
        {
            key
        } else if queue.rules.key == JobKey::All && !self.cluster.replays(OldRule::BeforeCommonGates) {
            JobKey::hash(self.cluster.seed, &[])
        } else {
            JobKey::unique(job.handle)
        };
        let max_in_memory =
            queue.key_queue_length().min(u64::from(self.cluster.settings.queued_in_memory).max(1));
        if queue.key_queues.get(&key).is_some_and(|key_queue| {
            key_queue.backlog.is_some() || length(key_queue.jobs.len()) >= max_in_memory
        }) {
            self.spill_job((slot, key), job, effects);
        } else {
            queue.change(key, |key_queue| key_queue.push(job));
        }
    }

    /// Appends a job to the on-disk part of its key's queue, and releases its reference to the in-memory message.
    fn spill_job(&mut self, (slot, key): KeyQueueName, job: Delivery, effects: &mut Effects) {
        let (delivery, now, budget) =
            (self.queues().move_to_disk(job, effects), self.cluster.time, &mut self.store.budget);
        let Some(queue) = self.receivers.collectors.queue_mut(slot) else { return };
        let (backlog, position) = queue.change(key, |key_queue| {
            let backlog = key_queue
                .backlog
                .get_or_insert_with(|| Box::new(Backlog::new(budget.allocate_backlog_id(), 0)));
            (backlog.id, backlog.push(&delivery, now, SHORTEST_RUN))
        });
        budget.add_queued_bytes(ITEM_BYTES);
        effects.push(Effect::Spill { backlog, position, delivery });
    }

    /// Moves `items`, which the leader has read from the on-disk list `id`, to the in-memory part of their key's queue.
    pub(crate) fn refill_key_queue(&mut self, slot: SessionSlot, id: BacklogId, items: Vec<Delivery>) {
        let Some(queue) = self.receivers.collectors.queue_mut(slot) else { return };
        let Some(key) = queue.indexes.needing_refill.get(&id).copied() else { return };
        queue.change(key, |key_queue| {
            for item in items {
                key_queue.backlog.iter_mut().for_each(|backlog| _ = backlog.remove_first(&item));
                key_queue.push(item);
            }
            key_queue.backlog.take_if(|backlog| backlog.message_count() == 0);
        });
    }
}

impl Queues<'_> {
    /// Copies a job's message to the on-disk store unless it is already there, and releases the job's reference to the message. Returns the
    /// job with the on-disk handle.
    pub(crate) fn move_to_disk(&mut self, job: Delivery, effects: &mut Effects) -> Delivery {
        let handle = if job.handle.is_in_backlog() {
            job.handle
        } else {
            self.copy_for_backlogs(job.handle, job.size, effects)
        };
        self.store.messages.release(job.handle, effects);
        Delivery { handle, ..job }
    }
}
