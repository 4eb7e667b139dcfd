//! A job that has failed for good is published as a dead letter. It stays among the failed jobs until a receiver has acknowledged that, or
//! keeps it beyond a connection: a match is not a delivery (invariant 29).

use alloc::string::{String, ToString};

use quartet_packet::{PublishProperties, PublishProperty, QoS, Utf8String};

use crate::broker::Broker;
use crate::gate::fan_out::Custody;
use crate::gate::inbound::{Content, Publisher};
use crate::mutant;
use crate::receivers::work_queue::key_queue::{KeyQueue, Stage};
use crate::receivers::work_queue::{KeyQueueName, WorkQueue};
use crate::values::capability::Capability;
use crate::values::delivery::Delivery;
use crate::values::effect::effects::Effects;
use crate::values::mark::{JobFailure, Mark};
use crate::values::message::{Message, MessageHandle};
use crate::values::receiver::QueueName;
use crate::values::tenant::namespace::Namespace;
use crate::values::undelivered::Undelivered;

/// Most dead letters that a queue waits for: each checkpoint writes them. The jobs of older ones stay failed.
const MOST_AWAITED: usize = 32_768;

/// A job that programs or bridges have brought back with its properties gets no more than so many dead letters from one queue.
const MOST_ROUNDS: usize = 16;

const QUEUE_PROPERTY: &str = "dead-queue";

impl Broker {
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
        let awaits = self.cluster.has(Capability::AwaitedLetters);
        let is_circling = awaits && self.has_come_back(queue, &message);
        let mask = self.registry.tenants.of_name(&queue.name).map(|tenant| self.id_mask(tenant.id));
        let id = self.cluster.era.map(|era| message.id_at(handle, era).to_string());
        let id = id.map(|id| mask.map(|mask| mask.hide(&id)).unwrap_or(id));
        let letter = dead_letter(queue, (message, id), failure, key_queue.attempts).filter(|_| !is_circling);
        let (mark, late) = (Mark::Failed(key, key_queue.attempts, failure), key_queue.handling.late.clone());
        let Some(job) = self.work_queues().change_key_queue((slot, key), KeyQueue::finish).flatten() else {
            return;
        };
        let publish = |broker: &mut Self, effects: &mut Effects| {
            let accepted = broker.let_in(Publisher::DeadLetter, Content::New(letter?), effects).ok()?;
            Some((broker.store.messages.next().number(), accepted.publish(broker, effects)))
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
        if failure == JobFailure::Expired
            || !self.cluster.has(Capability::FailedJobsKept)
            || mutant!(self.cluster.mutants, FailedJobDropped)
        {
            end(self, effects);
            publish(self, effects);
            return;
        }
        let awaited = match publish(self, effects) {
            None | Some((_, Custody::Nobody)) => None,
            Some((number, Custody::Uncertain)) if awaits => Some(number),
            Some((_, Custody::Uncertain | Custody::Kept)) => return end(self, effects),
        };
        let kept = self.work_queues().keep_failed(
            slot,
            Delivery { mark, expires_at: None, outlives: 0, ..job },
            late,
            effects,
        );
        if let Some(WorkQueue { letters, .. }) = self.receivers.collectors.queue_mut(slot) {
            letters.jobs.extend(awaited.zip(kept));
            if letters.jobs.len() > MOST_AWAITED {
                letters.jobs.pop_first();
            }
        }
    }

    /// Whether this queue has published the job as a dead letter before, and another one would go round again.
    fn has_come_back(&self, queue: &WorkQueue, job: &Message) -> bool {
        let rounds = job.properties.iter().filter(|property| {
            matches!(property, PublishProperty::UserProperty(name, value) if name.as_str() == QUEUE_PROPERTY && value.as_str() == queue.seen_name())
        });
        let is_letter = self
            .receivers
            .collectors
            .queues()
            .any(|(_, other)| other.rules.dead_letters.as_ref() == Some(&job.topic));
        rounds.count() >= if is_letter { 1 } else { MOST_ROUNDS }
    }
}

/// The job on the topic of dead letters, with its story in user properties. A tenant's queue tells it in the tenant's names.
fn dead_letter(
    queue: &WorkQueue,
    (job, id): (Message, Option<String>),
    failure: JobFailure,
    attempts: u32,
) -> Option<Message> {
    let (topic, attempts) = (queue.rules.dead_letters.clone()?, attempts.to_string());
    let seen = Namespace::split_name(&queue.name).and_then(|(namespace, _)| namespace.seen_topic(&job.topic));
    let story = [
        (QUEUE_PROPERTY, queue.seen_name()),
        ("dead-topic", seen.as_ref().unwrap_or(&job.topic).as_str()),
        ("dead-reason", failure.name()),
        ("dead-attempts", &attempts),
    ];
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
