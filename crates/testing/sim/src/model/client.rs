//! The two clients of the model: a publisher with a small window, and a subscriber.

use crate::model::Bounds;
use crate::model::node::ModelPacket;

/// The node index and serial number of a client's connection. `None` while the client is disconnected.
pub(crate) type ClientLink = Option<(usize, u64)>;

/// A published message whose QoS 1 or QoS 2 handshake is not complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct OpenHandshake {
    id: u16,
    message: u8,
    /// Whether the publisher has received PUBREC.
    received: bool,
}

/// The state of the model's publishing client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ModelPublisher {
    /// The number of messages published so far.
    made: u8,
    /// Open handshakes, in order.
    open: Vec<OpenHandshake>,
    /// A bit set of the acknowledged messages: bit n stands for message n.
    acknowledged: u16,
    pub(crate) socket: ClientLink,
    /// Whether the publisher has sent packets on this connection without waiting for CONNACK.
    pub(crate) eager: bool,
}

impl ModelPublisher {
    /// Returns the packets to send on a new connection: the retransmissions for open handshakes in order, then new messages.
    pub(crate) fn begin(&mut self, bounds: &Bounds) -> Vec<ModelPacket> {
        let again = |open: &OpenHandshake| match open.received {
            true => ModelPacket::PubRel(open.id),
            false => ModelPacket::Publish(open.id, open.message),
        };
        let mut packets: Vec<ModelPacket> = self.open.iter().map(again).collect();
        packets.extend(self.publish(bounds));
        packets
    }

    /// Returns PUBLISH packets for as many new messages as the window and the bounds allow. Each uses the lowest free packet identifier.
    fn publish(&mut self, bounds: &Bounds) -> Vec<ModelPacket> {
        let mut packets = Vec::new();
        while self.made < bounds.messages && self.open.len() < usize::from(bounds.window) {
            self.made += 1;
            let message = self.made;
            let free = |id: &u16| self.open.iter().all(|open| open.id != *id);
            let id = (1..=u16::from(bounds.window)).find(free).unwrap_or(1);
            self.open.push(OpenHandshake { id, message, received: false });
            packets.push(ModelPacket::Publish(id, message));
        }
        packets
    }

    /// Whether this message is acknowledged.
    pub(crate) fn has_acknowledged(&self, message: u8) -> bool {
        self.acknowledged & (1 << message) != 0
    }

    /// Whether all messages are published.
    pub(crate) fn is_done(&self, bounds: &Bounds) -> bool {
        self.made == bounds.messages && self.open.is_empty()
    }

    /// Handles PUBACK: frees the packet identifier, and returns the next PUBLISH that reuses it, if messages are left.
    pub(crate) fn pub_ack(&mut self, id: u16, bounds: &Bounds) -> Vec<ModelPacket> {
        self.finish(id, false, bounds)
    }

    pub(crate) fn pub_rec(&mut self, id: u16) -> Vec<ModelPacket> {
        let Some(open) = self.open.iter_mut().find(|open| open.id == id) else { return Vec::new() };
        open.received = true;
        self.acknowledged |= 1 << open.message;
        vec![ModelPacket::PubRel(id)]
    }

    /// Handles PUBCOMP: frees the packet identifier, and returns the next PUBLISH that reuses it, if messages are left.
    pub(crate) fn pub_comp(&mut self, id: u16, bounds: &Bounds) -> Vec<ModelPacket> {
        self.finish(id, true, bounds)
    }

    fn finish(&mut self, id: u16, received: bool, bounds: &Bounds) -> Vec<ModelPacket> {
        let Some(at) = self.open.iter().position(|open| open.id == id && open.received == received) else {
            return Vec::new();
        };
        let open = self.open.remove(at);
        self.acknowledged |= 1 << open.message;
        self.publish(bounds)
    }
}

/// The state of the model's subscribing client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ModelSubscriber {
    /// Identifiers held until PUBREL, with their messages.
    pub(crate) held: Vec<(u16, u8)>,
    /// The messages that the application got, in order.
    pub(crate) delivered: Vec<u8>,
    pub(crate) socket: ClientLink,
}

impl ModelSubscriber {
    /// A connected subscriber.
    pub(crate) fn connected_to(node: usize, serial: u64) -> Self {
        Self { held: Vec::new(), delivered: Vec::new(), socket: Some((node, serial)) }
    }

    /// Handles a QoS 2 PUBLISH, and returns PUBREC. If the packet identifier still awaits PUBREL, the message is dropped as a duplicate.
    pub(crate) fn publish(&mut self, id: u16, message: u8) -> ModelPacket {
        if self.held.iter().all(|(held, _)| *held != id) {
            self.held.push((id, message));
            self.held.sort_unstable();
            self.delivered.push(message);
        }
        ModelPacket::PubRec(id)
    }

    /// Handles a QoS 1 PUBLISH, and returns PUBACK.
    pub(crate) fn publish_at_least_once(&mut self, id: u16, message: u8) -> ModelPacket {
        // Only the first delivery is kept: repeats are allowed, and would let the state grow without end.
        if !self.delivered.contains(&message) {
            self.delivered.push(message);
        }
        ModelPacket::PubAck(id)
    }

    pub(crate) fn pub_rel(&mut self, id: u16) -> ModelPacket {
        self.held.retain(|(held, _)| *held != id);
        ModelPacket::PubComp(id)
    }
}
