//! Drives the real connection state machine (`quartet-connection`) in memory, the way a node's connection task does.

use std::sync::Arc;

use bytes::BytesMut;
use quartet_broker::{AckKind, ConnectionCommand, ConnectionId, LogIndex, ServerPacket};
use quartet_connection::{Config, Connection, DisconnectReason, Input, MonotonicTime, NodeFacts, Output};
use quartet_packet::{QoS, ReasonCode, Utf8String, Version};

/// A connection state machine, with the buffers and the timer that a node keeps for it.
#[derive(Debug)]
pub struct DrivenConnection {
    /// The state machine that is being driven.
    pub connection: Connection,
    /// Bytes received from the client that the connection has not consumed yet.
    pub buffer: BytesMut,
    /// Bytes written by the connection that the client has not read yet.
    pub written: BytesMut,
    /// The client's MQTT version. `None` until its CONNECT is proposed to the log.
    pub version: Option<Version>,
    /// The time at which the connection wants to be woken.
    pub alarm: Option<MonotonicTime>,
    /// Why the connection closed its socket.
    pub disconnect_reason: Option<DisconnectReason>,
}

impl DrivenConnection {
    /// Creates the connection for a newly accepted socket. `assigned` is the client id to use if the client sends none.
    #[must_use]
    pub fn new(id: ConnectionId, assigned: Utf8String, config: Arc<Config>, now: MonotonicTime) -> Self {
        let mut outputs = Vec::new();
        let mut connection = Connection::new(id, assigned, config, now, &mut outputs);
        // A new cluster has idempotency keys.
        connection.set_facts(NodeFacts { uses_keys: true, ..NodeFacts::default() });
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

    /// Lets the connection process the bytes in `buffer`. `applied` is the node's applied log index, which a CONNECT command records.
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

/// Returns the packets with which the broker core would answer a command if it succeeded.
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
        | ConnectionCommand::AwaitRoom(_)
        | ConnectionCommand::PublishSuperseded(_)
        | ConnectionCommand::SetGrants(_) => Vec::new(),
    }
}
