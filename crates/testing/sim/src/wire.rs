//! Converts the simulation's packets to and from the bytes of MQTT 3.1, 3.1.1 or 5.0.

use core::num::{NonZeroU16, NonZeroU32};

use bytes::{Bytes, BytesMut};
use quartet_broker::{IDEMPOTENCY_KEY, MESSAGE_ID, Message};
use quartet_packet::{
    Connect, Decoder, DecoderRole, Disconnect, Packet, PacketId, PubAck, PubComp, PubRec, PubRel, Publish,
    QoS, ReasonCode, Subscribe, SubscriptionOptions, SubscriptionRequest, Topic, TopicFilter, Unsubscribe,
    UserProperties, Utf8String, Version, encode,
};

use crate::collectors::{DELAY, DELAYED_TOPIC, Told};
use crate::socket::{
    BrokerPacket, ClientPacket, DELETED_TOPIC, FIRST_RETAINED, Filter, MessageId, WorkloadMessage,
};

/// Payload bytes of a large message: more than [`SMALL_PACKETS`].
const LARGE: usize = 300;

/// The Maximum Packet Size of a client that accepts no large messages.
const SMALL_PACKETS: NonZeroU32 = NonZeroU32::new(200).expect("200 is not 0");

/// Encodes a simulated client's packet as MQTT bytes.
pub(crate) fn bytes_of(
    packet: &ClientPacket,
    client: usize,
    takes_large: bool,
    version: Version,
) -> BytesMut {
    let is_v5 = version.is_v5();
    let packet = match *packet {
        ClientPacket::Connect { clean_start, session_expiry, receive_maximum, will, asks_for_ids } => {
            let mut connect = Connect::new(version, client_id(client));
            connect.clean_start = clean_start;
            connect.keep_alive = 0;
            connect.will = will.map(|will| quartet_packet::Will {
                qos: will.message.qos,
                delay_interval: will.delay,
                ..quartet_packet::Will::new(topic(will.message.topic), payload(will.message))
            });
            if is_v5 {
                connect.session_expiry = Some(session_expiry);
                connect.receive_maximum = NonZeroU16::new(receive_maximum);
                connect.maximum_packet_size = (!takes_large).then_some(SMALL_PACKETS);
                let asking = asks_for_ids.then(|| (utf8(MESSAGE_ID), utf8("true")));
                connect.user_properties = UserProperties::new(asking).expect("one short property");
            }
            Packet::Connect(Box::new(connect))
        }
        ClientPacket::Publish { packet_id, dup, message } => Packet::Publish(Publish {
            dup,
            qos: message.qos,
            retain: message.topic >= FIRST_RETAINED,
            packet_id: PacketId::new(packet_id),
            message_expiry: message.expiry.filter(|_| is_v5),
            ..with_key(message, is_v5)
        }),
        ClientPacket::PubAck(id) => Packet::PubAck(PubAck::new(identifier(id))),
        ClientPacket::PubRec(id) => Packet::PubRec(PubRec::new(identifier(id))),
        ClientPacket::Refuse(id, QoS::ExactlyOnce) => {
            Packet::PubRec(PubRec::with_reason(identifier(id), ReasonCode::UnspecifiedError))
        }
        ClientPacket::Refuse(id, _) => {
            Packet::PubAck(PubAck::with_reason(identifier(id), ReasonCode::UnspecifiedError))
        }
        ClientPacket::PubRel(id) => Packet::PubRel(PubRel::new(identifier(id))),
        ClientPacket::PubComp(id) => Packet::PubComp(PubComp::new(identifier(id))),
        ClientPacket::Subscribe { packet_id, filter, qos } => Packet::Subscribe(Subscribe {
            packet_id: identifier(packet_id),
            subscription_identifier: is_v5.then(|| filter.identifier()),
            filters: vec![SubscriptionRequest {
                filter: Ok(topic_filter(filter)),
                options: SubscriptionOptions::new(qos),
            }],
            beyond: Default::default(),
            user_properties: UserProperties::default(),
        }),
        ClientPacket::Unsubscribe { packet_id, filter } => Packet::Unsubscribe(Unsubscribe {
            packet_id: identifier(packet_id),
            filters: vec![Ok(topic_filter(filter))],
            beyond: Default::default(),
            user_properties: UserProperties::default(),
        }),
        ClientPacket::Disconnect => Packet::Disconnect(Disconnect::new(ReasonCode::Success)),
    };
    let mut bytes = BytesMut::new();
    encode(&packet, version, &mut bytes).expect("the workload's packets have a form in all versions");
    bytes
}

/// Builds a PUBLISH for the message. Its idempotency key, if any, goes into a user property, or before MQTT 5.0 into the topic.
fn with_key(message: WorkloadMessage, is_v5: bool) -> Publish {
    let (topic, key) = (topic(message.topic), format!("{}.{}", message.id.publisher, message.id.sequence));
    if message.has_key && !is_v5 {
        let topic = format!("$once/{key}/{topic}").as_str().try_into().expect("a key is a level of a topic");
        return Publish::new(topic, payload(message));
    }
    let mut publish = Publish::new(topic, payload(message));
    if message.has_key {
        publish.properties = publish.properties.with_user_properties(&[(IDEMPOTENCY_KEY, &key)]);
    }
    publish
}

