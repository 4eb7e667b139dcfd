//! The result of applying one log entry: what this node has to send, close, count and report.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_broker::{
    AccessState, CloseReason, ConnectionId, Faults, Message, MessageHandle, NodeId, Receiver, RouteChange,
    ServerPacket, Undelivered,
};
use quartet_codec::Malformed;
use quartet_packet::Utf8String;

use super::ClientWarning;
use crate::Publishers;

/// The effects of one entry on this node.
#[derive(Debug, Default)]
pub struct EntryOutcome {
    /// The packets to send and the connections to close on this node, in order.
    pub deliveries: Vec<ConnectionEffect>,
    /// Changes to the routing table for QoS 0 messages that bypass the log, in order.
    pub routes: Vec<RouteChange>,
    /// Whether this node's commands were skipped, because one with an earlier sequence number never reached the log. The node must then
    /// resend them.
    pub has_local_gap: bool,
    /// Whether the entry carried a QoS 0 message from a client of this node. Later QoS 0 messages that bypass the log must not overtake it.
    pub has_local_qos0: bool,
    /// The publishers of the entry's QoS 0 messages from other nodes. Used to keep those in order with the ones that bypass the log.
    pub peers_qos0: Vec<ConnectionId>,
    /// The connections whose DISCONNECT has discarded their will. Their direct QoS 0 messages may still follow.
    pub left_in_order: BTreeSet<ConnectionId>,
    /// The current ACL, if the entry changed either the ACL or the groups of a user who has sessions. Otherwise `None`.
    pub access: Option<AccessState>,
    /// Clients whose sessions an operator has ended.
    pub ended: Vec<Utf8String>,
    /// Warnings about clients for this node's operator.
    pub warnings: Vec<ClientWarning>,
    /// Messages that will never be delivered, as (receiver, reason, number of messages).
    pub missed: Vec<(Receiver, Undelivered, u64)>,
    /// Commands that could not be decoded, as (position in the entry, proposing node, error). All nodes skip such a command. Only a bug can
    /// cause this, because the proposing node uses the same format.
    pub malformed: Vec<(u32, NodeId, Malformed)>,
    /// Inconsistencies that the broker found in its own bookkeeping. Each is a bug.
    pub faults: Faults,
    /// Who has published in the entry.
    pub publishers: Publishers,
    /// How many of the entry's commands were applied or skipped.
    pub tally: Tally,
}

/// Counts of the commands and deliveries of one log entry, for the metrics.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    /// Commands that were applied.
    pub applied: u64,
    /// Resent commands that were skipped, because their sequence number was already applied.
    pub repeated: u64,
    /// Batches of one node's commands that were dropped, because an earlier command of that node never reached the log.
    pub gaps: u64,
    /// Batches of one node's commands that were dropped, because the node was declared down or its start is not registered in the log.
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
        /// The packet to send.
        packet: ServerPacket,
        /// The message of a PUBLISH.
        content: DeliveryContent,
    },
    /// Close a connection. It does not own a session any more.
    Close {
        /// The serial number of the connection.
        connection: u64,
        /// Why the connection is closed.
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
