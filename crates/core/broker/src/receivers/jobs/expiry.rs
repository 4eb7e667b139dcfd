//! Expires the jobs of work queues. A job expires only while it is not in flight to a worker.
//!
//! If the work queue has a dead-letter topic, a job expires only once it is first in the queue of its key, because the leader must read its
//! message to publish the dead letter.

use crate::mutant;
use crate::receivers::all::Receivers;
use crate::receivers::jobs::WorkQueues;
use crate::receivers::work_queue::KeyQueueName;
use crate::receivers::work_queue::key_queue::{KeyQueue, Stage};
use crate::receivers::work_queue::rules::JobKey;
use crate::stores::cluster::ClusterState;
use crate::values::delivery::Delivery;
use crate::values::effect::effects::Effects;
use crate::values::mark::{JobFailure, Mark};
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::timestamp::Timestamp;

impl Delivery {
    /// Moves the job's expiry time from `expires_at` into `mark`, so that ordinary queue expiry cannot drop the job without a dead letter.
    fn hide_expiry(self) -> Self {
        let Some(at) = self.expires_at else { return self };
        let key = if let Mark::Key(key) = self.mark { key } else { JobKey::unique(self.handle) };
        let seconds = u32::try_from(at.0.saturating_sub(self.link_time.0) / 1000).unwrap_or(u32::MAX);
        Self { mark: Mark::Expiring(key, seconds), expires_at: None, ..self }
    }

    /// Gives a job its expiry time back when it is sorted into a per-key queue. [`hide_expiry`](Self::hide_expiry) had hidden that time, so
    /// that the job could not expire without a dead letter.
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
    /// Prepares a new message for the queue `name`. If that is a work queue with a dead-letter topic, hides the message's expiry time, so
    /// that ordinary queue expiry does not drop it.
    pub(crate) fn as_waiting(&self, cluster: &ClusterState, name: QueueName, delivery: Delivery) -> Delivery {
        match name {
            QueueName::Session(slot) if self.dead_letters_expired_jobs(cluster, slot) => {
                delivery.hide_expiry()
            }
            QueueName::Session(_) | QueueName::Group(_) => delivery,
        }
    }

    fn dead_letters_expired_jobs(&self, cluster: &ClusterState, slot: SessionSlot) -> bool {
        self.collectors.queue(slot).is_some_and(|queue| queue.rules.dead_letters.is_some())
            && !cluster.replays(OldRule::BeforeJobExpiry)
            && !mutant!(cluster.mutants, JobExpiryUnseen)
    }

    /// The earliest time at which `expire_jobs` has a job to expire in any work queue. `None` if there is no such job.
    pub(crate) fn next_job_expiry(&self, cluster: &ClusterState) -> Option<Timestamp> {
        self.queues_with_work().filter_map(|slot| self.first_to_expire(cluster, slot)).map(|(at, _)| at).min()
    }

    /// The time at which the next job of a work queue expires, and the job's key. The key is `None` for a new job that is not yet sorted
    /// into a per-key queue.
    fn first_to_expire(&self, cluster: &ClusterState, slot: SessionSlot) -> Option<(Timestamp, Option<u64>)> {
        let queue = self.collectors.queue(slot).filter(|_| {
            !cluster.replays(OldRule::BeforeJobExpiry) && !mutant!(cluster.mutants, JobExpiryUnseen)
        })?;
        let front = self.queue(QueueName::Session(slot))?.front().filter(|_| self.admits_next_job(slot));
        let front = front.and_then(|item| Some((item.delivery()?.hidden_expiry()?, None)));
        queue.indexes.expiries.first().map(|(at, key)| (*at, Some(*key))).into_iter().chain(front).min()
    }
}

impl WorkQueues<'_> {
    /// Expires the due jobs of a work queue until `steps` is used up.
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
        // Jobs on disk must be loaded before they can expire with a dead letter. Request that read here, so that they expire even while no
        // worker is connected.
        if self.receivers.dead_letters_expired_jobs(self.cluster, slot)
            && self.receivers.queue(QueueName::Session(slot)).is_some_and(|queue| queue.front().is_none())
        {
            self.fill_key_queues(slot, effects);
        }
    }

    /// Expires the first job of a key. The job becomes a dead letter if the work queue has a dead-letter topic, and is dropped otherwise.
    pub(crate) fn expire_job(&mut self, name @ (slot, _): KeyQueueName, effects: &mut Effects) {
        if self.receivers.dead_letters_expired_jobs(self.cluster, slot) {
            self.change_key_queue(name, |key_queue| key_queue.stage = Stage::Dead(JobFailure::Expired));
        } else if let Some(job) = self.change_key_queue(name, KeyQueue::finish).flatten() {
            self.store.messages.release(job.handle, effects);
            self.queues().count_expired(QueueName::Session(slot), 1, effects);
        }
    }
}
