//! A client whose output is backed up is still read, within bounds.

use std::time::Duration;

use quartet_broker::ConnectionCommand;
use quartet_connection::{Config, DisconnectReason, Error, Reading};
use quartet_packet::{Packet, PingReq, PubAck, Version};

use crate::pair::{Pair, client, delivery, id, message, publish};

/// A client that was sent this many messages at QoS 1, and takes no more bytes.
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
fn acknowledgements_are_read_and_only_they_are_progress() {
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
fn unsent_answers_to_pings_are_bounded() {
    let mut pair = backed_up(0);
    (0..33_000).for_each(|_| pair.send(Packet::PingReq(PingReq)));
    assert_eq!((pair.received.len(), pair.connection.reading()), (32_768, Reading::Paused));
    pair.connection.set_backed_up(false);
    pair.send(Packet::PingReq(PingReq));
    assert_eq!(pair.received.len(), 33_001);
}

#[test]
fn unsent_answers_to_publishes_are_bounded() {
    let mut pair = backed_up(0);
    (1..=5000).for_each(|number| pair.send(publish(1, number, "t")));
    let owed = usize::from(Config::default().receive_maximum.get()) + 1024;
    assert_eq!((pair.proposed.len(), pair.connection.reading()), (owed, Reading::Paused));
}

/// Each of them would make the core send one more message, which the client never takes.
#[test]
fn acknowledgements_of_unsent_messages_are_bounded() {
    let mut pair = backed_up(10);
    acknowledge(&mut pair, 3000);
    assert_eq!((pair.acks().len(), pair.connection.reading()), (10 + 1025, Reading::Paused));
    pair.connection.set_caught_up();
    assert_eq!(pair.connection.reading(), Reading::Buffered);
}

/// [MQTT-3.1.2-22]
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
