//! Polls a Kafka consumer for its next record, end-of-partition event or error.

use std::ptr::{null, null_mut};
use std::time::{Duration, Instant};

use rdkafka::bindings as c;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::RDKafkaErrorCode;

use crate::{Owned, copied, milliseconds, text};

/// A consumer event, with the Kafka topic, partition and offset that it concerns.
#[derive(Debug)]
pub struct Polled {
    /// The Kafka topic. Empty for an error that concerns the whole client.
    pub topic: String,
    /// The partition number. Negative if the event concerns no partition.
    pub partition: i32,
    /// The record's offset, or the next offset if the event is not a record.
    pub offset: i64,
    /// The record, end of partition or error that was polled.
    pub event: Event,
}

/// What a consumer reports. The events of a partition are in the order of their offsets.
#[derive(Debug)]
pub enum Event {
    /// A record was fetched from the partition.
    Record(Fetched),
    /// The partition has no further record. This needs `enable.partition.eof`.
    End,
    /// An error, with librdkafka's code and message.
    Error(RDKafkaErrorCode, String),
}

/// The content of a record.
#[derive(Debug)]
pub struct Fetched {
    /// The record's timestamp in milliseconds since the Unix epoch, or -1 if it has none.
    pub time: i64,
    /// The epoch of the partition's leader that has written the record, if Kafka tells it.
    pub leader_epoch: Option<i32>,
    /// The record's key.
    pub key: Option<Vec<u8>>,
    /// The record's value. Empty for a tombstone (a null value).
    pub value: Vec<u8>,
    /// The record's headers as (name, value). Invalid UTF-8 in a name is replaced by U+FFFD.
    pub headers: Vec<(String, Vec<u8>)>,
}

/// Waits for the next record or error of a consumer that has a `group.id`. Other events, such as log lines, are dropped.
pub fn poll<C: ConsumerContext>(consumer: &BaseConsumer<C>, timeout: Duration) -> Option<Polled> {
    let began = Instant::now();
    // SAFETY: the consumer is borrowed, so its native handle stays valid. We own the queue reference and each polled event, and `Owned`
    // frees them.
    unsafe {
        let queue = Owned::new(
            c::rd_kafka_queue_get_consumer(consumer.client().native_ptr()),
            c::rd_kafka_queue_destroy,
        )?;
        loop {
            let wait = milliseconds(timeout.saturating_sub(began.elapsed()));
            let event = Owned::new(c::rd_kafka_queue_poll(queue.0, wait), c::rd_kafka_event_destroy)?;
            match c::rd_kafka_event_type(event.0) {
                c::RD_KAFKA_EVENT_FETCH => return record(&event),
                c::RD_KAFKA_EVENT_ERROR => return Some(error(&event)),
                _ => {}
            }
        }
    }
}

fn record(event: &Owned<c::rd_kafka_event_t>) -> Option<Polled> {
    // SAFETY: the message, its topic and its bytes are owned by `event`, which outlives this block.
    unsafe {
        let message = c::rd_kafka_event_message_next(event.0);
        let c::rd_kafka_message_t { rkt, partition, payload, len, key, key_len, offset, .. } =
            *message.as_ref()?;
        let fetched = Fetched {
            time: c::rd_kafka_message_timestamp(message, null_mut()),
            leader_epoch: Some(c::rd_kafka_message_leader_epoch(message)).filter(|epoch| *epoch >= 0),
            key: copied(key.cast(), key_len),
            value: copied(payload.cast(), len).unwrap_or_default(),
            headers: headers(message),
        };
        Some(Polled {
            topic: text(c::rd_kafka_topic_name(rkt)),
            partition,
            offset,
            event: Event::Record(fetched),
        })
    }
}

fn error(event: &Owned<c::rd_kafka_event_t>) -> Polled {
    // SAFETY: the error string is owned by `event`, which outlives this block. The topic partition is returned as a copy, which `Owned`
    // frees.
    unsafe {
        let place =
            Owned::new(c::rd_kafka_event_topic_partition(event.0), c::rd_kafka_topic_partition_destroy);
        let (topic, partition, offset) = place
            .as_ref()
            .map(|place| &*place.0)
            .map_or((String::new(), -1, -1), |place| (text(place.topic), place.partition, place.offset));
        let event = match c::rd_kafka_event_error(event.0).into() {
            RDKafkaErrorCode::PartitionEOF => Event::End,
            code => Event::Error(code, text(c::rd_kafka_event_error_string(event.0))),
        };
        Polled { topic, partition, offset, event }
    }
}

/// # Safety
/// `message` must point to a librdkafka message that has not been freed.
unsafe fn headers(message: *const c::rd_kafka_message_t) -> Vec<(String, Vec<u8>)> {
    const FOUND: c::rd_kafka_resp_err_t = c::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NO_ERROR;
    let (mut list, mut name, mut value, mut size, mut all) = (null_mut(), null(), null(), 0, Vec::new());
    // SAFETY: the header list, its names and its values are owned by `message`. Each out-pointer is read only after librdkafka has set it.
    unsafe {
        if c::rd_kafka_message_headers(message, &mut list) == FOUND {
            while c::rd_kafka_header_get_all(list, all.len(), &mut name, &mut value, &mut size) == FOUND {
                all.push((text(name), copied(value.cast(), size).unwrap_or_default()));
            }
        }
    }
    all
}
