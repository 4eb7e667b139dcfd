//! The nodes of the model check, whose connections turn client packets into proposed commands.

use std::sync::Arc;

use bytes::Bytes;
use quartet_broker::{
    Ack, AckKind, Boot, ConnectionCommand, ConnectionId, LogIndex, Message, NodeId, Origin, Publish,
    PublishVerdict, SessionSlot,
};
use quartet_packet::{PacketId, PublishProperties, QoS, ReasonCode, Topic};

use crate::model::state::{
    ModelState, PUBLISHER, ProposedCommand, SUBSCRIBER, acknowledge, connect, normal_disconnect, text,
};
use crate::model::{Bounds, HandshakeModel};

/// A packet from a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ModelPacket {
    /// A PUBLISH, with its packet identifier and the number of its message.
    Publish(u16, u8),
    PubRel(u16),
    PubAck(u16),
    PubRec(u16),
    PubComp(u16),
    Disconnect,
}

/// The state of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ConnectionStage {
    /// The node has not read the CONNECT yet.
    Unread,
    /// The node has proposed the CONNECT, and waits for it to be applied.
    Opening,
    /// The connection owns this session.
    Open(SessionSlot),
}

/// The client's end of a connection, as the node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ClientEnd {
    /// The client is connected.
    Here,
    /// The client is gone, and its close never arrives.
    Silent,
    /// The client's close has arrived.
    Arrived,
}

/// One connection at a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ModelConnection {
    pub(crate) serial: u64,
    pub(crate) publisher: bool,
    pub(crate) stage: ConnectionStage,
    pub(crate) up: Vec<ModelPacket>,
    pub(crate) end: ClientEnd,
    /// The log index of the client's last CONNECT that the node had applied when it accepted this connection.
    pub(crate) arrived: LogIndex,
}

impl ModelConnection {
    /// Creates a newly accepted connection, whose CONNECT the node has not read yet.
    pub(crate) fn new(serial: u64, publisher: bool, arrived: LogIndex) -> Self {
        Self {
            serial,
            publisher,
            stage: ConnectionStage::Unread,
            up: Vec::new(),
            end: ClientEnd::Here,
            arrived,
        }
    }
}

/// One of the model's two broker nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ModelNode {
    pub(crate) origin: Origin,
    /// How many of `ModelState::entries` this node has applied.
    pub(crate) applied: usize,
    /// The sequence number of the last command that this node has proposed.
    pub(crate) numbers: u64,
    pub(crate) serials: u64,
    pub(crate) connections: Vec<ModelConnection>,
}

impl ModelNode {
    /// Creates a node in its first run. `numbers` is the number of commands that it has already proposed.
    pub(crate) fn new(node: u64, numbers: u64) -> Self {
        let origin = Origin { node: NodeId(node), boot: Boot(1) };
        Self { origin, applied: 0, numbers, serials: 0, connections: Vec::new() }
    }

    /// Restarts the node: increments its boot number, resets its counters, and drops its connections.
    pub(crate) fn next_boot(&mut self) {
        self.origin.boot = Boot(self.origin.boot.0 + 1);
        self.numbers = 0;
        self.serials = 0;
        self.connections.clear();
    }

    /// The cluster-wide id of this node's connection with the given serial number.
    pub(crate) fn connection_id(&self, serial: u64) -> ConnectionId {
        ConnectionId { node: self.origin.node, boot: self.origin.boot, serial }
    }

    /// Looks up a connection of this node by its serial number.
    pub(crate) fn connection(&mut self, serial: u64) -> Option<&mut ModelConnection> {
        self.connections.iter_mut().find(|connection| connection.serial == serial)
    }
}

impl ModelState {
    /// Gives a command the node's next sequence number, and adds it to the pending proposals.
    pub(crate) fn propose(&mut self, node: usize, command: ConnectionCommand) {
        let node = &mut self.nodes[node];
        node.numbers += 1;
        let proposed =
            ProposedCommand { origin: node.origin, number: node.numbers, command: Arc::new(command) };
        // Keep the proposals sorted, so that states with the same set of proposals compare equal.
        let name = |proposed: &ProposedCommand| (proposed.origin, proposed.number);
        let at = self.proposed.partition_point(|other| name(other) <= name(&proposed));
        self.proposed.insert(at, proposed);
    }

