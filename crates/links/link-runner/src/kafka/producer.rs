//! The Kafka producer of a link. It writes records and the link's position in one transaction. Every call blocks.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quartet_link::kafka::KafkaRecord;
use quartet_link::{Hint, Rejection};
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::Client;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerGroupMetadata};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::metadata::MetadataTopic;
use rdkafka::producer::{
    BaseProducer, BaseRecord, DeliveryResult, Producer as _, ProducerContext, PurgeConfig,
};
use rdkafka::util::Timeout;
use rdkafka::{ClientConfig, ClientContext, Message as _, Offset, TopicPartitionList};

use super::client::{BrokerErrors, CALL_TIMEOUT, drop_elsewhere};
use super::topics::Topics;
use crate::batches::Reach;
use crate::error::{Failure, KafkaFailure};
use crate::timeouts::WRITE_TIMEOUT;

/// The link's position is stored as a consumer offset of this topic, because an offset must belong to a topic. A fixed topic keeps the
/// position valid when the link's data topics change.
pub(super) const POSITION_TOPIC: &str = "quartet-links";

/// Maximum bytes for one partition in one request: a quarter of Kafka's default limit.
const PARTITION_BYTES: usize = 256 << 10;
/// Maximum size of a record in bytes. Kafka's own limit is 1 MiB by default.
const LARGEST_RECORD: usize = 16 << 20;
/// How long Kafka may take to confirm a record. Shorter than [`WRITE_TIMEOUT`], so that the error includes Kafka's reason.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);
/// The time-out of each poll while the producer waits for delivery reports.
const POLL: Duration = Duration::from_millis(1);
/// How often the wait for deliveries also checks whether the transaction has failed.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// After this wait for deliveries, and after each doubling of it, the producer checks whether their topics still exist. librdkafka
/// would keep the records of a deleted one until they time out.
const UNCONFIRMED: Duration = Duration::from_millis(500);
/// The error of records whose topic has been deleted.
const DELETED: RDKafkaErrorCode = RDKafkaErrorCode::UnknownTopicOrPartition;
/// The pause between a commit and the next transaction. Kafka needs a few milliseconds to complete a committed transaction, and a client
/// that begins the next one earlier waits for 20 ms.
const COMPLETION: Duration = Duration::from_millis(4);
/// The time-out of the first try to reach a broker. It is short, so that a wrong port or password is reported soon.
const FIRST_CONTACT: Duration = Duration::from_secs(1);

/// Errors that a bad record often causes, so the link looks for that record at once. Other errors are treated as [`Hint::Busy`], where the
/// whole batch is retried first.
const MAY_BE_CONTENT: [RDKafkaErrorCode; 6] = {
    use RDKafkaErrorCode::*;
    [
        MessageSizeTooLarge,
        MessageBatchTooLarge,
        InvalidRecord,
        InvalidTimestamp,
        InvalidMessage,
        TopicAuthorizationFailed,
    ]
};

/// Temporary errors: Kafka may accept the same records later.
const LATER: [RDKafkaErrorCode; 5] = {
    use RDKafkaErrorCode::*;
    [MessageTimedOut, OperationTimedOut, LeaderNotAvailable, NotEnoughReplicas, NotEnoughReplicasAfterAppend]
};

/// Collects the errors of deliveries.
#[derive(Default)]
struct Deliveries {
    broker_errors: BrokerErrors,
    /// The first error that a bad record may have caused, or else the first error of any kind.
    error: Mutex<Option<KafkaError>>,
    /// The topic of the record that got `error`.
    topic: Mutex<Option<String>>,
}

/// How many notes on refused messages go in one request, if Kafka has found more of them too large.
pub(crate) type NotesAtOnce = Arc<Mutex<Option<usize>>>;

pub(super) struct Producer {
    settings: ClientConfig,
    producer: BaseProducer<Deliveries>,
    /// The consumer that reads the link's stored position.
    consumer: BaseConsumer<BrokerErrors>,
    group: ConsumerGroupMetadata,
    topics: Topics,
    is_open: bool,
    committed_at: Instant,
    pub(super) stored: Stored,
}

/// What Kafka stores for a link. The position is an offset, whose metadata has the rest: `LAST_REFUSED` or `LAST_REFUSED MOVED`.
#[derive(Default)]
pub(super) struct Stored {
    pub(super) reach: Reach,
    /// No message after this position was refused.
    pub(super) last_refused: u64,
}

