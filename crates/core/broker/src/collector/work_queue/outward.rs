//! What a work queue does beyond its own jobs: it closes a stuck worker, publishes a dead letter, and gives members their filter back.
//! Only this needs the whole state.

use alloc::string::ToString;
use alloc::vec::Vec;

use quartet_packet::{PublishProperties, PublishProperty, QoS, Utf8String};

use super::{KeyQueueName, worker_filter};
use crate::gate::inbound::{Content, Publisher};
use crate::{
    Broker, CloseReason, Delivery, Effects, JobFailure, KeyQueue, Mark, Message, MessageHandle, MessageId,
    Mutant, QueueName, Stage, Subscription, Undelivered, WorkQueue,
};

/// Jobs that are moved for one unit of an entry's work. Each costs about as much as a PUBLISH, of which an entry has thousands.
const JOBS_IN_A_UNIT: u32 = 16;

impl Broker {
    /// Left-over work: jobs whose time has come, and those for which workers have room.
    pub(crate) fn dispatch_jobs(&mut self, effects: &mut Effects) {
        self.work_queues().outdate_rosters();
        // Each queue has its own share, so that a busy one starves neither the others nor other work.
        let share = self.cluster.settings.work_per_entry.max(1).saturating_mul(JOBS_IN_A_UNIT);
        let mut queues = Vec::from_iter(
            self.receivers.collectors.queues().map(|(slot, queue)| (queue.progress.served_at, slot, share)),
        );
        queues.sort_unstable();
        // A time-out in one queue changes the room that its worker has for the others.
        for (_, slot, steps) in &mut queues {
            self.work_queues().follow_job_deadlines(*slot, steps, effects);
            self.work_queues().expire_jobs(*slot, steps, effects);
            self.work_queues().expire_in_doubt(*slot);
        }
        for (_, slot, mut steps) in queues {
            if let Some(stuck) = self.work_queues().dispatch(slot, &mut steps, effects) {
                self.close(stuck, CloseReason::JobsUnanswered, effects);
                // Its other jobs and its will may be for queues that have had their turn, so another entry has to follow.
                steps = 0;
            }
            if self
                .receivers
                .collectors
                .queue(slot)
                .is_some_and(|queue| queue.progress.is_behind != (steps == 0))
                && let Some(queue) = self.receivers.collectors.queue_mut(slot)
            {
                queue.progress.is_behind = steps == 0;
            }
        }
    }

    /// Ends a dead job and publishes its dead letter, unless that has happened.
    pub(crate) fn bury(
        &mut self,
        (slot, key): KeyQueueName,
        handle: MessageHandle,
        message: Message,
        effects: &mut Effects,
    ) {
        let Some((queue, key_queue)) = self
            .receivers
            .collectors
            .queue(slot)
            .and_then(|queue| Some((queue, queue.key_queues.get(&key)?)))
        else {
            return;
        };
        let Some(Stage::Dead(failure)) =
            key_queue.jobs.front().filter(|job| job.handle == handle).map(|_| key_queue.stage)
        else {
            return;
        };
        let id = self.cluster.era.map(|era| message.id_at(handle, era));
        let (letter, mark) = (
            dead_letter(queue, (message, id), failure, key_queue.attempts),
            Mark::Failed(key, key_queue.attempts, failure),
        );
        let late = key_queue.handling.late.clone();
        let Some(job) = self.work_queues().change_key_queue((slot, key), KeyQueue::finish).flatten() else {
            return;
        };
        let publish = |broker: &mut Self, effects: &mut Effects| {
            let accepted = letter
                .and_then(|letter| broker.let_in(Publisher::DeadLetter, Content::New(letter), effects).ok());
            accepted.is_some_and(|accepted| accepted.publish(broker, effects))
        };
        let end = |broker: &mut Self, effects: &mut Effects| {
            broker.store.messages.release(handle, effects);
            match failure == JobFailure::Expired {
                true => broker.queues().count_expired(QueueName::Session(slot), 1, effects),
                false => broker.queues().count_undelivered(
                    QueueName::Session(slot),
                    Undelivered::DeadLetter,
                    1,
                    effects,
                ),
            }
        };
        if failure == JobFailure::Expired || !self.cluster.has_fix_for(Mutant::FailedJobDropped) {
            end(self, effects);
            publish(self, effects);
        } else if publish(self, effects) {
            end(self, effects);
        } else {
            self.work_queues().keep_failed(
                slot,
                Delivery { mark, expires_at: None, outlives: 0, ..job },
                late,
                effects,
            );
        }
    }

    /// Before cluster version 5 a member's filter was replaced by `$queue/NAME/share`. It gets its own back when the queue is removed.
    pub(crate) fn restore_members(&mut self, queue: &WorkQueue, effects: &mut Effects) {
        let Some((old, share)) = worker_filter(&queue.name, true).zip(queue.shares().next()) else { return };
        let mut members = Vec::new();
        self.receivers.subscriptions.matching_levels(
            old.as_bytes().split(|byte| *byte == b'/'),
            |slot, _: &Subscription| members.push(slot),
            |_, _| {},
        );
        members.sort_unstable();
        for slot in members {
            let session = self
                .receivers
                .sessions
                .get(slot)
                .filter(|session| !session.ending && session.kind().is_of_clients());
            if let Some(subscription) = session.and_then(|session| session.filters.get(&old)).copied() {
                self.remove_subscription(slot, old.as_bytes(), effects);
                self.add_subscription(slot, share.clone(), subscription, effects);
                self.pump(slot, effects);
            }
        }
    }
}

/// The job on the topic of dead letters, with its story in user properties.
fn dead_letter(
    queue: &WorkQueue,
    (job, id): (Message, Option<MessageId>),
    failure: JobFailure,
    attempts: u32,
) -> Option<Message> {
    let (topic, attempts) = (queue.rules.dead_letters.clone()?, attempts.to_string());
    let story = [
        ("dead-queue", &*queue.name),
        ("dead-topic", job.topic.as_str()),
        ("dead-reason", failure.name()),
        ("dead-attempts", &attempts),
    ];
    let id = id.map(|id| id.to_string());
    let story =
        story.into_iter().chain(id.as_deref().map(|id| ("dead-message-id", id))).map(|(name, value)| {
            Some(PublishProperty::UserProperty(
                Utf8String::try_from(name).ok()?,
                Utf8String::try_from(value).ok()?,
            ))
        });
    // A job with all the properties that a packet may have keeps its own.
    let properties = PublishProperties::new(job.properties.iter().chain(story.flatten()))
        .unwrap_or_else(|_| job.properties.clone());
    Some(Message { topic, qos: QoS::ExactlyOnce, retain: false, message_expiry: None, properties, ..job })
}
