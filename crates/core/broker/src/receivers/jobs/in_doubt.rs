//! Jobs at QoS 2 whose worker has reconnected between PUBREC and PUBCOMP.
//!
//! A worker that has lived on does such a job. One that has restarted has forgotten it, and its library answers the PUBREL all the same,
//! or never. The broker cannot tell these apart, and each failover makes some. So the job counts as done, and stays listed for a day.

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
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::mark::Mark;
use crate::values::receiver::{QueueName, SessionSlot};

/// Seconds for which a job stays listed: time for a person to look.
const LISTED: u32 = 24 * 60 * 60;

/// Jobs leave the list by runs. A run spans so many seconds at most.
const RUN_SPAN: u32 = 10 * 60;

/// What one queue lists; beyond it the oldest go. It holds some hundred crashes with a full window. The queue's limits do not count it.
const MOST: Amount = Amount { messages: 10_000, bytes: 64 << 20 };

impl WorkQueues<'_> {
    /// A client has connected. Its resumed jobs give up their places, and their keys wait no longer than the queue's time-out.
    pub(crate) fn worker_resumed(&mut self, worker: SessionSlot) {
        self.time_resumed_jobs(worker, true);
    }

    /// Starts or stops the clocks of a worker's resumed jobs. An absent worker may still return and do them.
    pub(crate) fn time_resumed_jobs(&mut self, worker: SessionSlot, is_connected: bool) {
        let session =
            self.receivers.sessions.get(worker).filter(|session| session.outbound.held().resumed > 0);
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

    /// Ends a resumed job as done, and lists it.
    pub(crate) fn finish_in_doubt(
        &mut self,
        (slot, key): KeyQueueName,
        worker: SessionSlot,
        effects: &mut Effects,
    ) {
        let Some(job) = self.change_key_queue((slot, key), KeyQueue::finish).flatten() else { return };
        let now = self.cluster.time;
        let check = self.receivers.sessions.get(worker).map_or(0, |session| short_hash(&session.client_id));
        let (mark, expires_at) = (Mark::InDoubt(key, worker, check), Some(now.plus_seconds(LISTED)));
        let delivery = self
            .queues()
            .move_to_disk(Delivery { mark, expires_at, outlives: 0, link_time: now, ..job }, effects);
        self.queues().count_delivered(1);
        let Some(queue) = self.receivers.collectors.queue_mut(slot) else { return };
        queue.progress.done += 1;
        let room = &mut self.store.room;
        let list = queue.in_doubt.get_or_insert_with(|| Box::new(Backlog::new(room.name_backlog(), 1)));
        while list.messages() >= MOST.messages || list.size().bytes >= MOST.bytes {
            room.free(list.drop_oldest(Amount { messages: 1, bytes: 0 }).size);
        }
        let is_recent = list.runs().last().is_some_and(|run| now < run.since.plus_seconds(RUN_SPAN));
        let place = list.push_to(&delivery, now, is_recent.then_some(SHORTEST_RUN));
        room.add(ITEM_BYTES);
        effects.push(Effect::Spill { backlog: list.id, place, delivery });
    }

    /// Forgets the jobs that have been listed for long enough.
    pub(crate) fn expire_in_doubt(&mut self, slot: SessionSlot) {
        let is_due = |list: &Backlog| list.expires_at().is_some_and(|at| at <= self.cluster.time);
        if self
            .receivers
            .collectors
            .queue(slot)
            .and_then(|queue| queue.in_doubt.as_deref())
            .is_some_and(is_due)
            && let Some(list) =
                self.receivers.collectors.queue_mut(slot).and_then(|queue| queue.in_doubt.as_mut())
        {
            self.store.room.free(list.expire().size);
        }
    }

    /// An operator repeats or forgets a listed job. It was counted as delivered, so a repeated one is a new copy.
    pub(crate) fn change_in_doubt(
        &mut self,
        (slot, place): (SessionSlot, u64),
        job: Delivery,
        action: JobAction,
        effects: &mut Effects,
    ) {
        let list = self.receivers.collectors.queue_mut(slot).and_then(|queue| queue.in_doubt.as_mut());
        let Some(removed) = list.and_then(|list| list.remove(place, job.size)) else { return };
        if action == JobAction::Purge {
            return self.store.room.free(removed);
        }
        self.store.room.free(Amount { bytes: 0, ..removed });
        let mark = if let Mark::InDoubt(key, ..) = job.mark { Mark::Key(key) } else { job.mark };
        let job = Delivery { mark, expires_at: None, link_time: self.cluster.time, ..job };
        self.queues().count_matched(1);
        self.queues().spill(QueueName::Session(slot), job, false, effects);
    }

    pub(crate) fn clear_in_doubt(&mut self, slot: SessionSlot) {
        if let Some(list) =
            self.receivers.collectors.queue_mut(slot).and_then(|queue| queue.in_doubt.as_mut())
        {
            self.store.room.free(list.clear());
        }
    }
}

pub(crate) fn short_hash(client_id: &Utf8String) -> u16 {
    let [low, high, ..] =
        DigestHasher::new(DigestKind::Collector).bytes(client_id.as_bytes()).finish().to_le_bytes();
    u16::from_le_bytes([low, high])
}