/// The records that are made of one message.
pub(super) struct KafkaMessage {
    /// The message's index in its batch.
    pub(super) place: usize,
    pub(super) records: Vec<KafkaRecord>,
    /// Whether the topic is its tenant's own. If that cannot be written, the message is not at fault, and must keep its order.
    pub(super) has_own_topic: bool,
}

/// The messages of a batch that were not sent, with their indexes in it.
#[derive(Default)]
pub(super) struct Sent {
    pub(super) left_out: Vec<(usize, Rejection)>,
    /// The first whose own topic cannot be written. The batch ends before it.
    pub(super) stop: Option<(usize, Rejection)>,
}

/// The result of sending a batch. `Err` if the whole batch was rejected.
type Staged = Result<Sent, Rejection>;

impl Producer {
    pub(super) fn start(
        common: &ClientConfig,
        stream: String,
        topic: Option<String>,
        compression: &str,
    ) -> Result<Self, Failure> {
        let (broker_errors, mut settings) = (BrokerErrors::default(), common.clone());
        let milliseconds = |time: Duration| time.as_millis().to_string();
        settings
            .set("transactional.id", &stream)
            .set("transaction.timeout.ms", milliseconds(WRITE_TIMEOUT))
            .set("delivery.timeout.ms", milliseconds(DELIVERY_TIMEOUT))
            .set("request.timeout.ms", milliseconds(CALL_TIMEOUT))
            // Map keys to the same partitions as Kafka's Java producer does.
            .set("partitioner", "murmur2")
            .set("compression.type", compression)
            .set("batch.size", PARTITION_BYTES.to_string())
            .set("message.max.bytes", LARGEST_RECORD.to_string())
            // No limit on queued messages: the size of the link's batch already bounds them.
            .set("queue.buffering.max.messages", "0")
            .set("linger.ms", "1")
            // A transaction cannot begin until Kafka has completed the one before, which takes a few milliseconds.
            .set("retry.backoff.ms", "5");
        let producer = new_client(&settings, &broker_errors)?;
        let failed = |doing: &str, error| {
            producer.poll(POLL);
            broker_errors.explain(doing, &error)
        };
        connect(producer.client(), &broker_errors, || producer.poll(POLL))
            .map_err(|error| failed("connecting", error))?;
        create_topics(common, topic).map_err(|error| failed("creating topics", error))?;
        let consumer = position_reader(common, &stream).map_err(|error| failed("starting", error))?;
        let group = consumer.group_metadata().ok_or(KafkaFailure::NoConsumerGroup)?;
        let mut started = Self {
            settings,
            producer,
            consumer,
            group,
            topics: Topics::default(),
            is_open: false,
            committed_at: Instant::now(),
            stored: Stored::default(),
        };
        started.stored = started.take_over()?;
        Ok(started)
    }

    /// Fences all earlier producers with this transactional id, and returns the link's stored position.
    fn take_over(&self) -> Result<Stored, Failure> {
        self.producer.init_transactions(CALL_TIMEOUT).map_err(|error| {
            let hint = "starting transactions (with fewer than three brokers, lower \
                transaction.state.log.replication.factor and transaction.state.log.min.isr)";
            self.failed(
                if matches!(&error, KafkaError::Transaction(error) if error.is_retriable()) {
                    hint
                } else {
                    "starting transactions"
                },
                &error,
            )
        })?;
        read_position(&self.consumer).map_err(|error| self.failed("reading the position", &error))
    }

    /// What Kafka stores under another stream's name. `None` if this user may not read that.
    pub(super) fn stored_by(&self, settings: &ClientConfig, stream: &str) -> Result<Option<Stored>, Failure> {
        match position_reader(settings, stream).and_then(|reader| read_position(&reader)) {
            Ok(stored) => Ok(Some(stored)),
            Err(error) if error.rdkafka_error_code() == Some(RDKafkaErrorCode::GroupAuthorizationFailed) => {
                Ok(None)
            }
            Err(error) => Err(self.failed("reading the position", &error)),
        }
    }

    fn failed(&self, doing: &str, error: &KafkaError) -> Failure {
        self.producer.poll(POLL);
        self.producer.context().broker_errors.explain(doing, error)
    }

