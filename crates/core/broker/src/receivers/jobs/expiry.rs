//! A job expires while no worker has it. In a queue with dead letters that happens when it is the first of its key queue, since the leader
//! has to read its message.

use crate::mutant;
use crate::receivers::all::Receivers;
use crate::receivers::jobs::WorkQueues;
use crate::receivers::work_queue::KeyQueueName;
use crate::receivers::work_queue::key_queue::{KeyQueue, Stage};
use crate::receivers::work_queue::rules::JobKey;
use crate::stores::cluster::ClusterState;
use crate::values::capability::Capability;
use crate::values::delivery::Delivery;
use crate::values::effect::effects::Effects;
use crate::values::mark::{JobFailure, Mark};
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::timestamp::Timestamp;

impl Delivery {
    /// Returns the job with its expiry in its mark, where the queue of the link does not see it.
    fn hide_expiry(self) -> Self {
        let Some(at) = self.expires_at else { return self };
        let key = if let Mark::Key(key) = self.mark { key } else { JobKey::own(self.handle) };
        let seconds = u32::try_from(at.0.saturating_sub(self.link_time.0) / 1000).unwrap_or(u32::MAX);
        Self { mark: Mark::Expiring(key, seconds), expires_at: None, ..self }
    }

    /// The inverse of [`hide_expiry`](Self::hide_expiry).
    pub(crate) fn show_expiry(self) -> Self {
        let Mark::Expiring(key, _) = self.mark else { return self };
        Self { mark: Mark::Key(key), expires_at: self.hidden_expiry(), ..self }
    }

    fn hidden_expiry(&self) -> Option<Timestamp> {
        if let Mark::Expiring(_, seconds) = self.mark {
            Some(self.link_time.plus_seconds(seconds))
        } else {
            None
        }
    }
}

impl Receivers {
    /// A new message as it waits in this queue.
    pub(crate) fn as_waiting(&self, cluster: &ClusterState, name: QueueName, delivery: Delivery) -> Delivery {
        match name {
            QueueName::Session(slot) if self.buries_expired(cluster, slot) => delivery.hide_expiry(),
            QueueName::Session(_) | QueueName::Group(_) => delivery,
        }
    }

    fn buries_expired(&self, cluster: &ClusterState, slot: SessionSlot) -> bool {
        self.collectors.queue(slot).is_some_and(|queue| queue.rules.dead_letters.is_some())
            && cluster.has(Capability::JobExpiry)
            && !mutant!(cluster.mutants, JobExpiryUnseen)
    }

    /// When `expire_jobs` has work next.
    pub(crate) fn next_job_expiry(&self, cluster: &ClusterState) -> Option<Timestamp> {
        self.collectors
            .queues()
            .filter_map(|(slot, _)| self.first_to_expire(cluster, slot))
            .map(|(at, _)| at)
            .min()
    }

    /// The time, with the key of a key queue. Without a key it is the first job that is in no key queue yet.
    fn first_to_expire(&self, cluster: &ClusterState, slot: SessionSlot) -> Option<(Timestamp, Option<u64>)> {
        let queue = self
            .collectors
            .queue(slot)
            .filter(|_| cluster.has(Capability::JobExpiry) && !mutant!(cluster.mutants, JobExpiryUnseen))?;
        let front = self.queue(QueueName::Session(slot))?.front().filter(|_| self.admits_next_job(slot));
        let front = front.and_then(|item| Some((item.delivery()?.hidden_expiry()?, None)));
        queue.indexes.expiries.first().map(|(at, key)| (*at, Some(*key))).into_iter().chain(front).min()
    }
}

impl WorkQueues<'_> {
    pub(crate) fn expire_jobs(&mut self, slot: SessionSlot, steps: &mut u32, effects: &mut Effects) {
        while *steps > 0
            && let Some((_, key)) =
                self.receivers.first_to_expire(self.cluster, slot).filter(|(at, _)| *at <= self.cluster.time)
        {
            *steps -= 1;
            match key {
                Some(key) => self.expire_job((slot, key), effects),
                None => _ = self.fill_key_queues(slot, effects),
            }
        }
        // With no job in memory this only asks for a refill, so that the next expiry is known without a worker.
        if self.receivers.buries_expired(self.cluster, slot)
            && self.receivers.queue(QueueName::Session(slot)).is_some_and(|queue| queue.front().is_none())
        {
            self.fill_key_queues(slot, effects);
        }
    }

    pub(crate) fn expire_job(&mut self, name @ (slot, _): KeyQueueName, effects: &mut Effects) {
        if self.receivers.buries_expired(self.cluster, slot) {
            self.change_key_queue(name, |key_queue| key_queue.stage = Stage::Dead(JobFailure::Expired));
        } else if let Some(job) = self.change_key_queue(name, KeyQueue::finish).flatten() {
            self.store.messages.release(job.handle, effects);
            self.queues().count_expired(QueueName::Session(slot), 1, effects);
        }
    }
}
