//! Tests the table with clients that reuse identifiers, resend, and acknowledge what was never sent.

use alloc::vec::Vec;

use super::*;

const NOW: MonotonicTime = MonotonicTime(5);
const ID: PacketId = PacketId::MIN;

fn topic(text: &str) -> Topic {
    Topic::try_from(text).expect("a topic")
}

#[test]
fn topics_and_the_list_are_bounded_and_no_row_outlives_its_handshake() {
    let mut table = Handshakes::default();
    let ids = || (1..2000).filter_map(PacketId::new);
    for id in ids() {
        let topic = topic(&"x".repeat(if id == ID { MAX_TOPIC_BYTES + 1 } else { 1 }));
        table.read_publish(NOW, id, QoS::ExactlyOnce, false, &topic);
        table.write_publish(NOW, id, QoS::ExactlyOnce, false, &topic);
    }
    assert_eq!(table.list().count(), 2 * MAX_DESCRIBED);
    for rows in [&table.inbound, &table.outbound] {
        let topics: Vec<_> = rows.values().filter_map(|row| row.topic.as_ref()).collect();
        assert_eq!(topics.len(), MAX_DESCRIBED - 1);
        assert_eq!(Arc::strong_count(topics[0]), topics.len(), "they share one copy");
    }
    for id in ids() {
        table.read_pubrel(id);
        table.read_acknowledgement(NOW, id, true);
    }
    assert!(table.inbound.is_empty() && table.outbound.is_empty());
}

#[test]
fn resend_keeps_the_start_and_counts_once() {
    let mut table = Handshakes::default();
    table.read_publish(NOW, ID, QoS::ExactlyOnce, false, &topic("t"));
    table.read_publish(MonotonicTime(10), ID, QoS::ExactlyOnce, true, &topic("t"));
    let (_, row) = table.list().next().expect("a row");
    assert_eq!((row.began(), row.may_be_older), (Some(NOW), false));
    assert_eq!((table.was_open(ID), table.count_unreleased()), (true, 1));
}

#[test]
fn reused_identifier_counts_twice_at_qos_1_and_no_answer_gets_another_topic() {
    let (mut table, mut faults) = (Handshakes::default(), Faults::default());
    table.inherit(NOW, &[ID]);
    table.read_publish(NOW, ID, QoS::AtLeastOnce, false, &topic("first"));
    table.read_publish(NOW, ID, QoS::AtLeastOnce, false, &topic("second"));
    assert_eq!(table.count_unreleased(), 2);
    for topic in [None, Some("second")] {
        assert_eq!(table.next_answered(ID, QoS::AtLeastOnce).and_then(Handshake::topic), topic);
        table.write_puback(ID, &mut faults);
    }
    assert_eq!((table.count_unreleased(), table.inbound.len(), table.is_open(ID)), (0, 1, true));
}

#[test]
fn acknowledgement_of_what_was_never_sent_adds_no_row() {
    let mut table = Handshakes::default();
    table.read_pubrel(ID);
    table.read_acknowledgement(NOW, ID, false);
    table.read_acknowledgement(NOW, ID, true);
    assert_eq!((table.list().count(), table.count_unreleased()), (0, 0));
}