    /// Sends the messages' records without committing, and returns the rejected messages. If the whole batch is rejected, the transaction
    /// is aborted.
    pub(super) fn stage(&mut self, mut messages: Vec<KafkaMessage>) -> Result<Staged, Failure> {
        let mut has_measured = false;
        let mut has_been_denied = false;
        let mut has_asked_again = false;
        loop {
            let mut sent = Sent::default();
            let mut records = Vec::new();
            for KafkaMessage { place, records: parts, has_own_topic } in &mut messages {
                let check =
                    |record| self.topics.check(self.producer.client(), record, *has_own_topic).transpose();
                match parts
                    .iter_mut()
                    .find_map(check)
                    .transpose()
                    .map_err(|error| self.failed("looking for a topic", &error))?
                {
                    Some(rejection) if rejection.place.is_some() => {
                        sent.stop = Some((*place, rejection));
                        break;
                    }
                    Some(rejection) => sent.left_out.push((*place, rejection)),
                    None => records.extend(parts.iter()),
                }
            }
            let Some(code) = self.send_or_abort(&records)? else { return Ok(Ok(sent)) };
            if code == DELETED {
                self.topics.forget();
                if std::mem::replace(&mut has_asked_again, true) {
                    return Ok(Err(Rejection::later(code.to_string())));
                }
                continue;
            }
            // Kafka shows a topic to those who may only read it. Its error names no topic, so a batch with several is divided first.
            if code == RDKafkaErrorCode::TopicAuthorizationFailed
                && records.iter().all(|record| record.topic == records[0].topic)
                && !std::mem::replace(&mut has_been_denied, true)
            {
                self.topics.refuse(&records[0].topic, code);
                continue;
            }
            // After a size error, try the largest record of the failing topic alone. That is cheaper than bisecting the batch, where every
            // step is a failed transaction.
            let topic = self.producer.context().topic.lock().take();
            let largest = records
                .iter()
                .filter(|record| Some(&record.topic) == topic.as_ref())
                .max_by_key(|record| record.size());
            let is_size =
                code == RDKafkaErrorCode::MessageSizeTooLarge && !std::mem::replace(&mut has_measured, true);
            match largest.filter(|_| is_size) {
                Some(record) if records.len() == 1 || self.send_or_abort(&[record])? == Some(code) => {
                    self.topics.note_too_large(record)
                }
                _ => return self.abort().map(|()| Err(Rejection::new(Hint::Open, code.to_string()))),
            }
        }
    }

    /// Sends the records, and returns `None` on success. On an error that a bad record or a deleted topic may have caused, aborts the
    /// transaction and returns the error code.
    fn send_or_abort(&mut self, records: &[&KafkaRecord]) -> Result<Option<RDKafkaErrorCode>, Failure> {
        let Some(error) = (!records.is_empty()).then(|| self.send(records).err()).flatten() else {
            return Ok(None);
        };
        if error.rdkafka_error_code() == Some(DELETED) {
            return self.abort().map(|()| Some(DELETED));
        }
        // librdkafka retries temporary errors, such as a partition without a leader or enough replicas, and finally reports a time-out.
        let code = content_code(&error).ok_or_else(|| {
            match (error.rdkafka_error_code(), self.failed("writing", &error)) {
                (Some(code), Failure::Kafka(KafkaFailure::Call(why))) if LATER.contains(&code) => {
                    KafkaFailure::Postponed(why).into()
                }
                (_, failure) => failure,
            }
        })?;
        self.abort().map(|()| Some(code))
    }

    /// Begins a transaction, unless one is open.
    fn begin(&mut self) -> KafkaResult<()> {
        if std::mem::replace(&mut self.is_open, true) {
            return Ok(());
        }
        std::thread::sleep(COMPLETION.saturating_sub(self.committed_at.elapsed()));
        self.producer.begin_transaction()
    }

    /// Sends the records in the transaction, and waits until Kafka has confirmed all of them.
    fn send(&mut self, records: &[&KafkaRecord]) -> KafkaResult<()> {
        self.begin()?;
        let sent = records.iter().try_for_each(|record| {
            let add = |headers: OwnedHeaders, (key, value): &(String, bytes::Bytes)| {
                headers.insert(Header { key, value: Some(&value[..]) })
            };
            let headers =
                record.headers.iter().fold(OwnedHeaders::new_with_capacity(record.headers.len()), add);
            let base = BaseRecord::to(&record.topic)
                .key(&record.key)
                .timestamp(record.time.cast_signed())
                .headers(headers);
            self.producer
                .send(BaseRecord { payload: record.value.as_deref(), ..base })
                .map_err(|(error, _)| error)
        });
        let (began, mut looked_at) = (Instant::now(), Instant::now());
        let mut next_check = UNCONFIRMED;
        while self.producer.in_flight_count() > 0 {
            self.producer.poll(POLL);
            if began.elapsed() > next_check {
                next_check *= 2;
                if self.lacks_topic_of(records) {
                    self.producer.purge(PurgeConfig::default().queue().inflight());
                    return Err(KafkaError::MessageProduction(DELETED));
                }
            }
            if began.elapsed() > DELIVERY_TIMEOUT + FIRST_CONTACT {
                return Err(KafkaError::Flush(RDKafkaErrorCode::OperationTimedOut));
            }
            // After a transaction has failed, librdkafka keeps records queued for a retry until they time out. Purge them to end the wait.
            if looked_at.elapsed() > LOOK_INTERVAL {
                looked_at = Instant::now();
                if self.failure().is_some() {
                    self.producer.purge(PurgeConfig::default().queue());
                }
            }
        }
        let Err(error) = self.producer.context().error.lock().take().map_or(sent, Err) else { return Ok(()) };
        // A record that was dropped because another record failed does not report the cause, so prefer the transaction's error.
        Err(self.failure().filter(|_| content_code(&error).is_none()).unwrap_or(error))
    }

