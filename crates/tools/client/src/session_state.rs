//! A client's Session State (MQTT 5.0 section 4.1): its open handshakes, a value without I/O that outlives connections.
//!
//! ```text
//!   we publish    QoS 1:  PUBLISH ─► unacknowledged ─ PUBACK ─► acknowledged
//!                 QoS 2:  PUBLISH ─► unacknowledged ─ PUBREC ─► PUBREL ─► released ─ PUBCOMP ─► acknowledged
//!   we receive    QoS 2:  PUBLISH ─► message, once ─► PUBREC  …  PUBREL ─► identifier free ─► PUBCOMP
//! ```
//!
//! A new connection begins with the packets that the broker has not answered: PUBREL in the order of their PUBRECs
//! `[MQTT-4.6.0-4]`, then PUBLISH in their first order `[MQTT-4.6.0-1]` with DUP `[MQTT-4.4.0-1]`.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use quartet_packet::{
    Packet, PacketId, PubAck, PubComp, PubRec, PubRel, Publish, QoS, ReasonCode, Subscribe,
    SubscriptionOptions, SubscriptionRequest, TopicFilter, UserProperties,
};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

/// How packet identifiers are chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdentifierOrder {
    /// Use the lowest free identifier. The same few are reused constantly, so a late packet collides with a newer handshake.
    Lowest,
    /// Use the next free identifier after the last one used, wrapping from 65,535 to 1.
    Next,
    /// Draw from all 65,535 identifiers, as ESP32's library does. The number is the seed of the next draw.
    Random(u64),
}

/// What a packet from the broker means for the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionEvent {
    /// The handshake of a message of ours has ended, with this reason code.
    Acknowledged(Publish, ReasonCode),
    /// A message arrived for the first time in its handshake.
    Message(Publish),
    /// A PUBLISH reuses the identifier of an open QoS 2 handshake with a different payload. The standard requires treating it as a
    /// duplicate `[MQTT-4.3.3-10]`, so the message is lost.
    IdentifierReused(PacketId),
    /// SUBACK answered our last SUBSCRIBE.
    Subscribed(Vec<ReasonCode>),
    /// The broker sent a packet that matches no open request. Holds the name of the packet type.
    Unexpected(&'static str),
}

/// The result of a packet from the broker.
#[derive(Debug, Default)]
pub struct Received {
    /// The packet to send back to the broker, if any.
    pub reply: Option<Packet>,
    /// The event that the received packet caused, if any.
    pub event: Option<SessionEvent>,
}

/// All handshakes of one client.
#[derive(Debug)]
pub struct SessionState {
    identifier_order: IdentifierOrder,
    last_id: PacketId,
    /// Messages of ours without PUBACK or PUBREC, in the order of their first PUBLISH.
    unacknowledged: VecDeque<Publish>,
    /// Messages of ours that wait for PUBCOMP, in the order of their PUBRECs.
    released: VecDeque<Publish>,
    /// Received QoS 2 messages without PUBREL: identifier and hash of the payload. At most the 65,535 identifiers there are.
    unreleased: BTreeMap<PacketId, u64>,
    /// The SUBSCRIBE that waits for SUBACK.
    subscribing: Option<PacketId>,
}

impl Default for SessionState {
    fn default() -> Self {
        Self::new(IdentifierOrder::Next)
    }
}

impl SessionState {
    /// A session without handshakes.
    pub fn new(identifier_order: IdentifierOrder) -> Self {
        Self {
            identifier_order,
            last_id: PacketId::MAX,
            unacknowledged: VecDeque::new(),
            released: VecDeque::new(),
            unreleased: BTreeMap::new(),
            subscribing: None,
        }
    }

    /// Number of our messages whose handshakes are open.
    pub fn in_flight(&self) -> usize {
        self.unacknowledged.len() + self.released.len()
    }

    /// Number of received messages that wait for PUBREL.
    pub fn unreleased(&self) -> usize {
        self.unreleased.len()
    }

    /// The largest payload of our messages in flight, in bytes.
    pub(crate) fn largest_payload(&self) -> Option<usize> {
        self.unacknowledged.iter().chain(&self.released).map(|publish| publish.payload.len()).max()
    }

    /// Starts the handshake for `publish` and returns the packet to send. The caller must keep fewer than 65,535 messages in flight.
    pub fn publish(&mut self, mut publish: Publish) -> Packet {
        if publish.qos != QoS::AtMostOnce {
            publish.packet_id = Some(self.free_id());
            self.unacknowledged.push_back(publish.clone());
        }
        Packet::Publish(publish)
    }

    /// The packet that subscribes to `filters`.
    pub fn subscribe(&mut self, filters: &[TopicFilter], qos: QoS) -> Packet {
        self.subscribing = None;
        let packet_id = self.free_id();
        self.subscribing = Some(packet_id);
        subscribe(packet_id, filters, qos)
    }

    /// Returns the PUBREL and PUBLISH packets to resend on a new connection. If the broker has no session, unacknowledged messages are sent
    /// as new ones, without DUP, and messages that got PUBREC are forgotten because they are already published.
    pub fn resume(&mut self, session_present: bool) -> Vec<Packet> {
        // The answer to a SUBSCRIBE is lost with its connection.
        self.subscribing = None;
        if !session_present {
            self.unreleased.clear();
            self.released.clear();
        }
        let releases = self.released.iter().filter_map(|publish| publish.packet_id);
        let releases = releases.map(|packet_id| Packet::PubRel(PubRel::new(packet_id)));
        let again = |publish: &Publish| Packet::Publish(Publish { dup: session_present, ..publish.clone() });
        releases.chain(self.unacknowledged.iter().map(again)).collect()
    }

