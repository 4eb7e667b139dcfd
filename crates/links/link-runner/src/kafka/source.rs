//! Kafka as a source. The log entry that publishes a record also stores its partition's next offset, so each is published once.
//!
//! The link is in no consumer group: it reads all partitions itself, and only committed records. It takes the next records when the
//! cluster has taken the last ones.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use futures::FutureExt;
use quartet_broker::{MAXIMUM_PARTITIONS, Partition, RelaySink, RelaySource, RelayStep, Timestamp};
use quartet_link::kafka::{KafkaSourcePlan, message_of};
use quartet_link::{Record, Refusal};
use quartet_packet::{Topic, Utf8String};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::{BorrowedMessage, Headers};
use rdkafka::{ClientConfig, Message as _, Offset, TopicPartitionList};

use super::client::{Blocking, CALL_TIMEOUT, Trouble, settings};
use crate::failure::{Failure, WRITE_TIMEOUT, within};
use crate::relay::relay_all;
use crate::{LinkSession, Runner, local};

/// Longest wait for a first record. The link then looks for messages that an operator retries.
const IDLE: Duration = Duration::from_millis(200);
/// How often the link looks for new partitions. That also shows a Kafka that hangs.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);
/// Bytes of the records that are taken at once. The client reads four times as many ahead.
const READ_BYTES: usize = 1 << 20;

type Offsets = BTreeMap<Partition, u64>;

struct Reader {
    consumer: BaseConsumer<Trouble>,
    topics: Vec<String>,
    /// The partitions that it reads.
    assigned: Offsets,
    looked_at: Option<Instant>,
    from_beginning: bool,
}

/// Runs until something fails.
pub(crate) async fn carry(
    runner: &Runner,
    plan: &KafkaSourcePlan,
    session: &mut dyn LinkSession,
) -> Result<Infallible, Failure> {
    let (mut settings, topics, progress) =
        (settings(runner, plan.sasl)?, plan.topics.clone(), &*runner.progress);
    settings.set("group.id", &runner.stream);
    let (from_beginning, most) = (runner.plan.definition.kafka_from_beginning, runner.plan.batch.into());
    let mut reader =
        within(WRITE_TIMEOUT, Blocking::start(move || Reader::start(settings, topics, from_beginning)))
            .await?;
    session.take(runner.plan.window()).await?;
    loop {
        let marks = session.view()?.link.marks;
        let (starts, warnings) =
            within(WRITE_TIMEOUT, reader.call(move |reader| reader.assign(&marks.offsets))).await?;
        warnings.iter().for_each(|warning| progress.warn(warning));
        let start = |(partition, next)| RelayStep {
            source: RelaySource::Offset(partition, next),
            sink: RelaySink::Subscribers,
            messages: Vec::new(),
        };
        relay_all(session, progress, starts.into_iter().map(start).collect()).await?;
        progress.carried(0);
        let (mut records, sources): (Vec<_>, Vec<_>) =
            within(WRITE_TIMEOUT, reader.call(move |reader| reader.read(most))).await?.into_iter().unzip();
        // Such a record stays in Kafka only: the log takes no message of this size.
        let mut sources = std::collections::VecDeque::from(sources);
        while let Some(place) =
            records.iter().position(|record| record.message.size() > runner.maximum_packet_size)
        {
            let before: Vec<_> = records.drain(..place).collect();
            local::publish(runner, &plan.local, session, (&before, sources.drain(..place).collect()), 0)
                .await?;
            let (record, refusal) = (
                without_value(&records.remove(0)),
                Refusal::unreadable(
                    "it is larger than limits.maximum_packet_size, and is kept without its value",
                ),
            );
            relay_all(
                session,
                progress,
                Vec::from_iter(sources.pop_front().map(|source| refusal.step(&record, source))),
            )
            .await?;
            progress.refused(&refusal.text(&record));
        }
        local::publish(runner, &plan.local, session, (&records, sources.into()), 0).await?;
        if let Some(events) = session.receive().now_or_never() {
            local::republish(runner, &plan.local, session, events?).await?;
        }
    }
}