    /// Whether Kafka answers, and no longer has the topic of one of these records.
    fn lacks_topic_of(&self, records: &[&KafkaRecord]) -> bool {
        let Ok(metadata) = self.producer.client().fetch_metadata(None, UNCONFIRMED) else { return false };
        let names: HashSet<_> = metadata.topics().iter().map(MetadataTopic::name).collect();
        records.iter().any(|record| !names.contains(record.topic.as_str()))
    }

    /// Why the open transaction has failed, if it has. The client says that only when it is asked to begin another.
    fn failure(&self) -> Option<KafkaError> {
        self.producer.begin_transaction().err().filter(|error| match error {
            KafkaError::Transaction(cause) => cause.txn_requires_abort() || cause.is_fatal(),
            _ => false,
        })
    }

    /// Aborts the open transaction by replacing the Kafka client with a new one. The old client is not reused, because after an abort it
    /// may skip sequence numbers or stop sending.
    pub(super) fn abort(&mut self) -> Result<(), Failure> {
        if !std::mem::take(&mut self.is_open) {
            return Ok(());
        }
        let new = new_client(&self.settings, &self.producer.context().broker_errors)?;
        *new.context().topic.lock() = self.producer.context().topic.lock().take();
        let old = std::mem::replace(&mut self.producer, new);
        // This explicit abort may fail: it only saves the new client a wait.
        old.abort_transaction(FIRST_CONTACT).ok();
        drop_elsewhere(old);
        match self.take_over()?.reach.position == self.stored.reach.position {
            true => Ok(()),
            false => Err(KafkaFailure::Fenced.into()),
        }
    }

    pub(super) fn commit(
        &mut self,
        Reach { position, moved }: Reach,
        notes: &[KafkaRecord],
        at_once: &NotesAtOnce,
    ) -> Result<(), Failure> {
        // A batch may have no record at all, if its messages were filtered out, have expired or have moved aside.
        self.begin().map_err(|error| self.failed("beginning a transaction", &error))?;
        let most = at_once.lock().unwrap_or(notes.len());
        // If a single note is too large, the link goes on without them. Its dead letters have the messages.
        for notes in notes.chunks(most.max(1)).filter(|_| most > 0) {
            if let Err(error) = self.send(&Vec::from_iter(notes)) {
                if content_code(&error) == Some(RDKafkaErrorCode::MessageSizeTooLarge) {
                    *at_once.lock() = Some(notes.len().div_ceil(8).min(notes.len() - 1));
                }
                return Err(self.failed(&format!("writing to the topic {POSITION_TOPIC}"), &error));
            }
        }
        at_once.lock().take_if(|most| *most == 0);
        let Stored { reach: before, last_refused } = self.stored;
        let last_refused = if notes.is_empty() { last_refused } else { position };
        let moved = moved.map(|moved| moved.max(before.moved.unwrap_or(before.position)));
        let metadata = moved.map_or(last_refused.to_string(), |moved| format!("{last_refused} {moved}"));
        let offsets = position_list(Offset::Offset(position.cast_signed()));
        let stored = offsets.and_then(|offsets| {
            for mut offset in offsets.elements() {
                offset.set_metadata(&metadata);
            }
            self.producer.send_offsets_to_transaction(&offsets, &self.group, CALL_TIMEOUT)
        });
        stored.map_err(|error| {
            self.failed(&format!("storing the position as an offset of the topic {POSITION_TOPIC}"), &error)
        })?;
        // Poll instead of calling rdkafka's `flush`, which waits in long steps.
        while self.producer.in_flight_count() > 0 {
            self.producer.poll(POLL);
        }
        self.is_open = false;
        self.stored = Stored { reach: Reach { position, moved }, last_refused };
        // librdkafka advises against a time-out here, after which its state may be wrong. The transaction's own time-out bounds the call.
        self.producer
            .commit_transaction(Timeout::Never)
            .map_err(|error| self.failed("committing", &error))?;
        self.committed_at = Instant::now();
        Ok(())
    }
}

