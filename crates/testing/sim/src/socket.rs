//! TCP connections between clients and nodes, and the packets on them.
//!
//! Each direction is an ordered queue. Either end may close first. The connection is then half-open until the other end has read the
//! packets that still arrive, and notices the close:
//!
//! ```text
//!  client ──up──►  node        client closes:  up may lose its tail; the node sees the end only after what
//!  client ◄─down── node                        arrived, or (silent) not before its keep alive runs out
//!                              node closes:    down may lose its tail; the client then sees the end
//! ```
//!
//! The queues of a socket hold structured packets, not bytes. `wire.rs` converts between the two.

use std::collections::VecDeque;

use quartet_broker::{LogIndex, NodeId};
use quartet_packet::QoS;

use crate::collectors::{DELAYED_TOPIC, Role, Told};

/// The number of a TCP connection in a run. It is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct SocketId(pub(crate) u64);

/// Identifies a message in the simulation by its publisher and that publisher's sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct MessageId {
    /// The publisher's index among the clients.
    pub(crate) publisher: u8,
    /// The message's number among those of its publisher, starting at 1.
    pub(crate) sequence: u32,
}

impl MessageId {
    /// The offset that is added to a client's index to form the `publisher` of its wills, so that wills have their own sequence numbers.
    pub(crate) const FIRST_OF_WILLS: u8 = 128;
}

/// The topic of wills. Only wills are published to it, and only [`Filter::All`] matches it.
pub(crate) const WILL_TOPIC: u8 = 9;

/// The number of the topic that one of the simulated ACLs forbids all clients to receive. Only [`Filter::All`] matches it.
pub(crate) const DENIED_TOPIC: u8 = 50;

/// The topics on which clients answer their deliveries. An answer gets no answer.
pub(crate) const ANSWER_TOPICS: [u8; 2] = [20, 21];

/// The topic of the messages that delete a retained value. No filter matches it, because they have no payload to know them by.
pub(crate) const DELETED_TOPIC: u8 = 120;

/// A message as its publisher sends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct WorkloadMessage {
    pub(crate) id: MessageId,
    /// Topic number: `t/0`, `t/1`, …
    pub(crate) topic: u8,
    pub(crate) qos: QoS,
    /// Message Expiry Interval in seconds.
    pub(crate) expiry: Option<u32>,
    /// Whether the payload exceeds the Maximum Packet Size of some subscribers.
    pub(crate) large: bool,
    /// Whether the message is published with an idempotency key, which is derived from `id`.
    pub(crate) has_key: bool,
}

/// The will of a CONNECT.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct WorkloadWill {
    pub(crate) message: WorkloadMessage,
    /// Will Delay Interval in seconds.
    pub(crate) delay: u32,
}

/// A packet from a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ClientPacket {
    Connect {
        clean_start: bool,
        session_expiry: u32,
        receive_maximum: u16,
        will: Option<WorkloadWill>,
        asks_for_ids: bool,
    },
    Publish {
        packet_id: u16,
        dup: bool,
        message: WorkloadMessage,
    },
    PubAck(u16),
    PubRec(u16),
    PubRel(u16),
    PubComp(u16),
    /// PUBACK or PUBREC with an error.
    Refuse(u16, QoS),
    Subscribe {
        packet_id: u16,
        filter: Filter,
        qos: QoS,
    },
    Unsubscribe {
        packet_id: u16,
        filter: Filter,
    },
    Disconnect,
}

/// A packet to a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum BrokerPacket {
    ConnAck {
        session_present: bool,
    },
    Publish {
        packet_id: Option<u16>,
        dup: bool,
        qos: QoS,
        message: MessageId,
        identifiers: Vec<u32>,
        message_id: Option<String>,
        told: Told,
    },
    PubAck(u16, IsRefused),
    PubRec(u16, IsRefused),
    PubRel(u16),
    PubComp(u16),
    SubAck(u16, IsRefused),
    UnsubAck(u16),
}

/// Whether an acknowledgement has a reason code of 0x80 or more.
pub(crate) type IsRefused = bool;

/// Messages with this topic number or a higher one are published with RETAIN, to `r/0`, `r/1`, …
pub(crate) const FIRST_RETAINED: u8 = 100;

/// The number of topics with retained messages. Few, so that messages are replaced while they are replayed.
pub(crate) const RETAINED_TOPICS: u8 = 2;

