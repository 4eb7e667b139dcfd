//! A job that has failed for good becomes a dead letter. If nobody takes that, its queue keeps it on disk (invariant 29).

use alloc::boxed::Box;
use alloc::string::ToString;

use quartet_packet::{PublishProperties, PublishProperty, QoS, Utf8String};

use super::LineName;
use super::dispatch::SHORTEST_RUN;
use crate::gate::inbound::{Content, Publisher};
use crate::{
    Backlog, Broker, Delivery, Due, DueMessage, Effect, Effects, ITEM_BYTES, JobFailure, Line, Mark, Message,
    MessageHandle, QueueName, SessionSlot, Stage, Undelivered, Weakness, WorkQueue,
};

impl Broker {
    /// The jobs whose messages the leader has to read.
    pub(crate) fn dead_jobs(&self) -> impl Iterator<Item = DueMessage> {
        self.collectors.queues().flat_map(|(slot, queue)| {
            let dead = queue
                .indexes
                .dead
                .iter()
                .filter_map(|(_, key)| Some((*key, queue.lines.get(key)?.jobs.front()?)));
            dead.map(move |(key, job)| DueMessage {
                due: Due::DeadLetter { queue: slot, key },
                handle: job.handle,
                size: job.size,
            })
        })
    }

    /// Ends a dead job and publishes its dead letter, unless that has happened.
    pub(crate) fn bury(
        &mut self,
        (slot, key): LineName,
        handle: MessageHandle,
        message: Message,
        effects: &mut Effects,
    ) {
        let Some((queue, line)) =
            self.collectors.queue(slot).and_then(|queue| Some((queue, queue.lines.get(&key)?)))
        else {
            return;
        };
        let Some(Stage::Dead(failure)) =
            line.jobs.front().filter(|job| job.handle == handle).map(|_| line.stage)
        else {
            return;
        };
        let (letter, mark) =
            (dead_letter(queue, message, failure, line.attempts), Mark::Failed(key, line.attempts, failure));
        let Some(job) = self.change_line((slot, key), Line::finish).flatten() else { return };
        let publish = |broker: &mut Self, effects: &mut Effects| {
            let accepted = letter
                .and_then(|letter| broker.let_in(Publisher::DeadLetter, Content::New(letter), effects).ok());
            accepted.is_some_and(|accepted| accepted.publish(broker, effects))
        };
        let end = |broker: &mut Self, effects: &mut Effects| {
            broker.messages.release(handle, effects);
            match failure == JobFailure::Expired {
                true => broker.count_expired(QueueName::Session(slot), 1, effects),
                false => {
                    broker.count_undelivered(QueueName::Session(slot), Undelivered::DeadLetter, 1, effects)
                }
            }
        };
        if failure == JobFailure::Expired || !self.mends(Weakness::FailedJobDropped) {
            end(self, effects);
            publish(self, effects);
        } else if publish(self, effects) {
            end(self, effects);
        } else {
            self.keep_failed(slot, Delivery { mark, expires_at: None, outlives: 0, ..job }, effects);
        }
    }

    fn keep_failed(&mut self, slot: SessionSlot, job: Delivery, effects: &mut Effects) {
        let delivery = self.move_to_disk(job, effects);
        let Some(queue) = self.collectors.queue_mut(slot) else { return };
        let failed = queue.failed.get_or_insert_with(|| Box::new(Backlog::new(self.room.name_backlog(), 1)));
        let place = failed.push(&delivery, self.time, SHORTEST_RUN);
        self.room.add(ITEM_BYTES);
        effects.push(Effect::Spill { backlog: failed.id, place, delivery });
    }

    /// Drops the jobs of a queue that is removed.
    pub(crate) fn drop_jobs(&mut self, slot: SessionSlot, queue: &WorkQueue, effects: &mut Effects) {
        queue
            .lines()
            .flat_map(|(_, line)| &line.jobs)
            .for_each(|job| self.messages.release(job.handle, effects));
        self.room.free(queue.on_disk());
        self.count_undelivered(
            QueueName::Session(slot),
            Undelivered::Removed,
            queue.size().messages,
            effects,
        );
    }
}

/// The job on the topic of dead letters, with its story in user properties.
fn dead_letter(queue: &WorkQueue, job: Message, failure: JobFailure, attempts: u32) -> Option<Message> {
    let (topic, attempts) = (queue.rules.dead_letters.clone()?, attempts.to_string());
    let story = [
        ("dead-queue", &*queue.name),
        ("dead-topic", job.topic.as_str()),
        ("dead-reason", failure.name()),
        ("dead-attempts", &attempts),
    ];
    let story = story.map(|(name, value)| {
        Some(PublishProperty::UserProperty(
            Utf8String::try_from(name).ok()?,
            Utf8String::try_from(value).ok()?,
        ))
    });
    // A job with all the properties that a packet may have keeps its own.
    let properties = PublishProperties::new(job.properties.iter().chain(story.into_iter().flatten()))
        .unwrap_or_else(|_| job.properties.clone());
    Some(Message { topic, qos: QoS::ExactlyOnce, retain: false, message_expiry: None, properties, ..job })
}
