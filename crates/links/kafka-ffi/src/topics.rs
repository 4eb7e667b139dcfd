//! Asks a Kafka broker for the ids and partitions of topics.

use std::ffi::CString;
use std::time::Duration;

use rdkafka::client::Client;
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::{ClientContext, bindings as c};

use crate::{Owned, copied, milliseconds, text};

/// A Kafka broker's metadata for one topic.
#[derive(Debug)]
pub struct TopicDescription {
    /// The topic's name.
    pub name: String,
    /// The error that kept the broker from describing the topic.
    pub error: Option<RDKafkaErrorCode>,
    /// The topic's UUID in hex, which changes if the topic is deleted and recreated. `None` for Kafka before 2.8.
    pub id: Option<String>,
    /// The number of each partition, and whether it has a leader.
    pub partitions: Vec<(i32, bool)>,
}

/// Fetches the metadata of these topics from a Kafka broker, bypassing the client's cache. It never auto-creates a topic.
///
/// # Errors
/// Returns librdkafka's error code if the request as a whole fails or times out.
pub fn describe_topics(
    client: &Client<impl ClientContext>,
    names: &[String],
    timeout: Duration,
) -> Result<Vec<TopicDescription>, RDKafkaErrorCode> {
    use RDKafkaErrorCode::{InvalidArgument, NoError, OperationTimedOut};
    let names: Vec<_> = names
        .iter()
        .map(|name| CString::new(name.as_str()))
        .collect::<Result<_, _>>()
        .map_err(|_| InvalidArgument)?;
    let (mut pointers, handle, mut words, mut count) =
        (Vec::from_iter(names.iter().map(|name| name.as_ptr())), client.native_ptr(), [0; 128], 0);
    // SAFETY: the client is borrowed, so its native handle stays valid. The request copies the names and options, and holds its own
    // reference to the queue. The descriptions are owned by the event, which is dropped after they are copied.
    unsafe {
        let topics = Owned::new(
            c::rd_kafka_TopicCollection_of_topic_names(pointers.as_mut_ptr(), pointers.len()),
            c::rd_kafka_TopicCollection_destroy,
        )
        .ok_or(InvalidArgument)?;
        let options = Owned::new(
            c::rd_kafka_AdminOptions_new(handle, c::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_DESCRIBETOPICS),
            c::rd_kafka_AdminOptions_destroy,
        )
        .ok_or(InvalidArgument)?;
        let queue =
            Owned::new(c::rd_kafka_queue_new(handle), c::rd_kafka_queue_destroy).ok_or(InvalidArgument)?;
        c::rd_kafka_AdminOptions_set_request_timeout(
            options.0,
            milliseconds(timeout),
            words.as_mut_ptr(),
            words.len(),
        );
        c::rd_kafka_DescribeTopics(handle, topics.0, options.0, queue.0);
        let event =
            Owned::new(c::rd_kafka_queue_poll(queue.0, milliseconds(2 * timeout)), c::rd_kafka_event_destroy)
                .ok_or(OperationTimedOut)?;
        let (code, result) =
            (c::rd_kafka_event_error(event.0).into(), c::rd_kafka_event_DescribeTopics_result(event.0));
        if code != NoError || result.is_null() {
            return Err(code);
        }
        let found = c::rd_kafka_DescribeTopics_result_topics(result, &mut count);
        Ok(copied(found, count).into_iter().flatten().map(|topic| description(topic)).collect())
    }
}

/// # Safety
/// `topic` must point to a librdkafka topic description that has not been freed.
unsafe fn description(topic: *const c::rd_kafka_TopicDescription_t) -> TopicDescription {
    // SAFETY: every pointer read here is owned by the valid description `topic`. Its error may be null, and is checked before use.
    unsafe {
        let (id, error, mut count) =
            (c::rd_kafka_TopicDescription_topic_id(topic), c::rd_kafka_TopicDescription_error(topic), 0);
        let (high, low) =
            (c::rd_kafka_Uuid_most_significant_bits(id), c::rd_kafka_Uuid_least_significant_bits(id));
        let partitions = c::rd_kafka_TopicDescription_partitions(topic, &mut count);
        let partition = |info| {
            (
                c::rd_kafka_TopicPartitionInfo_partition(info),
                !c::rd_kafka_TopicPartitionInfo_leader(info).is_null(),
            )
        };
        TopicDescription {
            name: text(c::rd_kafka_TopicDescription_name(topic)),
            error: (!error.is_null()).then(|| c::rd_kafka_error_code(error).into()),
            id: ((high, low) != (0, 0)).then(|| format!("{high:016x}{low:016x}")),
            partitions: copied(partitions, count).into_iter().flatten().map(partition).collect(),
        }
    }
}
