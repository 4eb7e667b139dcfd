//! A job that has failed for good becomes a dead letter. If nobody takes that, its queue keeps it on disk (invariant 29).

use alloc::boxed::Box;
use alloc::string::ToString;
use alloc::vec::Vec;

use quartet_packet::{PacketId, PublishProperties, PublishProperty, QoS, Utf8String};

use super::LineName;
use super::dispatch::SHORTEST_RUN;
use crate::gate::inbound::{Content, Publisher};
use crate::{
    Backlog, Broker, Delivery, Due, DueMessage, Effect, Effects, FailedJob, ITEM_BYTES, JobFailure, Line,
    Mark, Message, MessageHandle, QueueName, SessionSlot, Stage, Undelivered, Weakness, WorkQueue,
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
        let late = line.handling.late.clone();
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
            self.keep_failed(slot, Delivery { mark, expires_at: None, outlives: 0, ..job }, late, effects);
        }
    }

    /// `late` are its attempts that workers may still acknowledge.
    fn keep_failed(
        &mut self,
        slot: SessionSlot,
        job: Delivery,
        late: Vec<(SessionSlot, PacketId)>,
        effects: &mut Effects,
    ) {
        let delivery = self.move_to_disk(job, effects);
        let Some(queue) = self.collectors.queue_mut(slot) else { return };
        let failed = queue.failed.get_or_insert_with(|| Box::new(Backlog::new(self.room.name_backlog(), 1)));
        let place = failed.push(&delivery, self.time, SHORTEST_RUN);
        queue.unanswered.extend(
            late.into_iter().map(|attempt| (attempt, Some(FailedJob { place, size: delivery.size }))),
        );
        self.room.add(ITEM_BYTES);
        effects.push(Effect::Spill { backlog: failed.id, place, delivery });
    }

    /// A worker has done a failed job after all. An operator may have taken it meanwhile.
    pub(super) fn finish_failed(&mut self, slot: SessionSlot, FailedJob { place, size }: FailedJob) {
        if let Some(queue) = self.collectors.queue_mut(slot)
            && let Some(removed) = queue.failed.as_mut().and_then(|failed| failed.remove(place, size))
        {
            queue.progress.done += 1;
            self.room.free(removed);
            self.count_delivered(1);
        }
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
