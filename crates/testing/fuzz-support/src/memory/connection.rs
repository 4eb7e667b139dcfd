//! A connection of the product (`quartet-connection`), driven with bytes as a node's task drives it.

use std::sync::Arc;

use bytes::BytesMut;
use quartet_broker::{AckKind, ConnectionCommand, ConnectionId, LogIndex, ServerPacket};
use quartet_connection::{Config, Connection, DisconnectReason, Input, MonotonicTime, Output};
use quartet_packet::{QoS, ReasonCode, Utf8String, Version};

/// A connection and what its node keeps beside it.
#[derive(Debug)]
pub struct DrivenConnection {
    /// The connection.
    pub connection: Connection,
    /// Bytes that were read and are not used up.
    pub buffer: BytesMut,
    /// Bytes that the client has not read.
    pub written: BytesMut,
    /// The version in CONNECT, once that is proposed.
    pub version: Option<Version>,
    /// The time at which the connection wants to be woken.
    pub alarm: Option<MonotonicTime>,
    /// Why the connection closed its socket.
    pub disconnect_reason: Option<DisconnectReason>,
}

impl DrivenConnection {
    /// A socket was accepted.
    #[must_use]
    pub fn new(id: ConnectionId, assigned: Utf8String, config: Arc<Config>, now: MonotonicTime) -> Self {
        let mut outputs = Vec::new();
        let connection = Connection::new(id, assigned, config, now, &mut outputs);
        let (buffer, written) = (BytesMut::new(), BytesMut::new());
        let mut driven =
            Self { connection, buffer, written, version: None, alarm: None, disconnect_reason: None };
        driven.carry_out(outputs);
        driven
    }

    /// Gives the connection an input. Returns the outputs that are left for the node: to propose, to route, to authenticate.
    pub fn handle(&mut self, now: MonotonicTime, input: Input<'_>) -> Vec<Output> {
        let mut outputs = Vec::new();
        self.connection.handle(now, input, &mut outputs);
        self.carry_out(outputs)
    }

    /// Gives the connection the bytes in its buffer. `applied` is the index that a CONNECT among them carries.
    pub fn read(&mut self, now: MonotonicTime, applied: LogIndex) -> Vec<Output> {
        let mut outputs = Vec::new();
        let input = Input::Bytes { buffer: &mut self.buffer, applied };
        self.connection.handle(now, input, &mut outputs);
        self.carry_out(outputs)
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn carry_out(&mut self, outputs: Vec<Output>) -> Vec<Output> {
        let mut left = Vec::new();
        for output in outputs {
            match output {
                Output::Write(bytes) => {
                    assert!(self.disconnect_reason.is_none(), "bytes are written after the close");
                    self.written.extend_from_slice(&bytes);
                }
                Output::WakeAt(alarm) => self.alarm = Some(alarm),
                Output::Close(disconnect_reason) => {
                    assert!(self.disconnect_reason.replace(disconnect_reason).is_none(), "closed twice")
                }
                Output::Propose(_)
                | Output::Route { .. }
                | Output::Authenticate(_)
                | Output::Identify(_)
                | Output::Dropped(_)
                | Output::SystemDenied
                | Output::FiltersUnread
                | Output::Slowed => {
                    if let Output::Propose(ConnectionCommand::Connect(connect)) = &output {
                        self.version = Some(connect.version);
                    }
                    left.push(output);
                }
            }
        }
        assert_eq!(
            self.disconnect_reason,
            self.connection.disconnect_reason(),
            "a node's task asks for the ending"
        );
        left
    }
}

/// The packets with which the core answers a command, as if all succeeds.
#[must_use]
pub fn answers_to(command: &ConnectionCommand) -> Vec<ServerPacket> {
    let success = ReasonCode::Success;
    match command {
        ConnectionCommand::Publish(publish) => vec![match (publish.message.qos, publish.packet_id) {
            (QoS::AtLeastOnce, Some(id)) => ServerPacket::PubAck(id, success),
            (QoS::ExactlyOnce, Some(id)) => ServerPacket::PubRec(id, success),
            (QoS::AtMostOnce, _) | (_, None) => ServerPacket::Routed,
        }],
        ConnectionCommand::Acknowledge(acknowledge) => {
            let answers = acknowledge.acks.iter().filter_map(|ack| match ack.kind {
                AckKind::PubRec if !ack.reason.is_error() => {
                    Some(ServerPacket::PubRel(ack.packet_id, success))
                }
                AckKind::PubRel => Some(ServerPacket::PubComp(ack.packet_id, success)),
                _ => None,
            });
            answers.collect()
        }
        ConnectionCommand::Subscribe(subscribe) => {
            vec![ServerPacket::SubAck(subscribe.packet_id, vec![success; subscribe.filters.len()])]
        }
        ConnectionCommand::Unsubscribe(unsubscribe) => {
            vec![ServerPacket::UnsubAck(unsubscribe.packet_id, vec![success])]
        }
        ConnectionCommand::Connect(_)
        | ConnectionCommand::Disconnect(_)
        | ConnectionCommand::Relay(_)
        | ConnectionCommand::SetGrants(_) => Vec::new(),
    }
}
