//! Golden tests for what cluster version 8 adds to the commands of a connection.

use quartet_broker::{Login, PublishSuperseded};

use super::*;

#[test]
fn message_of_a_superseded_connection_follows_its_login() {
    let message =
        Message { topic: Topic::try_from("t").expect("valid"), qos: QoS::AtMostOnce, ..Message::lost() };
    let publish = PublishSuperseded { connection: CONNECTION, login: Login::default(), message };
    golden(ConnectionCommand::PublishSuperseded(publish), b"\x09\xac\x02\x00\x00\x00\x01t\x00");
}

#[test]
fn answer_window_is_encoded_in_place_of_a_packet_identifier() {
    let acks =
        Vec::from([Ack { kind: AckKind::AnswerWindow, packet_id: id(10), reason: ReasonCode::Success }]);
    let report = Acknowledge { connection: CONNECTION, session: SessionSlot(1), acks, reader_window: None };
    golden(ConnectionCommand::Acknowledge(report), b"\x04\xac\x02\x01\x01\x23\x00\x0a");
}