fn without_value(record: &Record) -> Record {
    let message = message_of(record.message.topic.clone(), None, std::iter::empty(), &[]);
    Record { message: message.into(), ..record.clone() }
}

impl Reader {
    fn start(mut settings: ClientConfig, topics: Vec<String>, from_beginning: bool) -> Result<Self, Failure> {
        let trouble = Trouble::default();
        settings
            .set("isolation.level", "read_committed")
            .set("enable.auto.commit", "false")
            .set("enable.auto.offset.store", "false")
            .set("auto.offset.reset", "error")
            .set("check.crcs", "true")
            .set("queued.max.messages.kbytes", (4 * READ_BYTES / 1024).to_string())
            .set("fetch.queue.backoff.ms", "10");
        let explain = |error| trouble.explain("connecting", &error);
        let consumer: BaseConsumer<Trouble> =
            settings.create_with_context(trouble.clone()).map_err(explain)?;
        super::producer::connect(consumer.client(), &trouble, || {
            while consumer.poll(Duration::ZERO).is_some() {}
        })
        .map_err(explain)?;
        Ok(Self { consumer, topics, assigned: Offsets::new(), looked_at: None, from_beginning })
    }

    /// Begins to read new partitions, from time to time. Returns the offsets that the log lacks, and what is missing in Kafka.
    fn assign(&mut self, stored: &Offsets) -> Result<(Offsets, Vec<String>), Failure> {
        let (mut starts, mut warnings, mut list) = (Offsets::new(), Vec::new(), TopicPartitionList::new());
        if self.looked_at.is_some_and(|at| at.elapsed() < LOOK_INTERVAL) {
            return Ok((starts, warnings));
        }
        self.looked_at = Some(Instant::now());
        let new = self.new_partitions()?;
        if stored.len() + new.iter().filter(|partition| !stored.contains_key(partition)).count()
            > MAXIMUM_PARTITIONS
        {
            return Err(
                format!("a link reads at most {MAXIMUM_PARTITIONS} partitions; use several links").into()
            );
        }
        let failed = |error| self.consumer.context().explain("asking for offsets", &error);
        let (lows, highs) = (
            self.offsets(&new, Offset::Beginning).map_err(failed)?,
            self.offsets(&new, Offset::End).map_err(failed)?,
        );
        for ((partition, low), high) in new.into_iter().zip(lows).zip(highs) {
            let name = format!("partition {} of {}", partition.number, partition.topic.as_str());
            let next = match stored.get(&partition).copied() {
                Some(next) if next < low => {
                    warnings.push(format!(
                        "Kafka has deleted the offsets {next} to {} of {name} before the link read them",
                        low - 1
                    ));
                    low
                }
                // An open transaction holds the end back, so only a fetch can tell whether this offset is beyond it.
                Some(next) => next,
                // A partition that was added to a known topic has only new records.
                None if self.from_beginning || stored.keys().any(|known| known.topic == partition.topic) => {
                    low
                }
                None => high,
            };
            list.add_partition_offset(
                partition.topic.as_str(),
                partition.number.cast_signed(),
                Offset::Offset(next.cast_signed()),
            )
            .map_err(failed)?;
            starts.extend((stored.get(&partition) != Some(&next)).then(|| (partition.clone(), next)));
            self.assigned.insert(partition, next);
        }
        if list.count() > 0 {
            self.consumer.incremental_assign(&list).map_err(failed)?;
        }
        Ok((starts, warnings))
    }