/// The message as a connection of this version proposes it, but without an expiry.
pub(crate) fn message_in_log(message: WorkloadMessage, version: Version) -> Message {
    Message {
        topic: topic(message.topic),
        qos: message.qos,
        retain: message.topic >= FIRST_RETAINED,
        message_expiry: None,
        properties: with_key(message, version.is_v5()).properties,
        payload: payload(message),
        published_by: None,
        id: None,
    }
}

/// Decodes the bytes that a node has written. DISCONNECT is dropped, because the client sees the socket close anyway.
pub(crate) fn packets_of(written: &mut BytesMut, version: Version) -> Vec<BrokerPacket> {
    let mut decoder = Decoder::new(DecoderRole::Client);
    decoder.set_version(version);
    let mut packets = Vec::new();
    while let Some(packet) = decoder.decode(written).expect("what a node writes is MQTT") {
        packets.extend(down(packet));
    }
    packets
}

fn down(packet: Packet) -> Option<BrokerPacket> {
    match packet {
        Packet::ConnAck(connack) if connack.reason == ReasonCode::Success => {
            Some(BrokerPacket::ConnAck { session_present: connack.session_present })
        }
        Packet::Publish(publish) => Some(BrokerPacket::Publish {
            packet_id: publish.packet_id.map(PacketId::get),
            dup: publish.dup,
            qos: publish.qos,
            message: from_payload(&publish.payload).0,
            identifiers: publish.subscription_identifiers.clone(),
            message_id: publish.properties.last_user_property(MESSAGE_ID).map(|id| id.as_str().to_owned()),
            told: Told::of(&publish),
        }),
        Packet::PubAck(ack) => Some(BrokerPacket::PubAck(ack.packet_id.get(), ack.reason.is_error())),
        Packet::PubRec(ack) => Some(BrokerPacket::PubRec(ack.packet_id.get(), ack.reason.is_error())),
        Packet::PubRel(ack) => Some(BrokerPacket::PubRel(ack.packet_id.get())),
        Packet::PubComp(ack) => Some(BrokerPacket::PubComp(ack.packet_id.get())),
        Packet::SubAck(ack) => Some(BrokerPacket::SubAck(
            ack.packet_id.get(),
            ack.reasons.iter().any(|reason| reason.is_error()),
        )),
        Packet::UnsubAck(ack) => Some(BrokerPacket::UnsubAck(ack.packet_id.get())),
        _ => None,
    }
}

/// Converts a topic number of the simulation to its MQTT topic name.
pub(crate) fn topic(topic: u8) -> Topic {
    let name = match topic {
        DELAYED_TOPIC => format!("$delayed/{DELAY}/x/late"),
        DELETED_TOPIC => "deleted".to_owned(),
        ..FIRST_RETAINED => format!("t/{topic}"),
        _ => format!("r/{}", topic - FIRST_RETAINED),
    };
    Topic::try_from(name.as_str()).expect("the workload's topics are topics")
}

/// Converts a filter of the simulation to its MQTT topic filter.
pub(crate) fn topic_filter(filter: Filter) -> TopicFilter {
    TopicFilter::from_utf8(utf8(&filter.text())).expect("the workload's filters are filters")
}

/// Builds the payload that identifies a message: the publisher, the `large` flag, the sequence number, and padding if it is large.
pub(crate) fn payload(message: WorkloadMessage) -> Bytes {
    if message.topic == DELETED_TOPIC {
        return Bytes::new();
    }
    let mut payload = vec![message.id.publisher, u8::from(message.large)];
    payload.extend(message.id.sequence.to_be_bytes());
    if message.large {
        payload.resize(LARGE, 0);
    }
    Bytes::from(payload)
}

/// Reads the message id and the `large` flag back from a payload.
pub(crate) fn from_payload(payload: &[u8]) -> (MessageId, bool) {
    match payload {
        [publisher, large, a, b, c, d, ..] => {
            let sequence = u32::from_be_bytes([*a, *b, *c, *d]);
            (MessageId { publisher: *publisher, sequence }, *large == 1)
        }
        _ => (MessageId { publisher: u8::MAX, sequence: 0 }, false),
    }
}

/// Converts a number to a packet identifier. Panics on 0.
pub(crate) fn identifier(id: u16) -> PacketId {
    PacketId::new(id).expect("identifiers of the workload start at 1")
}

/// Converts text to an MQTT string. Panics if it is not a valid one.
pub(crate) fn utf8(text: &str) -> Utf8String {
    Utf8String::try_from(text).expect("the workload's strings are MQTT strings")
}

/// The MQTT client id of the client with this index.
pub(crate) fn client_id(client: usize) -> Utf8String {
    utf8(&format!("client-{client}"))
}
