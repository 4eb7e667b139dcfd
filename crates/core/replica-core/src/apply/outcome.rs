//! What one entry means for this node.

use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_broker::{
    AccessState, CloseReason, ConnectionId, Faults, Message, MessageHandle, NodeId, Receiver, RouteChange,
    ServerPacket, Undelivered,
};
use quartet_codec::Malformed;
use quartet_packet::{Topic, Utf8String};

use super::ClientWarning;

/// The effects of one entry on this node.
#[derive(Debug, Default)]
pub struct EntryOutcome {
    /// Packets and closes for this node's connections, in order.
    pub deliveries: Vec<ConnectionEffect>,
    /// Changes of the published routes, in order.
    pub routes: Vec<RouteChange>,
    /// The entry has a gap in this node's own stream.
    pub own_gap: bool,
    /// The entry has a QoS 0 message of one of this node's connections.
    pub own_qos0: bool,
    /// Publisher and topic of the entry's QoS 0 messages from other nodes.
    pub peers_qos0: Vec<(ConnectionId, Topic)>,
    /// The ACL, if the entry changed it, or the groups of a user with sessions.
    pub access: Option<AccessState>,
    /// Clients whose sessions an operator has ended.
    pub ended: Vec<Utf8String>,
    /// Warnings about clients for this node's operator.
    pub warnings: Vec<ClientWarning>,
    /// Messages that receivers will never get.
    pub missed: Vec<(Receiver, Undelivered, u64)>,
    /// Position and node of commands that do not decode. A node with the same format wrote them, so it is a bug. All nodes skip them.
    pub malformed: Vec<(u32, NodeId, Malformed)>,
    /// Internal faults that the broker found in its accounts.
    pub faults: Faults,

    /// What became of the entry's commands.
    pub tally: Tally,
}

/// Counts of one entry.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    /// Commands that were applied.
    pub applied: u64,
    /// Numbered commands that were applied before.
    pub repeated: u64,
    /// Segments behind a missing command.
    pub gaps: u64,
    /// Segments of boots that are over or unknown.
    pub not_alive: u64,
    /// Commands that are skipped because they panic.
    pub poisoned: u64,
    /// Deliveries whose message is not in the store: a bug.
    pub messages_missing: u64,
    /// Deliveries whose message is on disk only.
    pub messages_on_disk: u64,
}

/// An effect on one of this node's live connections, which are identified by their serial number.
#[derive(Clone, Debug)]
pub enum ConnectionEffect {
    /// Send a packet.
    Send {
        /// The serial number of the connection.
        to: u64,
        /// The packet.
        packet: ServerPacket,
        /// The message of a PUBLISH.
        content: DeliveryContent,
    },
    /// Close a connection. It does not own a session any more.
    Close {
        /// The serial number of the connection.
        connection: u64,
        /// The reason.
        reason: CloseReason,
    },
}

/// The topic, properties and payload of a packet.
#[derive(Clone, Debug)]
pub enum DeliveryContent {
    /// The packet is not a PUBLISH.
    None,
    /// The message is in memory.
    InMemory(Arc<Message>),
    /// The message is on disk. Read it when the packet is to be sent.
    OnDisk(MessageHandle),
}
