//! The leader epoch of an offset. With it, librdkafka asks Kafka whether the log before that offset is still the same.

use std::ffi::CString;

use rdkafka::{TopicPartitionList, bindings as c};

/// Sets the leader epoch of a partition's offset. Does nothing if the list lacks that partition.
pub fn set_leader_epoch(list: &mut TopicPartitionList, topic: &str, partition: i32, epoch: i32) {
    let Ok(topic) = CString::new(topic) else { return };
    // SAFETY: the list is borrowed exclusively, and owns the element. `topic` outlives the call.
    unsafe {
        let element = c::rd_kafka_topic_partition_list_find(list.ptr(), topic.as_ptr(), partition);
        if !element.is_null() {
            c::rd_kafka_topic_partition_set_leader_epoch(element, epoch);
        }
    }
}
