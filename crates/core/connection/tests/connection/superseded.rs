//! What becomes of the packets that a client has sent behind a CONNECT that is superseded.

use std::time::Duration;

use quartet_broker::{CloseReason, ConnectionCommand};
use quartet_connection::{Config, DisconnectReason, DropReason, Input, Output};
use quartet_packet::{Connect, Disconnect, Packet, ReasonCode, Version};

use crate::pair::{Pair, client, publish, text};

const SUPERSEDED: Option<DisconnectReason> = Some(DisconnectReason::Closed(CloseReason::Superseded));

/// Sends a CONNECT and four messages, and supersedes it as the node would.
fn superseded(connect: Connect, has_left: bool) -> Pair {
    let mut pair = Pair::new(connect.version, Config::default());
    pair.send(Packet::Connect(connect.into()));
    for (qos, packet_id, topic) in [(0, 0, "first"), (1, 1, "second"), (0, 0, "$SYS/third"), (0, 0, "fourth")]
    {
        pair.send(publish(qos, packet_id, topic));
    }
    if has_left {
        pair.send(Packet::Disconnect(Disconnect::new(ReasonCode::Success)));
        pair.connection.note_client_left();
    }
    let Some(ConnectionCommand::Connect(connect)) = pair.proposed.pop() else { panic!("no CONNECT") };
    let mut outputs = Vec::new();
    let goes_on = pair.connection.try_continue_without_session(pair.now, &connect, &mut outputs);
    pair.take(outputs);
    pair.input(if goes_on { Input::Arriving { bytes: 0 } } else { Input::Closed(CloseReason::Superseded) });
    pair
}

fn published(pair: &Pair) -> Vec<&str> {
    let topics = pair.proposed.iter().map(|command| match command {
        ConnectionCommand::PublishSuperseded(publish) => publish.message.topic.as_str(),
        other => panic!("{other:?}"),
    });
    topics.collect()
}

#[test]
fn qos_0_of_a_clean_session_is_published_and_the_rest_is_reported() {
    for version in [Version::V3_1_1, Version::V5] {
        let pair = superseded(Connect::new(version, text("c")), true);
        assert_eq!(published(&pair), ["first", "fourth"]);
        assert_eq!(pair.dropped, [DropReason::NotConnected, DropReason::DollarTopic]);
        assert_eq!((pair.disconnect_reason, pair.received.len()), (SUPERSEDED, 0));
        assert!(pair.connection.has_ended_normally());
    }
}

#[test]
fn client_that_is_still_there_is_closed_soon_and_resends_its_qos_1_itself() {
    let mut pair = superseded(Connect::new(Version::V5, text("c")), false);
    assert_eq!((published(&pair).len(), pair.disconnect_reason), (2, None));
    pair.pass(Duration::from_millis(250));
    assert_eq!((pair.disconnect_reason, pair.dropped), (SUPERSEDED, vec![DropReason::DollarTopic]));
}

#[test]
fn lasting_session_publishes_nothing_and_reports_each_message() {
    let (mut pair, mut outputs) = (superseded(client(Version::V5), true), Vec::new());
    assert_eq!((pair.proposed.len(), pair.disconnect_reason), (0, SUPERSEDED));
    pair.connection.report_lost_pipelined_messages(&mut pair.buffer, &mut outputs);
    assert_eq!(outputs, vec![Output::Dropped(DropReason::NotConnected); 4]);
}
