//! For which connections silence opens the QoS 2 window only slowly.

use std::time::Duration;

use quartet_broker::{ConnectionCommand, ServerPacket};
use quartet_connection::Config;
use quartet_packet::{Connect, Packet, Version};

use crate::pair::{Pair, connack, delivery, message, subscribe, text};

/// The window of a subscriber that has answered nothing for half a second.
fn window_in_silence(session_expiry: u32, filter: &str) -> u16 {
    let (mut pair, mut answer) = (Pair::new(Version::V5, Config::default()), connack(session_expiry));
    if let ServerPacket::ConnAck { follows_reader, .. } = &mut answer {
        *follows_reader = true;
    }
    pair.send(Packet::Connect(
        Connect { session_expiry: Some(session_expiry), ..Connect::new(Version::V5, text("c")) }.into(),
    ));
    pair.deliver(answer);
    subscribe(&mut pair, &[filter]);
    let (mut sent, mut window) = (0, 20);
    for _ in 0..5 {
        while sent < window {
            sent += 1;
            pair.deliver_message(delivery(2, sent), &message(Vec::new()));
        }
        pair.pass(Duration::from_millis(100));
        if let Some(ConnectionCommand::Acknowledge(acknowledge)) = pair.proposed.pop() {
            window = acknowledge.reader_window.map_or(window, u16::from);
        }
    }
    window
}

#[test]
fn window_opens_slowly_only_where_that_saves_messages() {
    assert_eq!(window_in_silence(300, "t"), 40);
    assert_eq!(window_in_silence(0, "$share/g/t"), 40, "other members can take them");
    assert_eq!(window_in_silence(0, "t"), 640, "they end with the connection anyway");
}