    /// Forgets all handshakes, because the broker has no session `[MQTT-3.2.2-5]`. Returns our messages that were in flight:
    /// it is unknown whether they were published.
    pub fn discard(&mut self) -> impl Iterator<Item = Publish> + use<> {
        let Self { released, unacknowledged, .. } =
            std::mem::replace(self, Self { last_id: self.last_id, ..Self::new(self.identifier_order) });
        released.into_iter().chain(unacknowledged)
    }

    /// Processes a packet from the broker, and returns the reply to send and the resulting event.
    pub fn receive(&mut self, packet: Packet) -> Received {
        let packet_type = packet.packet_type().name();
        let (reply, event) = match packet {
            Packet::Publish(publish) => self.receive_publish(publish),
            Packet::PubRel(PubRel { packet_id, .. }) => {
                self.unreleased.remove(&packet_id);
                (Some(Packet::PubComp(PubComp::new(packet_id))), None)
            }
            Packet::PubAck(PubAck { packet_id, reason, .. }) => {
                let publish = take(&mut self.unacknowledged, packet_id, QoS::AtLeastOnce);
                let event = publish.map(|publish| SessionEvent::Acknowledged(publish, reason));
                (None, event.or(Some(SessionEvent::Unexpected(packet_type))))
            }
            Packet::PubRec(PubRec { packet_id, reason, .. }) => {
                let publish = take(&mut self.unacknowledged, packet_id, QoS::ExactlyOnce);
                if reason.is_error() {
                    (None, publish.map(|publish| SessionEvent::Acknowledged(publish, reason)))
                } else {
                    self.released.extend(publish);
                    // An unknown identifier is answered too, so that the broker can free it.
                    (Some(Packet::PubRel(PubRel::new(packet_id))), None)
                }
            }
            Packet::PubComp(PubComp { packet_id, .. }) => {
                // The reason code of PUBCOMP is ignored, because PUBREC already confirmed the message. "Packet identifier not found" just
                // answers a repeated PUBREL whose first PUBCOMP was lost.
                let publish = take(&mut self.released, packet_id, QoS::ExactlyOnce);
                (None, publish.map(|publish| SessionEvent::Acknowledged(publish, ReasonCode::Success)))
            }
            Packet::SubAck(suback) if Some(suback.packet_id) == self.subscribing => {
                self.subscribing = None;
                (None, Some(SessionEvent::Subscribed(suback.reasons)))
            }
            _ => (None, Some(SessionEvent::Unexpected(packet_type))),
        };
        Received { reply, event }
    }

    /// Forgets a message that was just received and will not be answered.
    pub(crate) fn decline(&mut self, publish: &Publish) {
        self.unreleased.retain(|packet_id, _| Some(*packet_id) != publish.packet_id);
    }

    fn receive_publish(&mut self, publish: Publish) -> (Option<Packet>, Option<SessionEvent>) {
        match (publish.qos, publish.packet_id) {
            (QoS::AtLeastOnce, Some(packet_id)) => {
                (Some(Packet::PubAck(PubAck::new(packet_id))), Some(SessionEvent::Message(publish)))
            }
            (QoS::ExactlyOnce, Some(packet_id)) => {
                let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&publish.payload);
                let event = match self.unreleased.insert(packet_id, hash) {
                    None => Some(SessionEvent::Message(publish)),
                    Some(earlier) if earlier == hash => None,
                    Some(earlier) => {
                        self.unreleased.insert(packet_id, earlier);
                        Some(SessionEvent::IdentifierReused(packet_id))
                    }
                };
                (Some(Packet::PubRec(PubRec::new(packet_id))), event)
            }
            _ => (None, Some(SessionEvent::Message(publish))),
        }
    }

    /// An identifier that no handshake of ours uses `[MQTT-2.2.1-3]`.
    pub(crate) fn free_id(&mut self) -> PacketId {
        let mut id = match &mut self.identifier_order {
            IdentifierOrder::Lowest => PacketId::MAX,
            IdentifierOrder::Next => self.last_id,
            IdentifierOrder::Random(seed) => {
                let mut random = SmallRng::seed_from_u64(*seed);
                *seed = random.random();
                PacketId::new(random.random()).unwrap_or(PacketId::MAX)
            }
        };
        loop {
            id = PacketId::new(id.get().wrapping_add(1)).unwrap_or(PacketId::MIN);
            let mut in_flight = self.unacknowledged.iter().chain(&self.released);
            if self.subscribing != Some(id) && in_flight.all(|publish| publish.packet_id != Some(id)) {
                self.last_id = id;
                return id;
            }
        }
    }
}

/// Removes the message with this identifier and QoS.
fn take(messages: &mut VecDeque<Publish>, packet_id: PacketId, qos: QoS) -> Option<Publish> {
    let index =
        messages.iter().position(|publish| publish.packet_id == Some(packet_id) && publish.qos == qos)?;
    messages.remove(index)
}

/// SUBSCRIBE to `filters`, each at `qos`.
pub fn subscribe(packet_id: PacketId, filters: &[TopicFilter], qos: QoS) -> Packet {
    let options = SubscriptionOptions::new(qos);
    let request = |filter: &TopicFilter| SubscriptionRequest { filter: Ok(filter.clone()), options };
    Packet::Subscribe(Subscribe {
        packet_id,
        subscription_identifier: None,
        filters: filters.iter().map(request).collect(),
        beyond: Default::default(),
        user_properties: UserProperties::default(),
    })
}

#[cfg(test)]
mod tests;
