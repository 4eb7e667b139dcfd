//! Writes a link's messages to Kafka through a transactional producer. The transactional id is `Runner::stream`, a name unique to the link.
//!
//! A node that takes over the link starts a producer with the same transactional id, so Kafka aborts the open transaction and fences the
//! old producer. The node then reads how far the link has written. That position is stored as the offset of a consumer group without
//! members, and each transaction commits it together with its records.

mod client;
mod producer;
pub(crate) mod source;
mod topics;

use quartet_link::kafka::{KafkaPlan, KafkaRecord};
use quartet_link::{Answer, Disposition, Record, Refusal};
use serde_json::json;

use crate::Runner;
use crate::batches::{BatchTarget, Reach, Shaped};
use crate::error::Failure;
use crate::output_room::OUTPUT_ROOM;
use crate::timeouts::{WRITE_TIMEOUT, within};
use client::{Blocking, settings};
pub(crate) use producer::NotesAtOnce;
use producer::{KafkaMessage, POSITION_TOPIC, Producer, Sent};
pub(crate) use topics::try_out;

pub(crate) struct KafkaTarget<'a> {
    runner: &'a Runner,
    plan: &'a KafkaPlan,
    producer: Blocking<Producer>,
    position: u64,
    /// What `note_moved` has been told.
    moved: Option<u64>,
    notes: NotesAtOnce,
    /// If not, the messages for a tenant's missing topic are rejected one by one, which holds up nobody.
    tenants_can_wait: bool,
}

impl<'a> KafkaTarget<'a> {
    pub(crate) async fn open(
        runner: &'a Runner,
        plan: &'a KafkaPlan,
        notes: NotesAtOnce,
    ) -> Result<Self, Failure> {
        let (settings, stream, topic) =
            (settings(runner, plan.sasl)?, runner.stream.clone(), plan.topic.constant().map(str::to_owned));
        let compression = plan.compression;
        let mut producer = within(
            WRITE_TIMEOUT,
            Blocking::start(move || Producer::start(&settings, stream, topic, compression)),
        )
        .await?;
        let position = producer.call(|producer| Ok(producer.stored.reach.position)).await?;
        Ok(Self { runner, plan, producer, position, moved: None, notes, tenants_can_wait: false })
    }
}

impl BatchTarget for KafkaTarget<'_> {
    /// To abort a transaction, Kafka needs the same slow partition.
    const CAN_LEAVE: bool = false;

    fn position(&self) -> Option<u64> {
        Some(self.position)
    }

    /// Kafka may forget the position after a week without messages, when it is no longer needed.
    fn may_forget(&self) -> bool {
        true
    }

    async fn reach_of(&mut self, stream: &str, known: u64) -> Result<Option<Reach>, Failure> {
        let (settings, stream) = (settings(self.runner, self.plan.sasl)?, stream.to_owned());
        let stored = self.producer.call(move |producer| producer.stored_by(&settings, &stream)).await?;
        // Kafka has no copy of a refused message, and its dead letter is gone with the old cluster.
        Ok(stored.filter(|stored| stored.last_refused <= known).map(|stored| stored.reach))
    }

    fn note_moved(&mut self, until: u64) {
        self.moved = self.moved.max(Some(until));
    }

    fn set_tenants_can_wait(&mut self, can_wait: bool) {
        self.tenants_can_wait = can_wait;
    }

    async fn stage(&mut self, records: &[Record]) -> Result<Answer, Failure> {
        let Shaped { mut dispositions, parts, bytes } =
            Shaped::new(&self.runner.plan.shape, records, |part| self.plan.record(part));
        let _room = OUTPUT_ROOM.take(bytes, &self.runner.progress)?;
        let has_own_topics = self.tenants_can_wait && self.plan.topic.may_name_tenant();
        let message = |(place, made): (usize, _)| KafkaMessage {
            place,
            records: made,
            has_own_topic: has_own_topics && records[place].tenant().is_some(),
        };
        let messages = parts.into_iter().map(message).collect();
        Ok(match self.producer.call(move |producer| producer.stage(messages)).await? {
            Ok(Sent { stop: Some((0, rejection)), .. }) => Answer::Whole(1, rejection),
            Ok(Sent { left_out, stop }) => {
                for (place, rejection) in left_out {
                    dispositions[place] = Disposition::Rejected(rejection);
                }
                if let Some((place, _)) = stop {
                    dispositions.truncate(place);
                }
                Answer::Each(dispositions)
            }
            Err(rejection) => Answer::Whole(dispositions.len(), rejection),
        })
    }

    async fn reopen(&mut self) -> Result<(), Failure> {
        Self::open(self.runner, self.plan, self.notes.clone())
            .await
            .map(|new| *self = Self { moved: self.moved, ..new })
    }

    async fn undo(&mut self) -> Result<(), Failure> {
        self.producer.call(Producer::abort).await
    }

    async fn commit(&mut self, until: u64, refused: &[(Record, Refusal)]) -> Result<(), Failure> {
        let notes: Vec<_> =
            refused.iter().map(|(record, refusal)| note(&self.runner.stream, record, refusal)).collect();
        let at_once = self.notes.clone();
        let reach = Reach { position: until, moved: self.moved };
        self.producer
            .call(move |producer| producer.commit(reach, &notes, &at_once))
            .await
            .inspect(|()| self.position = until)
    }
}

/// Builds the Kafka record that reports a message which became a dead letter, so that Kafka's users can see what is missing.
fn note(stream: &str, record: &Record, refusal: &Refusal) -> KafkaRecord {
    let topic = record.message.topic.as_str();
    let note = json!({ "position": record.link_position(), "time": record.time_text(), "topic": topic, "reason": refusal.answer });
    let (topic, value) = (POSITION_TOPIC.to_owned(), Some(note.to_string().into()));
    KafkaRecord { topic, escaped_topic: None, key: stream.to_owned(), value, headers: Vec::new(), time: 0 }
}