    /// Whether a node may read from this connection: CONNECT, or packets of a client that is gone. Packets of a living client are read at
    /// once (see [`write_up`](Self::write_up)).
    pub(crate) fn can_read(&self, node: usize, connection: &ModelConnection, model: &HandshakeModel) -> bool {
        match connection.stage {
            ConnectionStage::Unread => {
                let serves = self.broker_of(node).cursor(self.nodes[node].origin).is_some();
                // A real node waits only briefly for the last commands of the session's old connection. So the wait is modelled only if
                // clients disconnect and reconnect at once; all other cases must be correct without it.
                let waits = model.bounds.returns > 0;
                serves && (!waits || self.has_heard_out(node, connection))
            }
            ConnectionStage::Opening => false,
            ConnectionStage::Open(_) => !connection.up.is_empty(),
        }
    }

    /// Whether the connection that owns the client's session, as far as `node` knows, has no unread packets and no commands that `node` has
    /// yet to apply.
    fn has_heard_out(&self, node: usize, connection: &ModelConnection) -> bool {
        let broker = self.broker_of(node);
        let Some(owner) = broker.inspect().owner_of(&text(client(connection.publisher))) else { return true };
        let there = self.nodes.iter().find(|there| there.origin == owner.origin());
        let unread = there.into_iter().flat_map(|there| &there.connections);
        let mut unread = unread.filter(|other| other.serial == owner.serial && !other.up.is_empty());
        let cursor = broker.cursor(owner.origin()).map_or(u64::MAX, |cursor| cursor.0);
        let unapplied =
            |proposed: &ProposedCommand| proposed.number > cursor && proposed.command.connection() == owner;
        unread.next().is_none() && !self.proposed.iter().any(unapplied)
    }

    /// A node reads one packet.
    pub(crate) fn read(&mut self, node: usize, serial: u64, model: &HandshakeModel) -> Option<()> {
        let id = self.nodes[node].connection_id(serial);
        let connection = self.nodes[node].connection(serial)?;
        match connection.stage {
            ConnectionStage::Unread => {
                let client = client(connection.publisher);
                // If the client has already closed, date its CONNECT from when the connection was accepted, because it may have connected
                // elsewhere since.
                let read_at = if connection.end == ClientEnd::Arrived {
                    connection.arrived
                } else {
                    self.last_connect(node, client)
                };
                self.propose(node, ConnectionCommand::Connect(connect(id, read_at, client)));
                let connection = self.nodes[node].connection(serial)?;
                connection.stage = ConnectionStage::Opening;
            }
            ConnectionStage::Opening => {}
            ConnectionStage::Open(session) => {
                let packet = connection.up.remove(0);
                self.read_packet(node, serial, session, packet, model)?;
                self.forget_if_done(node, serial);
            }
        }
        Some(())
    }

    /// Returns the log index of the client's last CONNECT that `node` has applied, as the `read_at` of a new CONNECT. The core treats all
    /// indexes up to the client's next CONNECT alike, so the lowest stands for all of them.
    pub(crate) fn last_connect(&self, node: usize, client: &str) -> LogIndex {
        let frozen = self.broker_of(node).freeze();
        let session = frozen.sessions().find(|session| session.client_id == client);
        session.map_or(LogIndex(0), |session| session.last_connect)
    }

    /// Forgets a connection whose client is gone and whose packets are all read.
    pub(crate) fn forget_if_done(&mut self, node: usize, serial: u64) {
        let done = |connection: &&mut ModelConnection| {
            connection.end != ClientEnd::Here
                && connection.up.is_empty()
                && matches!(connection.stage, ConnectionStage::Open(_))
        };
        if self.nodes[node].connection(serial).as_ref().is_some_and(done) {
            self.forget(node, serial);
        }
    }

