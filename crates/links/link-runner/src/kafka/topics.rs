//! Caches which Kafka topics can be written. A record for an unwritable topic would fail the whole transaction, after a long wait.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use quartet_broker::text_digest;
use quartet_link::kafka::KafkaRecord;
use quartet_link::{Hint, Rejection};
use rdkafka::ClientContext;
use rdkafka::client::Client;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaResult, RDKafkaErrorCode};

use super::client::{Blocking, BrokerErrors, CALL_TIMEOUT, settings};
use crate::Runner;
use crate::error::{Failure, KafkaFailure};

/// Maximum number of cached topic names. The bound is needed because publishers can influence the names.
const MAX_NAMES: usize = 10_000;

/// Kafka creates a topic within this time after it was first asked for, if it creates topics by itself.
const CREATION: Duration = Duration::from_secs(2);
const ASK_AGAIN: Duration = Duration::from_millis(50);

/// How long Kafka's rejection of a topic is cached.
const REFUSED_FOR: Duration = Duration::from_secs(5);

/// The code of the rejection of a tenant's own topic. Any other rejection by Kafka has none, or 0.
const UNWRITABLE_TOPIC: u16 = 404;

#[derive(Default)]
pub(super) struct Topics {
    known: HashMap<String, Known>,
    /// For each topic: the size in bytes of the smallest record that it rejected as too large, and when.
    too_large: HashMap<String, (usize, Instant)>,
    /// Set once Kafka has failed to auto-create a topic, so that the link does not wait for auto-creation again.
    creates_none: bool,
}

#[derive(Clone)]
enum Known {
    Exists,
    /// The name differs from that of an existing topic only in `.` and `_`, which Kafka does not allow.
    Collides,
    Refused(RDKafkaErrorCode, Instant),
}

impl Topics {
    /// Returns a rejection if the record cannot be written to its topic. If the topic's name collides with another, switches the record to
    /// its escaped topic name. A topic that `is_own` to a tenant is rejected like a tenant's URL with 404: the rejection names its place.
    pub(super) fn check(
        &mut self,
        client: &Client<impl ClientContext>,
        record: &mut KafkaRecord,
        is_own: bool,
    ) -> KafkaResult<Option<Rejection>> {
        let mut known = self.find(client, &record.topic)?;
        if let (Known::Collides, Some(escaped)) = (&known, record.escaped_topic.take()) {
            (known, record.topic) = (self.find(client, &escaped)?, escaped);
        }
        let topic = &record.topic;
        let is_too_large =
            |(size, at): &(usize, Instant)| record.size() >= *size && at.elapsed() < 12 * REFUSED_FOR;
        let answer = match known {
            Known::Exists => {
                return Ok(self.too_large.get(topic).is_some_and(is_too_large).then(|| too_large(topic)));
            }
            Known::Collides => format!("the topic {topic} collides with another one that has `.` for `_`"),
            Known::Refused(RDKafkaErrorCode::UnknownTopicOrPartition, _) => {
                format!("there is no topic {topic}; create it")
            }
            Known::Refused(code, _) => format!("the topic {topic}: {code}"),
        };
        if !is_own {
            return Ok(Some(Rejection::new(Hint::Open, answer)));
        }
        let place = Some(text_digest(topic));
        Ok(Some(Rejection { code: Some(UNWRITABLE_TOPIC), place, ..Rejection::new(Hint::Target, answer) }))
    }

    /// Makes `check` ask Kafka again for each topic, because one has been deleted.
    pub(super) fn forget(&mut self) {
        self.known.clear();
    }

    /// Remembers that Kafka has refused to write to a topic.
    pub(super) fn refuse(&mut self, topic: &str, code: RDKafkaErrorCode) {
        self.known.insert(topic.to_owned(), Known::Refused(code, Instant::now()));
    }

    /// Remembers that Kafka rejected this record as too large, so that `check` rejects records of at least this size for its topic.
    pub(super) fn note_too_large(&mut self, record: &KafkaRecord) {
        self.too_large.insert(record.topic.clone(), (record.size(), Instant::now()));
    }

    fn find(&mut self, client: &Client<impl ClientContext>, name: &str) -> KafkaResult<Known> {
        match self.known.get(name) {
            Some(Known::Refused(_, at)) if at.elapsed() > REFUSED_FOR => {}
            Some(known) => return Ok(known.clone()),
            None if self.known.len() >= MAX_NAMES => *self = Self::default(),
            None => {}
        }
        let known = self.ask(client, name)?;
        self.known.insert(name.to_owned(), known.clone());
        Ok(known)
    }

    fn ask(&mut self, client: &Client<impl ClientContext>, name: &str) -> KafkaResult<Known> {
        use RDKafkaErrorCode::{LeaderNotAvailable, UnknownTopicOrPartition};
        let (began, mut has_compared) = (Instant::now(), false);
        loop {
            let Some(code) = error_of(client, name)? else { return Ok(Known::Exists) };
            let is_late = began.elapsed() > if code == LeaderNotAvailable { CALL_TIMEOUT } else { CREATION };
            if name.contains(['.', '_']) && !std::mem::replace(&mut has_compared, true) {
                let is_alike =
                    |other: &str| other != name && other.replace('.', "_") == name.replace('.', "_");
                if client
                    .fetch_metadata(None, CALL_TIMEOUT)?
                    .topics()
                    .iter()
                    .any(|topic| is_alike(topic.name()))
                {
                    return Ok(Known::Collides);
                }
            }
            if is_late
                || !(code == LeaderNotAvailable || code == UnknownTopicOrPartition && !self.creates_none)
            {
                self.creates_none |= code == UnknownTopicOrPartition;
                return Ok(Known::Refused(code, Instant::now()));
            }
            std::thread::sleep(ASK_AGAIN);
        }
    }
}

fn error_of(client: &Client<impl ClientContext>, name: &str) -> KafkaResult<Option<RDKafkaErrorCode>> {
    Ok(client
        .fetch_metadata(Some(name), CALL_TIMEOUT)?
        .topics()
        .first()
        .and_then(|topic| topic.error())
        .map(RDKafkaErrorCode::from))
}

fn too_large(topic: &str) -> Rejection {
    Rejection::new(
        Hint::Message,
        format!("the record is larger than the topic {topic} allows (max.message.bytes)"),
    )
}

/// Logs in to Kafka and looks up the topics without creating any. Returns a summary for `quartet link test`.
pub(crate) async fn try_out(runner: &Runner, sasl: &str, topics: Vec<String>) -> Result<String, Failure> {
    let (mut settings, broker_errors) = (settings(runner, sasl)?, BrokerErrors::default());
    settings.set("group.id", &runner.stream);
    let look = move || {
        let explain = |error| broker_errors.explain("connecting", &error);
        let consumer: BaseConsumer<BrokerErrors> =
            settings.create_with_context(broker_errors.clone()).map_err(explain)?;
        let brokers =
            super::producer::connect(consumer.client(), &broker_errors, || BrokerErrors::hear(&consumer))
                .map_err(explain)?;
        let mut words = format!("Kafka has {brokers} broker{}", if brokers == 1 { "" } else { "s" });
        for topic in topics {
            match error_of(consumer.client(), &topic).map_err(explain)? {
                None => words += &format!("; the topic {topic} exists"),
                Some(RDKafkaErrorCode::UnknownTopicOrPartition) => {
                    words += &format!("; there is no topic {topic} yet")
                }
                Some(code) => return Err(KafkaFailure::Topic { topic, code }.into()),
            }
        }
        Ok(words)
    };
    Blocking::start(look).await?.call(|words| Ok(words.clone())).await
}
