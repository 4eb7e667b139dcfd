//! A well-behaved MQTT client for fuzzing. It publishes and subscribes at QoS 2, and checks what it receives.
//!
//! The client keeps its session, reconnects after every lost connection, and resumes its handshakes [MQTT-4.4.0-1].

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Bytes, BytesMut};
use quartet_broker::ConnectionId;
use quartet_packet::{
    Connect, Decoder, DecoderRole, Disconnect, Packet, PacketId, PubComp, PubRec, PubRel, Publish, QoS,
    ReasonCode, Subscribe, SubscriptionOptions, SubscriptionRequest, Topic, TopicFilter, UserProperties,
    Utf8String, Version, encode,
};

use super::world::TwoNodes;

const TOPIC: &str = "healthy/only/9f02b6";

/// The payload prefix before the sequence number. It distinguishes the healthy publisher's messages from hostile ones on the same topic.
const MARK: &[u8] = b"healthy-a41e-";

/// The number of packet identifiers that the publisher uses.
const IDENTIFIERS: u16 = 4;

/// A QoS 2 message that the client has published, and for which PUBCOMP has not arrived.
#[derive(Clone, Copy, Debug)]
struct OpenHandshake {
    number: u32,
    released: bool,
    order: u64,
}

/// The state of a well-behaved client, which is kept across its connections.
#[derive(Debug)]
pub(super) struct Healthy {
    client_id: &'static str,
    version: Version,
    connection: Option<ConnectionId>,
    accepted: bool,
    /// The client has a session at the broker.
    known: bool,
    decoder: Decoder,
    inbox: BytesMut,
    /// The publisher's unfinished QoS 2 handshakes, by packet identifier.
    open: BTreeMap<u16, OpenHandshake>,
    orders: u64,
    /// The subscriber's identifiers that wait for PUBREL.
    held: BTreeSet<u16>,
    /// The number of messages received, which is also the number of the next one.
    received: u32,
    subscribing: bool,
}

impl Healthy {
    pub(super) fn new(client_id: &'static str, is_v5: bool) -> Self {
        Self {
            client_id,
            version: if is_v5 { Version::V5 } else { Version::V3_1_1 },
            connection: None,
            accepted: false,
            known: false,
            decoder: Decoder::new(DecoderRole::Client),
            inbox: BytesMut::new(),
            open: BTreeMap::new(),
            orders: 0,
            held: BTreeSet::new(),
            received: 0,
            subscribing: false,
        }
    }

    pub(super) fn received(&self) -> u32 {
        self.received
    }

    pub(super) fn is_idle(&self) -> bool {
        self.open.is_empty() && self.held.is_empty() && !self.subscribing
    }

    pub(super) fn is_connected(&self, world: &TwoNodes) -> bool {
        self.connection.is_some_and(|id| world.is_open(id))
    }

    /// Opens a new connection to `node`. The previous connection is closed first, unless `takes_over` is set.
    pub(super) fn connect(&mut self, world: &mut TwoNodes, node: usize, takes_over: bool) {
        let before = self.connection.take();
        if let (Some(id), false) = (before, takes_over) {
            world.peer_closed(id);
        }
        let id = world.accept(node, "healthy");
        self.connection = Some(id);
        self.accepted = false;
        self.inbox.clear();
        self.decoder = Decoder::new(DecoderRole::Client);
        self.decoder.set_version(self.version);
        let mut connect = Connect::new(self.version, text(self.client_id));
        connect.clean_start = false;
        connect.session_expiry = self.version.is_v5().then_some(u32::MAX);
        self.send(world, &Packet::Connect(connect.into()));
        if let (Some(id), true) = (before, takes_over) {
            // The client closes its old socket a moment later.
            world.commit_all();
            world.peer_closed(id);
        }
    }

    pub(super) fn subscribe(&mut self, world: &mut TwoNodes) {
        self.subscribing = true;
        let filter = TopicFilter::from_utf8(text(TOPIC));
        let subscribe = Subscribe {
            packet_id: PacketId::MIN,
            subscription_identifier: None,
            filters: vec![SubscriptionRequest {
                filter,
                options: SubscriptionOptions::new(QoS::ExactlyOnce),
            }],
            beyond: Default::default(),
            user_properties: UserProperties::default(),
        };
        self.send(world, &Packet::Subscribe(subscribe));
    }

    /// Publishes the message `number`. Returns false, and sends nothing, if the client is not connected or has no free packet identifier.
    pub(super) fn publish(&mut self, world: &mut TwoNodes, number: u32) -> bool {
        let free = (1..=IDENTIFIERS).find(|id| !self.open.contains_key(id));
        let Some(id) = free.filter(|_| self.accepted && self.is_connected(world)) else { return false };
        self.orders += 1;
        let open = OpenHandshake { number, released: false, order: self.orders };
        self.open.insert(id, open);
        self.send_publish(world, id, open, false);
        true
    }

