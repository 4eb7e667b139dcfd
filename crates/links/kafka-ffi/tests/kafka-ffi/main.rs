//! Tests the FFI wrappers against librdkafka's mock Kafka cluster.

use std::time::Duration;

use quartet_kafka_ffi::{Event, describe_topics, poll};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::message::OwnedHeaders;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};

const WAIT: Duration = Duration::from_secs(30);

#[test]
fn poll_reads_a_non_utf8_header_name_and_reports_the_partition_end_offset() -> rdkafka::error::KafkaResult<()>
{
    let cluster = rdkafka::mocking::MockCluster::new(1)?;
    cluster.create_topic("t", 1, 1)?;
    let mut settings = ClientConfig::new();
    let (producer, headers): (BaseProducer, _) =
        (settings.set("bootstrap.servers", cluster.bootstrap_servers()).create()?, OwnedHeaders::new());
    // SAFETY: a reference to the borrowed headers points to librdkafka's own header list, and the call copies the name.
    unsafe {
        rdkafka::bindings::rd_kafka_header_add(
            std::ptr::from_ref(headers.as_borrowed()).cast_mut().cast(),
            c"\xf6l".as_ptr(),
            -1,
            std::ptr::null(),
            0,
        )
    };
    producer.send(BaseRecord::<(), _>::to("t").payload("v").headers(headers)).map_err(|(error, _)| error)?;
    producer.flush(WAIT)?;
    let consumer: BaseConsumer =
        settings.set("group.id", "g").set("enable.partition.eof", "true").create()?;
    let mut list = TopicPartitionList::new();
    list.add_partition_offset("t", 0, Offset::Beginning).and_then(|()| consumer.assign(&list))?;
    let [record, end] = [(); 2].map(|()| poll(&consumer, WAIT).expect("an event"));
    assert!(
        matches!(&record.event, Event::Record(fetched) if fetched.value == b"v" && fetched.headers[0].0 == "\u{fffd}l"),
        "{record:?}"
    );
    assert!(matches!(end.event, Event::End) && (end.topic.as_str(), end.offset) == ("t", 1), "{end:?}");
    assert!(describe_topics(consumer.client(), &[String::new()], WAIT).is_err());
    Ok(())
}
