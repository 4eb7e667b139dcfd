//! Commands for checks that drive one core directly, without connections or a log.

use quartet_broker::{
    Ack, AckKind, Acknowledge, Boot, Broker, Command, Connect, ConnectionCommand, ConnectionId, Effects,
    FilterRequest, LogIndex, Message, NodeId, Principal, Publish, PublishVerdict, SessionSlot, Subscribe,
    Timestamp,
};
use quartet_packet::{PublishProperties, QoS, ReasonCode, SubscriptionOptions, Utf8String, Version};

use crate::socket::Filter;
use crate::wire::{identifier, topic, topic_filter, utf8};

/// The sender of a command: the serial number of its connection, and its session.
pub(crate) type Sender = (u64, SessionSlot);

pub(crate) fn connection(serial: u64) -> ConnectionId {
    ConnectionId { node: NodeId(1), boot: Boot(1), serial }
}

/// Applies a command in an entry of its own.
pub(crate) fn apply_alone(broker: &mut Broker, command: impl Into<Command>) -> Effects {
    let mut effects = Effects::all();
    broker.begin_entry(LogIndex(broker.index().0 + 1), Timestamp(0));
    broker.apply(command, &mut effects);
    broker.end_entry(&mut effects);
    effects
}

pub(crate) fn connect(serial: u64, client_id: &str, broker: &Broker) -> ConnectionCommand {
    ConnectionCommand::Connect(Connect {
        connection: connection(serial),
        read_at: broker.index(),
        client_id: utf8(client_id),
        principal: Principal(Utf8String::default()),
        version: Version::V5,
        clean_start: false,
        session_expiry: u32::MAX,
        receive_maximum: u16::MAX,
        will: None,
        address: None,
        maximum_packet_size: None,
        login: Default::default(),
        grants: Default::default(),
        certificate: None,
    })
}

pub(crate) fn subscribe_to_all((serial, session): Sender, qos: QoS) -> ConnectionCommand {
    let filters = vec![FilterRequest::Admit(topic_filter(Filter::All), SubscriptionOptions::new(qos))];
    ConnectionCommand::Subscribe(Subscribe {
        connection: connection(serial),
        session,
        packet_id: identifier(1),
        subscription_identifier: None,
        filters,
    })
}

/// Builds a test message. All such messages have the same topic and payload.
pub(crate) fn message(qos: QoS) -> Message {
    Message {
        topic: topic(0),
        qos,
        retain: false,
        message_expiry: None,
        properties: PublishProperties::default(),
        payload: bytes::Bytes::from_static(b"the same"),
        published_by: None,
        id: None,
    }
}

pub(crate) fn publish((serial, session): Sender, packet_id: u16, qos: QoS, dup: bool) -> ConnectionCommand {
    ConnectionCommand::Publish(Publish {
        connection: connection(serial),
        session,
        packet_id: Some(identifier(packet_id)),
        message: message(qos),
        verdict: PublishVerdict::Admit,
        dup,
        key: None,
        marks: Default::default(),
    })
}

pub(crate) fn acknowledge((serial, session): Sender, kind: AckKind, packet_id: u16) -> ConnectionCommand {
    let acks = vec![Ack { kind, packet_id: identifier(packet_id), reason: ReasonCode::Success }];
    ConnectionCommand::Acknowledge(Acknowledge {
        connection: connection(serial),
        session,
        acks,
        reader_window: None,
    })
}
