//! A subscription that lasts for one HTTP request. It is an ordinary MQTT session, so the ACL, tenants, bans and quotas hold for it.

use std::io;

use bytes::BytesMut;
use quartet_broker::Message;
use quartet_packet::{
    Connect, DecodeError, Decoder, DecoderRole, Disconnect, Packet, PacketId, ReasonCode, RetainHandling,
    Subscribe, SubscriptionOptions, SubscriptionRequest, TopicFilter, Utf8String, Version, announced_size,
    encode,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

/// The largest packet that is read. The node holds it in memory, and its JSON beside it.
pub(super) const LARGEST: usize = 1 << 20;

/// Why no further message comes.
pub(super) enum Ended {
    /// The session was refused or closed, for this reason.
    Session(ReasonCode),
    /// The subscription was refused, for this reason.
    Subscription(ReasonCode),
    /// A packet has more than [`LARGEST`] bytes.
    TooLarge,
}

impl From<io::Error> for Ended {
    fn from(_: io::Error) -> Self {
        Self::Session(ReasonCode::ServerUnavailable)
    }
}

impl From<DecodeError> for Ended {
    fn from(_: DecodeError) -> Self {
        Self::Session(ReasonCode::ServerUnavailable)
    }
}

pub(super) struct Responses {
    socket: UnixStream,
    decoder: Decoder,
    buffer: BytesMut,
}

impl Responses {
    /// Connects and subscribes. When this returns, all nodes know the subscription.
    pub(super) async fn subscribe(socket: UnixStream, filter: TopicFilter) -> Result<Self, Ended> {
        let mut decoder = Decoder::new(DecoderRole::Client);
        decoder.set_version(Version::V5);
        let mut responses = Self { socket, decoder, buffer: BytesMut::new() };
        // A retained value is no response to this request. At QoS 0, this session never holds up a publisher.
        let options = SubscriptionOptions {
            retain_handling: RetainHandling::DoNotSend,
            ..SubscriptionOptions::default()
        };
        let subscribe = Subscribe {
            packet_id: PacketId::MIN,
            subscription_identifier: None,
            filters: vec![SubscriptionRequest { filter: Ok(filter), options }],
            beyond: Default::default(),
            user_properties: Default::default(),
        };
        let connect = Connect::new(Version::V5, Utf8String::default());
        let packets = encoded(&[Packet::Connect(connect.into()), Packet::Subscribe(subscribe)])?;
        responses.socket.write_all(&packets).await?;
        loop {
            if let Packet::SubAck(suback) = responses.next_packet().await? {
                return match suback.reasons.first() {
                    Some(reason) if reason.is_error() => Err(Ended::Subscription(*reason)),
                    _ => Ok(responses),
                };
            }
        }
    }

    /// Waits for the next message. It may be cancelled and called again.
    pub(super) async fn next_message(&mut self) -> Result<Message, Ended> {
        loop {
            if let Packet::Publish(publish) = self.next_packet().await?
                && let Some(topic) = publish.topic
            {
                return Ok(Message {
                    topic,
                    qos: publish.qos,
                    retain: publish.retain,
                    message_expiry: publish.message_expiry,
                    properties: publish.properties,
                    payload: publish.payload,
                    published_by: None,
                    id: None,
                });
            }
        }
    }

    async fn next_packet(&mut self) -> Result<Packet, Ended> {
        loop {
            if announced_size(&self.buffer).is_some_and(|size| size > LARGEST) {
                return Err(Ended::TooLarge);
            }
            match self.decoder.decode(&mut self.buffer)? {
                Some(Packet::ConnAck(connack)) if connack.reason.is_error() => {
                    return Err(Ended::Session(connack.reason));
                }
                Some(Packet::Disconnect(disconnect)) => return Err(Ended::Session(disconnect.reason)),
                Some(packet) => return Ok(packet),
                None => {}
            }
            if self.socket.read_buf(&mut self.buffer).await? == 0 {
                return Err(Ended::Session(ReasonCode::ServerUnavailable));
            }
        }
    }
}

/// Ends the session in order, so that it does not count as a lost connection.
impl Drop for Responses {
    fn drop(&mut self) {
        if let Ok(bytes) = encoded(&[Packet::Disconnect(Disconnect::new(ReasonCode::Success))]) {
            // If this fails, the closed socket ends the session.
            self.socket.try_write(&bytes).ok();
        }
    }
}

fn encoded(packets: &[Packet]) -> io::Result<BytesMut> {
    let mut bytes = BytesMut::new();
    for packet in packets {
        encode(packet, Version::V5, &mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    }
    Ok(bytes)
}
