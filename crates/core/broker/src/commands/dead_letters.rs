//! Publishes a work queue's permanently failed job as a dead letter.
//!
//! The job stays in the queue's list of failed jobs until a receiver has acknowledged the dead letter, or has it in a queue that outlasts
//! its connection. A matching subscription alone is not enough (invariant 29).

use alloc::string::{String, ToString};

use quartet_packet::{PublishProperties, PublishProperty, QoS, Topic, Utf8String};

use crate::broker::Broker;
use crate::gate::fan_out::Custody;
use crate::gate::inbound::{Content, Publisher};
use crate::mutant;
use crate::receivers::work_queue::key_queue::{KeyQueue, Stage};
use crate::receivers::work_queue::{KeyQueueName, WorkQueue};
use crate::values::delivery::{Delivery, ExtraLifetime};
use crate::values::effect::effects::Effects;
use crate::values::mark::{JobFailure, Mark};
use crate::values::message::{Message, MessageHandle};
use crate::values::old_rule::OldRule;
use crate::values::receiver::QueueName;
use crate::values::tenant::namespace::Namespace;
use crate::values::undelivered::Undelivered;

/// A work queue keeps a failed job until a receiver acknowledges its dead letter. This limits how many such acknowledgements it waits for,
/// because each checkpoint writes the whole list. Beyond it, the oldest is no longer awaited, and its job stays among the failed jobs.
const MAX_AWAITED_LETTERS: usize = 32_768;

/// The maximum number of dead letters that one work queue publishes for the same job. This ends the loop when a program or bridge keeps
/// republishing dead letters, with their properties, as jobs.
const MAX_LETTERS_PER_JOB: usize = 16;

/// The user property of a dead letter that names the work queue in which the job failed.
const QUEUE_PROPERTY: &str = "dead-queue";

impl Broker {
    /// Ends a permanently failed job and publishes its dead letter. Does nothing if the job has already ended.
    pub(crate) fn publish_dead_letter(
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
        let awaits = !self.cluster.replays(OldRule::BeforeAwaitedLetters);
        let is_in_loop = awaits && self.is_looping(queue, &message);
        let mask = self.registry.tenants.of_name(&queue.name).map(|tenant| self.id_mask(tenant.id));
        let id = self.cluster.era.map(|era| message.id_at(handle, era).to_string());
        let id = id.map(|id| mask.map(|mask| mask.hide(&id)).unwrap_or(id));
        let topic = self.topic_for_failed_job(queue, &message.topic).filter(|_| !is_in_loop);
        let letter = topic.map(|topic| dead_letter(queue, topic, message, id, failure, key_queue.attempts));
        let (mark, late) = (Mark::Failed(key, key_queue.attempts, failure), key_queue.handling.late.clone());
        let Some(job) = self.work_queues().change_key_queue((slot, key), KeyQueue::finish).flatten() else {
            return;
        };
        let publish = |broker: &mut Self, effects: &mut Effects| {
            let accepted =
                broker.admit_message(Publisher::DeadLetter, Content::New(letter?), effects).ok()?;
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
            || self.cluster.replays(OldRule::BeforeFailedJobsKept)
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
            Delivery { mark, expires_at: None, extra_lifetime: ExtraLifetime::NONE, ..job },
            late,
            effects,
        );
        if let Some(WorkQueue { letters, .. }) = self.receivers.collectors.queue_mut(slot) {
            letters.jobs.extend(awaited.zip(kept));
            if letters.jobs.len() > MAX_AWAITED_LETTERS {
                letters.jobs.pop_first();
            }
        }
    }

    /// The topic of a job's dead letter, if its queue has one. A tenant's job must not leave the tenant that way. So it gets `TENANT/$TOPIC`,
    /// which needs the right to tenants, and which the tenant's own clients do not see.
    fn topic_for_failed_job(&self, queue: &WorkQueue, job: &Topic) -> Option<Topic> {
        let topic = queue.rules.dead_letters.as_ref()?;
        let list = &self.access().list;
        match list.tenant_of(job.as_str()) {
            Some(tenant) if list.guards_tenants() && list.tenant_of(topic.as_str()) != Some(tenant) => {
                Topic::try_from([tenant, "/$", topic.as_str()].concat().as_str()).ok()
            }
            Some(_) | None => Some(topic.clone()),
        }
    }

    /// Whether the job is in a loop: its properties show that this queue has already published it as a dead letter too often. Once is too
    /// often if the job came straight from a dead-letter topic.
    fn is_looping(&self, queue: &WorkQueue, job: &Message) -> bool {
        let rounds = job.properties.iter().filter(|property| {
            matches!(property, PublishProperty::UserProperty(name, value) if name.as_str() == QUEUE_PROPERTY && value.as_str() == queue.name_in_tenant())
        });
        let is_letter = self
            .receivers
            .collectors
            .queues()
            .any(|(_, other)| other.rules.dead_letters.as_ref() == Some(&job.topic));
        rounds.count() >= if is_letter { 1 } else { MAX_LETTERS_PER_JOB }
    }
}

/// Builds a job's dead letter, with the details of the failure in user properties. For a tenant's queue, these give names as the tenant
/// sees them.
fn dead_letter(
    queue: &WorkQueue,
    topic: Topic,
    job: Message,
    id: Option<String>,
    failure: JobFailure,
    attempts: u32,
) -> Message {
    let attempts = attempts.to_string();
    let seen = Namespace::split_name(&queue.name).and_then(|(namespace, _)| namespace.seen_topic(&job.topic));
    let details = [
        (QUEUE_PROPERTY, queue.name_in_tenant()),
        ("dead-topic", seen.as_ref().unwrap_or(&job.topic).as_str()),
        ("dead-reason", failure.name()),
        ("dead-attempts", &attempts),
    ];
    let details =
        details.into_iter().chain(id.as_deref().map(|id| ("dead-message-id", id))).map(|(name, value)| {
            Some(PublishProperty::UserProperty(
                Utf8String::try_from(name).ok()?,
                Utf8String::try_from(value).ok()?,
            ))
        });
    // If the added properties would not fit in a packet, the dead letter has only the job's original ones.
    let properties = PublishProperties::new(job.properties.iter().chain(details.flatten()))
        .unwrap_or_else(|_| job.properties.clone());
    Message { topic, qos: QoS::ExactlyOnce, retain: false, message_expiry: None, properties, ..job }
}