/// A topic filter of the workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Filter {
    /// The single topic `t/<n>`.
    One(u8),
    /// The filter `t/#`, which matches all ordinary topics.
    All,
    /// The filter `$share/g/t/#`, the only shared subscription of a run.
    Shared,
    /// `r/#`: the topics with retained messages.
    Retained,
    /// A subscription to a stream or the work queue. `checkers::collected` checks its deliveries.
    Collector(Role),
}

impl Filter {
    /// Whether the filter matches this topic.
    pub(crate) fn matches(self, topic: u8) -> bool {
        match self {
            Self::One(own) => own == topic,
            Self::All | Self::Shared => topic < FIRST_RETAINED && topic != DELAYED_TOPIC,
            Self::Collector(_) => false,
            Self::Retained => topic >= FIRST_RETAINED && topic != DELETED_TOPIC,
        }
    }

    /// The Subscription Identifier that MQTT 5.0 clients use for this filter.
    pub(crate) fn identifier(self) -> u32 {
        match self {
            Self::One(topic) => u32::from(topic) + 1,
            Self::All => 1_000,
            Self::Shared => 1_001,
            Self::Retained => 1_002,
            Self::Collector(_) => 1_003,
        }
    }

    /// The filter as text.
    pub(crate) fn text(self) -> String {
        match self {
            Self::One(topic) => format!("t/{topic}"),
            Self::All => "t/#".to_owned(),
            Self::Shared => "$share/g/t/#".to_owned(),
            Self::Retained => "r/#".to_owned(),
            Self::Collector(role) => role.text().to_owned(),
        }
    }
}

/// One TCP connection.
#[derive(Clone, Debug)]
pub(crate) struct Socket {
    pub(crate) id: SocketId,
    pub(crate) client: usize,
    pub(crate) node: NodeId,
    pub(crate) up: VecDeque<ClientPacket>,
    pub(crate) down: VecDeque<BrokerPacket>,
    /// The client's end is open.
    pub(crate) client_open: bool,
    /// The node's end is open.
    pub(crate) node_open: bool,
    /// Whether the client's close has reached the node. The node sees it after reading the packets in `up`.
    pub(crate) end_arrived: bool,
    /// The client sends more than CONNECT before it reads CONNACK.
    pub(crate) eager: bool,
    /// The serial number that the node gave this connection. `None` until the node has accepted it.
    pub(crate) serial: Option<u64>,
    /// The node's applied log index when the client opened this socket.
    pub(crate) arrived: LogIndex,
    /// The simulation step at which the client opened this socket.
    pub(crate) opened: u64,
    /// Whether the node has proposed this socket's CONNECT to the log. It is false again while the CONNECT is held back for a retry.
    pub(crate) is_proposed: bool,
}

/// All TCP connections, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sockets {
    all: Vec<Socket>,
    made: u64,
}

impl Sockets {
    /// Opens a socket from a client to a node, and returns its id.
    pub(crate) fn open(&mut self, client: usize, node: NodeId, arrived: LogIndex, step: u64) -> SocketId {
        self.made += 1;
        let id = SocketId(self.made);
        self.all.push(Socket {
            id,
            client,
            node,
            up: VecDeque::new(),
            down: VecDeque::new(),
            client_open: true,
            node_open: true,
            end_arrived: false,
            eager: false,
            serial: None,
            arrived,
            opened: step,
            is_proposed: false,
        });
        id
    }

    /// Looks up a socket by its id. `None` once `sweep` has removed it.
    pub(crate) fn get(&mut self, id: SocketId) -> Option<&mut Socket> {
        let at = self.all.binary_search_by_key(&id, |socket| socket.id).ok()?;
        self.all.get_mut(at)
    }

    /// All connections.
    pub(crate) fn all(&mut self) -> &mut Vec<Socket> {
        &mut self.all
    }

    /// The number of open connections that a node has begun to read.
    pub(crate) fn open_at(&self, node: NodeId) -> usize {
        let open = |socket: &&Socket| socket.node == node && socket.node_open && socket.serial.is_some();
        self.all.iter().filter(open).count()
    }

    /// The number of connections.
    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    /// Removes connections that are closed at both ends.
    pub(crate) fn sweep(&mut self) {
        self.all.retain(|socket| socket.client_open || socket.node_open);
    }
}