    fn send_publish(&mut self, world: &mut TwoNodes, id: u16, open: OpenHandshake, dup: bool) {
        let topic = Topic::try_from(TOPIC).expect("a topic");
        let payload = [MARK, &open.number.to_be_bytes()].concat();
        let mut publish = Publish::new(topic, Bytes::from(payload));
        publish.qos = QoS::ExactlyOnce;
        publish.dup = dup;
        publish.packet_id = PacketId::new(id);
        self.send(world, &Packet::Publish(publish));
    }

    /// Sends DISCONNECT, which in MQTT 5 also ends the session, and closes the socket. Call it only when no handshake is open.
    pub(super) fn disconnect(&mut self, world: &mut TwoNodes) {
        let mut disconnect = Disconnect::new(ReasonCode::Success);
        disconnect.session_expiry = self.version.is_v5().then_some(0);
        self.send(world, &Packet::Disconnect(disconnect));
        if let Some(id) = self.connection.take() {
            world.peer_closed(id);
        }
    }

    fn send(&mut self, world: &mut TwoNodes, packet: &Packet) {
        let Some(id) = self.connection else { return };
        let mut bytes = BytesMut::new();
        encode(packet, self.version, &mut bytes).expect("its packets have a form");
        world.read(id, &bytes);
    }

    /// Reads and answers all packets.
    pub(super) fn turn(&mut self, world: &mut TwoNodes) {
        let Some(id) = self.connection else { return };
        self.inbox.extend_from_slice(&world.written(id));
        while let Some(packet) = self.decoder.decode(&mut self.inbox).expect("what is written can be read") {
            self.take(world, packet);
        }
    }

    fn take(&mut self, world: &mut TwoNodes, packet: Packet) {
        match packet {
            Packet::ConnAck(connack) if connack.reason == ReasonCode::Success => {
                assert_eq!(connack.session_present, self.known, "{}: session present", self.client_id);
                self.accepted = true;
                self.known = true;
                self.go_on(world);
            }
            Packet::Publish(publish) => self.message(world, &publish),
            Packet::PubRel(ack) => {
                self.held.remove(&ack.packet_id.get());
                self.send(world, &Packet::PubComp(PubComp::new(ack.packet_id)));
            }
            Packet::PubRec(ack) => {
                assert!(!ack.reason.is_error(), "{}: PUBREC says {:?}", self.client_id, ack.reason);
                let open = self.open.get_mut(&ack.packet_id.get());
                open.expect("PUBREC is of a handshake that is open").released = true;
                self.send(world, &Packet::PubRel(PubRel::new(ack.packet_id)));
            }
            Packet::PubComp(ack) => {
                let open = self.open.remove(&ack.packet_id.get());
                assert!(open.is_some_and(|open| open.released), "{}: PUBCOMP of nothing", self.client_id);
            }
            Packet::SubAck(suback) => {
                assert_eq!(suback.reasons, [ReasonCode::GrantedQos2], "{}", self.client_id);
                self.subscribing = false;
            }
            // The only expected DISCONNECT is Server Busy, sent when the node's boot (its current run) is declared over. The client then
            // reconnects.
            Packet::Disconnect(disconnect) => {
                assert_eq!(disconnect.reason, ReasonCode::ServerBusy, "{} is closed", self.client_id);
            }
            other => panic!("{} got {other:?}", self.client_id),
        }
    }

    /// Resumes open handshakes in order.
    fn go_on(&mut self, world: &mut TwoNodes) {
        let mut open: Vec<_> = self.open.iter().map(|(id, open)| (*id, *open)).collect();
        open.sort_by_key(|(_, open)| open.order);
        for (id, open) in open {
            match open.released {
                true => {
                    let id = PacketId::new(id).expect("not 0");
                    self.send(world, &Packet::PubRel(PubRel::new(id)));
                }
                false => self.send_publish(world, id, open, true),
            }
        }
    }

    fn message(&mut self, world: &mut TwoNodes, publish: &Publish) {
        let id = publish.packet_id.expect("granted QoS 2");
        let number = publish.payload.strip_prefix(MARK).and_then(|number| number.try_into().ok());
        if self.held.insert(id.get())
            && let Some(number) = number.map(u32::from_be_bytes)
        {
            assert_eq!(number, self.received, "lost, doubled or out of order");
            self.received += 1;
        }
        self.send(world, &Packet::PubRec(PubRec::new(id)));
    }
}

fn text(text: &str) -> Utf8String {
    Utf8String::try_from(text).expect("a string")
}