    /// Reads the packets that wait on a new connection, if its client is connected.
    pub(crate) fn read_waiting(&mut self, node: usize, serial: u64, model: &HandshakeModel) {
        loop {
            let Some(connection) = self.nodes[node].connection(serial) else { return };
            match connection.stage {
                ConnectionStage::Open(session)
                    if connection.end == ClientEnd::Here && !connection.up.is_empty() =>
                {
                    let packet = connection.up.remove(0);
                    if self.read_packet(node, serial, session, packet, model).is_none() {
                        return;
                    }
                }
                ConnectionStage::Unread | ConnectionStage::Opening | ConnectionStage::Open(_) => return,
            }
        }
    }

    fn read_packet(
        &mut self,
        node: usize,
        serial: u64,
        session: SessionSlot,
        packet: ModelPacket,
        model: &HandshakeModel,
    ) -> Option<()> {
        let bounds = &model.bounds;
        let id = self.nodes[node].connection_id(serial);
        let (kind, packet_id) = match packet {
            ModelPacket::Publish(packet_id, message) => {
                let (connection, packet_id) = (id, Some(PacketId::new(packet_id)?));
                let message = message_of(message, bounds);
                let verdict = PublishVerdict::Admit;
                self.propose(
                    node,
                    ConnectionCommand::Publish(Publish {
                        connection,
                        session,
                        packet_id,
                        message,
                        verdict,
                        dup: false,
                        key: None,
                        marks: Default::default(),
                    }),
                );
                return Some(());
            }
            ModelPacket::Disconnect => {
                self.propose(node, normal_disconnect(id, session));
                return Some(());
            }
            ModelPacket::PubRel(id) => (AckKind::PubRel, id),
            ModelPacket::PubAck(id) => (AckKind::PubAck, id),
            ModelPacket::PubRec(id) => (AckKind::PubRec, id),
            ModelPacket::PubComp(id) => (AckKind::PubComp, id),
        };
        let ack = Ack { kind, packet_id: PacketId::new(packet_id)?, reason: ReasonCode::Success };
        self.propose(node, acknowledge(id, session, vec![ack]));
        Some(())
    }

    /// Delivers PUBACK or PUBREC to the publisher, if it still uses this connection, and sends its reply.
    pub(crate) fn acknowledge_publish(&mut self, node: usize, serial: u64, id: u16, model: &HandshakeModel) {
        let bounds = &model.bounds;
        if self.publisher.socket != Some((node, serial)) {
            return;
        }
        let next = match bounds.qos {
            QoS::AtMostOnce | QoS::AtLeastOnce => self.publisher.pub_ack(id, bounds),
            QoS::ExactlyOnce => self.publisher.pub_rec(id),
        };
        self.write_up(node, serial, next, model);
    }

    /// Sends packets from a client to its node. On an open connection the node reads them at once, because a late read has the same effect
    /// as a late append.
    pub(crate) fn write_up(
        &mut self,
        node: usize,
        serial: u64,
        packets: impl IntoIterator<Item = ModelPacket>,
        model: &HandshakeModel,
    ) {
        if let Some(connection) = self.nodes[node].connection(serial) {
            connection.up.extend(packets);
            self.read_waiting(node, serial, model);
        }
    }

    /// Removes a connection from its node, and marks its client as disconnected.
    pub(crate) fn forget(&mut self, node: usize, serial: u64) {
        self.nodes[node].connections.retain(|connection| connection.serial != serial);
        let socket = Some((node, serial));
        if self.publisher.socket == socket {
            self.publisher.socket = None;
        }
        if self.subscriber.socket == socket {
            self.subscriber.socket = None;
        }
    }
}

pub(crate) fn client(publisher: bool) -> &'static str {
    if publisher { PUBLISHER } else { SUBSCRIBER }
}

fn message_of(number: u8, bounds: &Bounds) -> Message {
    Message {
        topic: Topic::try_from("t").expect("t is a topic"),
        qos: bounds.qos,
        retain: false,
        message_expiry: None,
        properties: PublishProperties::default(),
        payload: Bytes::from(vec![number]),
        published_by: None,
        id: None,
    }
}
