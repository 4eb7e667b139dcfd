//! Tests that the node keeps reading from a client whose socket accepts no more output, but only up to fixed limits.

use std::time::Duration;

use quartet_broker::ConnectionCommand;
use quartet_connection::{Config, DisconnectReason, Error, Reading};
use quartet_packet::{Packet, PingReq, PubAck, Version};

use crate::pair::{Pair, client, delivery, id, message, publish};

/// Returns a connection that has sent `sent` QoS 1 messages to its client, and whose output is now blocked.
fn backed_up(sent: u16) -> Pair {
    let mut connect = client(Version::V3_1_1);
    connect.keep_alive = 10;
    let mut pair = Pair::connected(Version::V3_1_1, Config::default(), connect);
    (1..=sent).for_each(|number| pair.deliver_message(delivery(1, number), &message(b"m".to_vec())));
    pair.forget();
    pair.connection.set_backed_up(true);
    pair
}

fn acknowledge(pair: &mut Pair, count: u16) {
    (1..=count).for_each(|number| pair.send(Packet::PubAck(PubAck::new(id(number)))));
}

#[test]
fn client_with_blocked_output_is_read_and_only_its_acks_count_as_progress() {
    let mut pair = backed_up(2000);
    pair.send(Packet::PingReq(PingReq));
    pair.send(publish(1, 1, "t"));
    assert!(matches!(pair.received[..], [Packet::PingResp(_)]));
    assert!(matches!(pair.proposed[..], [ConnectionCommand::Publish(_)]));
    assert!(!pair.connection.take_acknowledged());
    acknowledge(&mut pair, 2000);
    assert_eq!((pair.acks().len(), pair.connection.reading()), (2000, Reading::Open));
    assert_eq!([(); 2].map(|()| pair.connection.take_acknowledged()), [true, false]);
}

#[test]
fn reading_pauses_when_too_many_pingresps_wait_behind_blocked_output() {
    let mut pair = backed_up(0);
    (0..33_000).for_each(|_| pair.send(Packet::PingReq(PingReq)));
    assert_eq!((pair.received.len(), pair.connection.reading()), (32_768, Reading::Paused));
    pair.connection.set_backed_up(false);
    pair.send(Packet::PingReq(PingReq));
    assert_eq!(pair.received.len(), 33_001);
}

#[test]
fn reading_pauses_when_too_many_publishes_await_their_acknowledgement() {
    let mut pair = backed_up(0);
    (1..=5000).for_each(|number| pair.send(publish(1, number, "t")));
    let owed = usize::from(Config::default().receive_maximum.get()) + 1024;
    assert_eq!((pair.proposed.len(), pair.connection.reading()), (owed, Reading::Paused));
}

/// Each premature PUBACK would make the broker send one more message, which would pile up because the client does not read.
#[test]
fn reading_pauses_after_too_many_acknowledgements_of_unsent_messages() {
    let mut pair = backed_up(10);
    acknowledge(&mut pair, 3000);
    assert_eq!((pair.acks().len(), pair.connection.reading()), (10 + 1025, Reading::Paused));
    pair.connection.set_caught_up();
    assert_eq!(pair.connection.reading(), Reading::Buffered);
}

/// Only packets from the client restart the keep-alive timeout; packets sent to it do not [MQTT-3.1.2-22].
#[test]
fn keep_alive_counts_only_what_the_client_sends() {
    let mut pair = backed_up(1);
    pair.pass(Duration::from_secs(14));
    acknowledge(&mut pair, 1);
    pair.pass(Duration::from_secs(14));
    pair.deliver_message(delivery(1, 2), &message(b"m".to_vec()));
    assert_eq!(pair.disconnect_reason, None);
    pair.pass(Duration::from_secs(1));
    assert_eq!(pair.disconnect_reason, Some(DisconnectReason::Broken(Error::KeepAliveTimeout)));
}
