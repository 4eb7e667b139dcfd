//! TCP connections between clients and nodes, and the packets on them.
//!
//! Each direction is a queue that keeps its order. Either end may close first. What the other end still reads, and when it notices the
//! close, makes a connection half-open:
//!
//! ```text
//!  client ──up──►  node        client closes:  up may lose its tail; the node sees the end only after what
//!  client ◄─down── node                        arrived, or (silent) not before its keep alive runs out
//!                              node closes:    down may lose its tail; the client then sees the end
//! ```
//!
//! The queues hold packets. `wire.rs` turns them into bytes.

use std::collections::VecDeque;

use quartet_broker::{LogIndex, NodeId};
use quartet_packet::QoS;

use crate::collectors::{DELAYED_TOPIC, Role, Told};

/// The number of a TCP connection in a run. It is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct SocketId(pub(crate) u64);

/// The name of a message: its publisher, and its number among the messages of that publisher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct MessageId {
    /// The publisher's index among the clients.
    pub(crate) publisher: u8,
    /// Counts from 1.
    pub(crate) sequence: u32,
}

impl MessageId {
    /// Added to a client's index for its wills, which are numbered apart from its other messages.
    pub(crate) const FIRST_OF_WILLS: u8 = 128;
}

/// The topic of wills. Only wills are published to it, and only [`Filter::All`] matches it.
pub(crate) const WILL_TOPIC: u8 = 9;

/// The topic that some ACLs deny to all. Only [`Filter::All`] matches it.
pub(crate) const DENIED_TOPIC: u8 = 50;

/// A message as its publisher sends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct WorkloadMessage {
    pub(crate) id: MessageId,
    /// Topic number: `t/0`, `t/1`, …
    pub(crate) topic: u8,
    pub(crate) qos: QoS,
    /// Message Expiry Interval in seconds.
    pub(crate) expiry: Option<u32>,
    /// Larger than some subscribers accept.
    pub(crate) large: bool,
    /// Its name is its idempotency key.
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
    SubAck(u16),
    UnsubAck(u16),
}

/// Whether an acknowledgement has a reason code of 0x80 or more.
pub(crate) type IsRefused = bool;

/// The first topic whose messages are retained: `r/0`, `r/1`, …
pub(crate) const FIRST_RETAINED: u8 = 100;

/// The number of topics with retained messages. Few, so that messages are replaced while they are replayed.
pub(crate) const RETAINED_TOPICS: u8 = 2;

/// A topic filter of the workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Filter {
    /// `t/<n>`.
    One(u8),
    /// `t/#`.
    All,
    /// `$share/g/t/#`: the only group of a run.
    Shared,
    /// `r/#`: the topics with retained messages.
    Retained,
    /// A stream or the work queue. Its messages have checks of their own.
    Collector(Role),
}

impl Filter {
    /// Whether the filter matches this topic.
    pub(crate) fn matches(self, topic: u8) -> bool {
        match self {
            Self::One(own) => own == topic,
            Self::All | Self::Shared => topic < FIRST_RETAINED && topic != DELAYED_TOPIC,
            Self::Collector(_) => false,
            Self::Retained => topic >= FIRST_RETAINED,
        }
    }

    /// The Subscription Identifier of a 5.0 client for it.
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
    /// The client's close has reached the node, behind the packets in `up`.
    pub(crate) end_arrived: bool,
    /// The client sends more than CONNECT before it reads CONNACK.
    pub(crate) eager: bool,
    /// The serial of the node's connection, once the node reads from it.
    pub(crate) serial: Option<u64>,
    /// The index that the node had applied when the client came.
    pub(crate) arrived: LogIndex,
    /// The step at which the client came.
    pub(crate) opened: u64,
    /// The node has proposed its CONNECT, and does not hold it for another try.
    pub(crate) is_proposed: bool,
}

/// All TCP connections, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sockets {
    all: Vec<Socket>,
    made: u64,
}

impl Sockets {
    /// A client connects to a node.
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

    /// The connection of this number, unless both ends are closed.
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
