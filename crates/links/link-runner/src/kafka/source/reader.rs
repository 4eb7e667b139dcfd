//! The Kafka consumer of a link that reads from Kafka. All its calls block.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use quartet_broker::{Partition, Timestamp};
use quartet_kafka_ffi::{Event, Fetched, Polled, TopicDescription, describe_topics, poll, set_leader_epoch};
use quartet_link::Record;
use quartet_link::kafka::{OffsetRange, message_of};
use quartet_packet::Topic;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};

use crate::error::{Failure, KafkaFailure};
use crate::kafka::client::{BrokerErrors, CALL_TIMEOUT};
use crate::kafka::producer::connect;

/// How long a read waits for its first record, before the link turns to its other work.
const IDLE: Duration = Duration::from_millis(100);
/// Longest wait for the offsets of one topic. The other topics stand still meanwhile.
const OFFSETS_TIMEOUT: Duration = Duration::from_secs(3);
/// A read stops once it has collected this many bytes of records. librdkafka prefetches four times as many.
const READ_BYTES: usize = 1 << 20;
/// Estimated memory overhead of one polled event in bytes, in addition to its content.
const EVENT_BYTES: usize = 256;
/// The maximum record timestamp, in milliseconds since 1970. Times after the year 9999 cannot be formatted.
const LATEST: i64 = 253_402_300_799_000;

/// The next offset of each partition, with the leader epoch of the record before it.
pub(super) type Places = BTreeMap<Partition, (u64, Option<i32>)>;

pub(super) struct Reader {
    consumer: BaseConsumer<BrokerErrors>,
    /// A second client, which asks for ids and offsets. On the consumer's connections a request would wait behind an idle fetch.
    asker: BaseConsumer<BrokerErrors>,
    assigned: BTreeSet<Partition>,
}

impl Reader {
    pub(super) fn start(mut settings: ClientConfig) -> Result<Self, Failure> {
        let broker_errors = BrokerErrors::default();
        settings
            .set("check.crcs", "true")
            .set("isolation.level", "read_committed")
            .set("enable.auto.commit", "false")
            .set("enable.auto.offset.store", "false")
            .set("enable.partition.eof", "true")
            .set("auto.offset.reset", "error")
            .set("queued.max.messages.kbytes", (4 * READ_BYTES / 1024).to_string())
            .set("fetch.wait.max.ms", IDLE.as_millis().to_string())
            .set("fetch.queue.backoff.ms", "10");
        let explain = |error| broker_errors.explain("connecting", &error);
        let client = || settings.create_with_context(broker_errors.clone()).map_err(explain);
        let reader = Self { asker: client()?, consumer: client()?, assigned: BTreeSet::new() };
        connect(reader.asker.client(), &broker_errors, || BrokerErrors::hear(&reader.asker))
            .map_err(explain)?;
        Ok(reader)
    }

    fn failed(&self, doing: &str, error: &KafkaError) -> Failure {
        BrokerErrors::hear(&self.asker);
        self.asker.context().explain(doing, error)
    }

    /// Returns the id of the Kafka cluster and the current metadata of the topics.
    pub(super) fn describe(
        &self,
        topics: &[String],
    ) -> Result<(Option<String>, Vec<TopicDescription>), Failure> {
        BrokerErrors::hear(&self.asker);
        let found = describe_topics(self.asker.client(), topics, CALL_TIMEOUT)
            .map_err(|code| self.failed("looking for topics", &KafkaError::MetadataFetch(code)))?;
        Ok((self.asker.client().fetch_cluster_id(IDLE), found))
    }

    /// The offsets of the committed records of each partition, from its beginning or from a date.
    pub(super) fn ranges(
        &self,
        partitions: &[Partition],
        since: Option<u64>,
    ) -> Result<Vec<OffsetRange>, Failure> {
        let ask = |which| {
            self.offsets(partitions, which).map_err(|error| self.failed("asking for offsets", &error))
        };
        // Ask for the end offsets first, so that a record that arrives between the two requests is not skipped.
        let (ends, firsts) = (
            ask(Offset::End)?,
            ask(since.map_or(Offset::Beginning, |date| Offset::Offset(date.cast_signed())))?,
        );
        let range = |((partition, end), first): ((&Partition, Option<u64>), Option<u64>)| {
            Some(OffsetRange {
                topic: partition.topic.as_str().to_owned(),
                partition: partition.number,
                first: first.or(end)?,
                end: end?,
            })
        };
        Ok(partitions
            .iter()
            .zip(ends)
            .zip(firsts)
            .map(range)
            .collect::<Option<_>>()
            .ok_or(KafkaFailure::NoEndOffset)?)
    }