    fn new_partitions(&self) -> Result<Vec<Partition>, Failure> {
        let mut new = Vec::new();
        for name in &self.topics {
            let metadata = self
                .consumer
                .fetch_metadata(Some(name), CALL_TIMEOUT)
                .map_err(|error| self.consumer.context().explain("looking for a topic", &error))?;
            for found in metadata.topics() {
                match found.error().map(RDKafkaErrorCode::from) {
                    Some(RDKafkaErrorCode::UnknownTopicOrPartition) => {
                        return Err(format!("there is no topic {name}; create it").into());
                    }
                    Some(code) => return Err(format!("the topic {name}: {code}").into()),
                    None => {}
                }
                let topic = Utf8String::try_from(name.as_str()).unwrap_or_default();
                new.extend(found.partitions().iter().map(|partition| Partition {
                    topic: topic.clone(),
                    number: partition.id().cast_unsigned(),
                }));
            }
        }
        new.retain(|partition| !self.assigned.contains_key(partition));
        Ok(new)
    }

    /// The first offset of each partition, or the one behind its committed records.
    fn offsets(&self, partitions: &[Partition], which: Offset) -> KafkaResult<Vec<u64>> {
        let mut list = TopicPartitionList::new();
        partitions.iter().try_for_each(|Partition { topic, number }| {
            list.add_partition_offset(topic.as_str(), number.cast_signed(), which)
        })?;
        let found =
            if partitions.is_empty() { list } else { self.consumer.offsets_for_times(list, CALL_TIMEOUT)? };
        let offset = |Partition { topic, number }: &Partition| match found
            .find_partition(topic.as_str(), number.cast_signed())
            .map(|found| (found.error(), found.offset()))
        {
            Some((Ok(()), Offset::Offset(offset))) => Ok(offset.cast_unsigned()),
            Some((Err(error), _)) => Err(error),
            _ => Err(KafkaError::OffsetFetch(RDKafkaErrorCode::UnknownPartition)),
        };
        partitions.iter().map(offset).collect()
    }

    /// Up to `most` records, each with the offset behind it.
    fn read(&mut self, most: usize) -> Result<Vec<(Record, RelaySource)>, Failure> {
        let (mut records, mut bytes) = (Vec::new(), 0);
        while records.len() < most
            && bytes < READ_BYTES
            && let Some(found) = self.consumer.poll(if records.is_empty() { IDLE } else { Duration::ZERO })
        {
            let message = match found {
                Ok(message) => message,
                // The link needs no group, and one broker of several may be away.
                Err(error)
                    if matches!(
                        error.rdkafka_error_code(),
                        Some(
                            RDKafkaErrorCode::GroupAuthorizationFailed
                                | RDKafkaErrorCode::BrokerTransportFailure
                        )
                    ) =>
                {
                    continue;
                }
                Err(error) if error.rdkafka_error_code() == Some(RDKafkaErrorCode::AutoOffsetReset) => {
                    return Err("Kafka does not have the link's next offset; if the topic was made anew, remove the link and add it again".to_owned().into());
                }
                Err(error) => return Err(self.consumer.context().explain("reading", &error)),
            };
            bytes += message.payload_len() + message.key_len();
            records
                .push(record(&message).ok_or_else(|| format!("{:?} is no topic of MQTT", message.topic()))?);
        }
        Ok(records)
    }
}

fn record(found: &BorrowedMessage<'_>) -> Option<(Record, RelaySource)> {
    let (topic, offset) = (Topic::try_from(found.topic()).ok()?, found.offset().cast_unsigned());
    let partition = Partition { topic: topic.as_utf8().clone(), number: found.partition().cast_unsigned() };
    let headers = found
        .headers()
        .into_iter()
        .flat_map(|headers| (0..headers.count()).filter_map(|nth| headers.try_get(nth)));
    let message = message_of(
        topic,
        found.key(),
        headers.map(|header| (header.key, header.value.unwrap_or_default())),
        found.payload().unwrap_or_default(),
    );
    // The year 9999 is the last that has a text.
    let time =
        Timestamp(found.timestamp().to_millis().unwrap_or(0).clamp(0, 253_402_300_799_000).cast_unsigned());
    Some((Record::outside(offset, time, message), RelaySource::Offset(partition, offset + 1)))
}