/// Waits for the first answer of a broker, and returns the number of brokers. `poll` lets the client report its errors.
pub(super) fn connect(
    client: &Client<impl ClientContext>,
    broker_errors: &BrokerErrors,
    poll: impl Fn(),
) -> KafkaResult<usize> {
    let began = Instant::now();
    loop {
        match client.fetch_metadata(None, FIRST_CONTACT.max(began.elapsed())) {
            Ok(metadata) => return Ok(metadata.brokers().len()),
            Err(error) => {
                poll();
                if began.elapsed() > CALL_TIMEOUT / 2
                    || (broker_errors.is_known() && began.elapsed() > FIRST_CONTACT * 3 / 2)
                {
                    return Err(error);
                }
            }
        }
    }
}

/// Tries to create the position topic and `own`. Failure is ignored: they may exist, or the user may not create topics. The first write
/// reports one that is missing.
fn create_topics(settings: &ClientConfig, own: Option<String>) -> KafkaResult<()> {
    let admin: AdminClient<BrokerErrors> = settings.create_with_context(BrokerErrors::default())?;
    let new = |name, partitions| NewTopic::new(name, partitions, TopicReplication::Fixed(-1));
    let topics: Vec<_> =
        [new(POSITION_TOPIC, 1)].into_iter().chain(own.as_deref().map(|name| new(name, -1))).collect();
    let options =
        AdminOptions::new().request_timeout(Some(CALL_TIMEOUT / 2)).operation_timeout(Some(CALL_TIMEOUT / 4));
    futures::executor::block_on(admin.create_topics(&topics, &options)).ok();
    Ok(())
}

fn position_reader(common: &ClientConfig, stream: &str) -> KafkaResult<BaseConsumer<BrokerErrors>> {
    let mut settings = common.clone();
    settings
        .set("group.id", stream)
        .set("isolation.level", "read_committed")
        .set("enable.auto.commit", "false");
    settings.create_with_context(BrokerErrors::default())
}

/// Reads the link's stored position, or 0 if Kafka has none. Waits for any open transaction that changes the position.
fn read_position(consumer: &BaseConsumer<BrokerErrors>) -> KafkaResult<Stored> {
    while consumer.poll(Duration::ZERO).is_some() {}
    let found = consumer.committed_offsets(position_list(Offset::Invalid)?, CALL_TIMEOUT)?;
    let stored = found
        .find_partition(POSITION_TOPIC, 0)
        .ok_or(KafkaError::OffsetFetch(RDKafkaErrorCode::UnknownPartition))?;
    stored.error()?;
    let position = if let Offset::Offset(position) = stored.offset() { position.cast_unsigned() } else { 0 };
    let mut numbers = stored.metadata().split(' ').map_while(|number| number.parse().ok());
    let last_refused = numbers.next().unwrap_or(position);
    Ok(Stored { reach: Reach { position, moved: numbers.next() }, last_refused })
}

fn new_client(
    settings: &ClientConfig,
    broker_errors: &BrokerErrors,
) -> Result<BaseProducer<Deliveries>, Failure> {
    let deliveries = Deliveries { broker_errors: broker_errors.clone(), ..Deliveries::default() };
    settings.create_with_context(deliveries).map_err(|error| broker_errors.explain("starting", &error))
}

fn position_list(offset: Offset) -> KafkaResult<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    list.add_partition_offset(POSITION_TOPIC, 0, offset).map(|()| list)
}

fn content_code(error: &KafkaError) -> Option<RDKafkaErrorCode> {
    error.rdkafka_error_code().filter(|code| MAY_BE_CONTENT.contains(code))
}

impl ClientContext for Deliveries {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        self.broker_errors.log(level, facility, message);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        self.broker_errors.error(error, reason);
    }
}

impl ProducerContext for Deliveries {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        let Err((error, record)) = result else { return };
        let mut first = self.error.lock();
        if first.as_ref().is_none_or(|first| content_code(first).is_none() && content_code(error).is_some()) {
            *first = Some(error.clone());
            *self.topic.lock() = Some(record.topic().to_owned());
        }
    }
}