    fn offsets(&self, partitions: &[Partition], which: Offset) -> KafkaResult<Vec<Option<u64>>> {
        let asked = list(partitions.iter().map(|partition| (partition, which)))?;
        let found = if partitions.is_empty() {
            asked
        } else {
            self.asker.offsets_for_times(asked, OFFSETS_TIMEOUT)?
        };
        let offset = |Partition { topic, number }: &Partition| {
            let found = found
                .find_partition(topic.as_str(), number.cast_signed())
                .ok_or(KafkaError::OffsetFetch(RDKafkaErrorCode::UnknownPartition))?;
            found.error().map(|()| found.offset().to_raw().and_then(|offset| offset.try_into().ok()))
        };
        partitions.iter().map(offset).collect()
    }

    /// Polls the next events of the `wanted` partitions. A partition that the previous call did not include starts at its offset in
    /// `wanted`, whose log is checked against the leader epoch beside it.
    pub(super) fn read(&mut self, wanted: Places) -> Result<Vec<Polled>, Failure> {
        self.assign(wanted).map_err(|error| self.failed("choosing partitions", &error))?;
        let (mut events, mut bytes) = (Vec::new(), 0);
        while bytes < READ_BYTES
            && let Some(polled) = poll(&self.consumer, if events.is_empty() { IDLE } else { Duration::ZERO })
        {
            if let Event::Record(Fetched { key, value, headers, .. }) = &polled.event {
                bytes += key
                    .iter()
                    .chain([value])
                    .chain(headers.iter().map(|(_, value)| value))
                    .map(Vec::len)
                    .sum::<usize>();
            }
            bytes += EVENT_BYTES;
            // Drop errors that have no topic: librdkafka recovers from them, or the periodic check in `survey.rs` reports them.
            events.extend(Some(polled).filter(|polled| !polled.topic.is_empty()));
        }
        Ok(events)
    }

    fn assign(&mut self, wanted: Places) -> KafkaResult<()> {
        let gone = list(
            self.assigned.iter().filter(|old| !wanted.contains_key(old)).map(|old| (old, Offset::Invalid)),
        )?;
        let places = Vec::from_iter(wanted.iter().filter(|(new, _)| !self.assigned.contains(new)));
        let mut new = list(places.iter().map(|(new, (next, _))| (*new, Offset::Offset(next.cast_signed()))))?;
        for (Partition { topic, number }, (_, epoch)) in places {
            if let Some(epoch) = epoch {
                set_leader_epoch(&mut new, topic.as_str(), number.cast_signed(), *epoch);
            }
        }
        self.assigned = wanted.into_keys().collect();
        if gone.count() > 0 {
            self.consumer.incremental_unassign(&gone)?;
        }
        if new.count() > 0 { self.consumer.incremental_assign(&new) } else { Ok(()) }
    }

    /// The record at an offset, if Kafka still has it.
    pub(super) fn fetch(&self, partition: &Partition, offset: u64, epoch: Option<i32>) -> Option<Record> {
        self.asker.assign(&list([(partition, Offset::Offset(offset.cast_signed()))]).ok()?).ok()?;
        let began = Instant::now();
        let mut events = std::iter::from_fn(|| poll(&self.asker, CALL_TIMEOUT.checked_sub(began.elapsed())?));
        let first = events.find(|polled| !polled.topic.is_empty());
        self.asker.unassign().ok()?;
        match first? {
            Polled { offset: found, event: Event::Record(fetched), .. }
                if found == offset.cast_signed()
                    && epoch.is_none_or(|epoch| fetched.leader_epoch == Some(epoch)) =>
            {
                record(partition, offset, &fetched).ok()
            }
            Polled { event: Event::Record(_) | Event::End | Event::Error(..), .. } => None,
        }
    }
}

fn list<'a>(places: impl IntoIterator<Item = (&'a Partition, Offset)>) -> KafkaResult<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    for (Partition { topic, number }, offset) in places {
        list.add_partition_offset(topic.as_str(), number.cast_signed(), offset)?;
    }
    Ok(list)
}

pub(super) fn record(partition: &Partition, offset: u64, fetched: &Fetched) -> Result<Record, KafkaFailure> {
    let topic = Topic::try_from(partition.topic.as_str())
        .map_err(|problem| KafkaFailure::NoMqttTopic { topic: partition.topic.clone(), problem })?;
    let headers = fetched.headers.iter().map(|(name, value)| (name.as_str(), &value[..]));
    let message = message_of(topic, fetched.key.as_deref(), headers, &fetched.value);
    Ok(Record::outside(offset, Timestamp(fetched.time.clamp(0, LATEST).cast_unsigned()), message))
}
