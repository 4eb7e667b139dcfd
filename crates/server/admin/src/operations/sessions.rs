//! Admin operations on sessions, subscriptions and client connections.

use std::collections::BTreeMap;
use std::time::Duration;

use super::access::Decision;
use super::backlog::QueueLimits;
use super::prelude::*;
use super::waiting::{PublisherWait, WaitingLine};
use crate::grammar;
use crate::row::ANSWER_TIMEOUT;

operations! {
    ListSessions => Sessions: route(GET, "/sessions", Reads).protobuf("Sessions").for_tenants();
    GetSession => Session: route(GET, "/sessions/{client_id}", Reads).or_in_query().for_tenants().refuses(404);
    ListSubscriptions => Subscriptions: route(GET, "/subscriptions", Reads).protobuf("Subscriptions");
    ListClients => Sessions: route(GET, "/clients", Reads).for_tenants();
    ListConnections => Connections: route(GET, "/connections", Reads).within(ALL_TIMEOUT).for_tenants();
    FindSession => FoundSession: call("Session", Reads);
    ConnectionsHere => Connections: call("Connections", Reads).within(ANSWER_TIMEOUT + SAMPLE_TIME);
    TraceHere => Parts<TracedPacket>: stream("Trace", Reads);

    @planned
    EndSession => Ended: route(DELETE, "/sessions/{client_id}", Costly).or_in_query().protobuf("EndSession").refuses(409)
        .gives(200, "The session has ended on every node")
        .gives_if(404, "There was no such session", |answer: &Ended| !answer.ended)
        .audited(|it: &Self| Some(("session delete", it.client_id.clone())));
    KickClient => Kick: route(DELETE, "/clients/{client_id}", Urgent).or_in_query().refuses(502)
        .gives(202, "The connection is being closed")
        .gives_if(404, "The client is not connected", |kick: &Kick| !kick.closed && kick.node.is_none())
        .gives_if(409, "The client has just connected to another node: try again", |kick| !kick.closed)
        .audited(|it: &Self| Some(("client kick", it.client_id.clone())));
    KickHere => Kick: call("Kick", Urgent).within(ALL_TIMEOUT);
}

/// The time over which the rates of connections are measured.
pub const SAMPLE_TIME: Duration = Duration::from_secs(1);

/// Most items of one page. `apply` waits while they are copied, for less than a millisecond.
const MAXIMUM_PAGE: u32 = 1000;

/// The page size that a `limit` asks for, within the node's own; 0 stands for that.
pub fn page_size(limit: u32) -> usize {
    let most = if limit == 0 { MAXIMUM_PAGE } else { limit.min(MAXIMUM_PAGE) };
    usize::try_from(most).unwrap_or(usize::MAX)
}

/// The sessions of clients, by client id
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListSessions {
    /// `next` of the page before; without it, the first page
    #[prost(string, tag = 3)]
    pub from: String,
    /// The number of items, 1000 at most. A search that takes over a second returns fewer, or none, with a next page
    #[prost(uint32, tag = 4)]
    pub limit: u32,
    /// Whether to leave out sessions without a connection
    #[prost(bool, tag = 5)]
    #[serde(skip)]
    pub connected: bool,
    /// A part of the client id or user, in upper or lower case; 256 bytes at most
    #[prost(string, tag = 6)]
    pub search: String,
    /// Only those with the largest values, and none with 0. If the answer has a next page, it covers the sessions before that
    #[prost(enumeration = "Order", tag = 7)]
    #[serde(skip_serializing_if = "is_unsorted", with = "Named::<Order>")]
    pub sort: i32,
    /// Only clients that have been offline for at least this span, such as `1d`
    #[prost(string, tag = 8)]
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(pattern(grammar::SPAN))]
    pub offline_for: String,
    /// Only clients that have last logged in with a secret that is not their user's newest
    #[prost(bool, tag = 9)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub old_secret: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Order {
    #[serde(skip)]
    Unsorted = 0,
    Queued = 1,
    Bytes = 2,
    Dropped = 3,
    Unanswered = 4,
}

fn is_unsorted(order: &i32) -> bool {
    *order == 0
}

/// Sessions of connected clients, by client id. A page may be short or even empty although more pages follow
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListClients {
    #[serde(flatten)]
    pub list: ListSessions,
}

/// A page
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Sessions {
    #[prost(string, tag = 2)]
    #[serde(skip)]
    pub cluster_id: String,
    /// The log index of this state
    #[prost(uint64, tag = 3)]
    pub applied: u64,
    #[prost(message, repeated, tag = 4)]
    pub sessions: Vec<SessionSummary>,
    /// The begin of the next page; null on the last page
    #[prost(string, optional, tag = 5)]
    pub next: Option<String>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct SessionSummary {
    #[prost(string, tag = 1)]
    pub client_id: String,
    /// The protocol level of the client's last CONNECT: 3, 4 or 5
    #[prost(uint32, tag = 2)]
    pub protocol_level: u32,
    /// The node that has the client's connection
    #[prost(string, optional, tag = 3)]
    pub node: Option<String>,
    /// The time until the session expires, while its client is not connected
    #[prost(uint64, optional, tag = 4)]
    pub expires_in_milliseconds: Option<u64>,
    #[prost(uint64, tag = 5)]
    pub subscriptions: u64,
    #[prost(uint64, tag = 6)]
    pub queued_messages: u64,
    /// Open handshakes of messages to the client
    #[prost(uint64, tag = 7)]
    pub inflight: u64,
    /// Open handshakes of messages from the client
    #[prost(uint64, tag = 8)]
    pub unreleased: u64,
    #[prost(string, optional, tag = 9)]
    pub user: Option<String>,
    #[prost(uint64, tag = 10)]
    pub queued_bytes: u64,
    /// Messages dropped because the session's queue was full
    #[prost(uint64, tag = 11)]
    pub overflowed: u64,
    #[prost(message, optional, tag = 13)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Presence")]
    pub presence: Option<Presence>,
}

/// The client's connection or, while it is offline, its last one
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Presence {
    /// When it connected or left, in RFC 3339
    #[prost(string, optional, tag = 1)]
    pub since: Option<String>,
    /// The time from then until now
    #[prost(uint64, optional, tag = 2)]
    pub for_milliseconds: Option<u64>,
    /// Whether it was even earlier: the session is imported, or older than the cluster's record of such dates
    #[prost(bool, tag = 3)]
    pub earlier: bool,
    /// Why it left, as the event `disconnected` names it
    #[prost(string, optional, tag = 4)]
    pub reason: Option<String>,
    /// The same in words
    #[prost(string, optional, tag = 5)]
    pub why: Option<String>,
    /// Its IP address
    #[prost(string, optional, tag = 6)]
    pub address: Option<String>,
    /// The secret with which it has logged in: `current`, `old` or `ended`. Null unless it was one that the cluster stores
    #[prost(string, optional, tag = 7)]
    pub secret: Option<String>,
    /// The serial number of its certificate, in hexadecimal
    #[prost(string, optional, tag = 8)]
    pub certificate: Option<String>,
}

/// PUBLISH packets and their payload bytes, from the client and to it
#[derive(Clone, Copy, PartialEq, Eq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Traffic {
    #[prost(uint64, tag = 1)]
    pub messages_in: u64,
    #[prost(uint64, tag = 2)]
    pub bytes_in: u64,
    #[prost(uint64, tag = 3)]
    pub messages_out: u64,
    #[prost(uint64, tag = 4)]
    pub bytes_out: u64,
}

/// One session with its subscriptions and open handshakes
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GetSession {
    pub client_id: String,
}

/// The session
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Session {
    /// The log index of this state
    pub applied: u64,
    #[serde(flatten)]
    pub state: SessionState,
}

/// One session, or the log index at which there is none
#[derive(Clone, PartialEq, Message)]
pub struct FindSession {
    #[prost(string, tag = 3)]
    pub client_id: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct FoundSession {
    #[prost(string, tag = 2)]
    pub cluster_id: String,
    #[prost(uint64, tag = 3)]
    pub applied: u64,
    #[prost(message, optional, tag = 4)]
    pub state: Option<SessionState>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct SessionState {
    #[prost(string, tag = 1)]
    pub client_id: String,
    /// The protocol level of the client's last CONNECT: 3, 4 or 5
    #[prost(uint32, tag = 2)]
    pub protocol_level: u32,
    #[prost(message, optional, tag = 3)]
    pub connection: Option<Connection>,
    /// The Session Expiry Interval in seconds; 4294967295: never
    #[prost(uint32, tag = 4)]
    pub session_expiry: u32,
    /// The time until the session expires, while its client is not connected
    #[prost(uint64, optional, tag = 5)]
    pub expires_in_milliseconds: Option<u64>,
    #[prost(message, repeated, tag = 6)]
    pub subscriptions: Vec<Subscription>,
    #[prost(message, required, tag = 7)]
    pub queue: Queue,
    #[prost(message, repeated, tag = 8)]
    pub handshakes: Vec<Handshake>,
    /// An answer has a limited number of handshakes and subscriptions
    #[prost(uint64, tag = 9)]
    pub handshakes_left_out: u64,
    #[prost(uint64, tag = 10)]
    pub subscriptions_left_out: u64,
    #[prost(message, optional, tag = 11)]
    pub will: Option<Will>,
    #[prost(string, optional, tag = 12)]
    pub user: Option<String>,
    /// Present if the session belongs to no client: `link`, `stream`, `work queue`, or `list of refused messages` (dead letters)
    #[prost(string, optional, tag = 13)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// QoS 2 handshakes that the client has finished on a later connection than it received their message on. If its program had
    /// restarted, these messages may be lost
    #[prost(uint32, tag = 14)]
    #[serde(default)]
    pub resumed_handshakes: u32,
    /// Such handshakes that are still open. They take no place in the broker's window
    #[prost(uint32, tag = 15)]
    #[serde(default)]
    pub open_resumed_handshakes: u32,
    /// It did not answer the PUBRELs after a restore, a recovery or a promotion, and is served without them. Left out unless true
    #[prost(bool, tag = 18)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guessed_packet_ids: bool,
    /// Whether those fill the client's Receive Maximum, so that it gets no message at QoS 1 or 2
    #[prost(bool, tag = 16)]
    #[serde(default)]
    pub stuck: bool,
    /// Most open QoS 2 handshakes towards the client now; null unless its window follows it
    #[prost(uint32, optional, tag = 17)]
    #[serde(default)]
    pub qos2_window: Option<u32>,
    /// Present while messages that the client has published wait for room
    #[prost(message, optional, tag = 19)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<PublisherWait>,
    /// The publishers that wait for its queue, or for a shared subscription or work queue that it reads. Left out if there are none
    #[prost(message, repeated, tag = 20)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keeps_waiting: Vec<WaitingLine>,
    #[prost(message, optional, tag = 21)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Presence")]
    pub presence: Option<Presence>,
    /// Since the client has connected. Left out while it is offline, or if its node does not answer
    #[prost(message, optional, tag = 22)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Traffic")]
    pub traffic: Option<Traffic>,
    /// The messages per second that an operator has set for the client or its user, or `unlimited`
    #[prost(string, optional, tag = 23)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Connection {
    #[prost(uint64, tag = 1)]
    pub node_id: u64,
    #[prost(uint64, tag = 2)]
    pub boot: u64,
    #[prost(uint64, tag = 3)]
    pub serial: u64,
    #[prost(string, tag = 4)]
    pub node: String,
    /// The log index of its CONNECT
    #[prost(uint64, tag = 5)]
    pub since: u64,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Subscription {
    #[prost(string, tag = 1)]
    pub filter: String,
    #[prost(uint32, tag = 2)]
    pub qos: u32,
    #[prost(bool, tag = 3)]
    pub no_local: bool,
    #[prost(bool, tag = 4)]
    pub retain_as_published: bool,
    /// 0: none
    #[prost(uint32, tag = 5)]
    pub identifier: u32,
    /// The common queue of all members, if it is shared
    #[prost(message, optional, tag = 6)]
    pub share: Option<Share>,
    /// The subscription's next position in a stream, while it replays stored messages
    #[prost(uint64, optional, tag = 7)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<u64>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Share {
    #[prost(uint64, tag = 1)]
    pub members: u64,
    #[prost(uint64, tag = 2)]
    pub messages: u64,
    #[prost(uint64, tag = 3)]
    pub bytes: u64,
    #[prost(uint64, tag = 4)]
    pub overflowed: u64,
    /// Messages that no member will ever get, by reason, if there are any
    #[prost(btree_map = "string, uint64", tag = 5)]
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub undelivered: BTreeMap<String, u64>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Queue {
    #[prost(uint64, tag = 1)]
    pub messages: u64,
    #[prost(uint64, tag = 2)]
    pub bytes: u64,
    /// Messages that were not queued because of the limits
    #[prost(uint64, tag = 3)]
    pub overflowed: u64,
    /// Messages that the client will never get, by reason, if there are any
    #[prost(btree_map = "string, uint64", tag = 4)]
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub undelivered: BTreeMap<String, u64>,
    /// Waiting messages that are on disk only, if there are any
    #[prost(uint64, tag = 5)]
    #[serde(default, skip_serializing_if = "is_zero")]
    pub messages_on_disk: u64,
    #[prost(message, optional, tag = 6)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "QueueLimits")]
    pub limits: Option<QueueLimits>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[serde(into = "DirectedHandshake")]
pub struct Handshake {
    #[prost(uint32, tag = 1)]
    pub packet_id: u32,
    #[prost(enumeration = "Step", tag = 2)]
    #[serde(with = "Named::<Step>")]
    pub step: i32,
}

#[derive(Serialize, JsonSchema)]
struct DirectedHandshake {
    #[schemars(extend("enum" = ["from-client", "to-client"]))]
    direction: &'static str,
    packet_id: u32,
    step: Step,
}

impl From<Handshake> for DirectedHandshake {
    fn from(handshake: Handshake) -> Self {
        let (packet_id, step) = (handshake.packet_id, handshake.step());
        Self {
            direction: if step == Step::AwaitingPubrel { "from-client" } else { "to-client" },
            packet_id,
            step,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Step {
    Unknown = 0,
    AwaitingPubrel = 1,
    AwaitingPuback = 2,
    AwaitingPubrec = 3,
    AwaitingPubcomp = 4,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Will {
    #[prost(string, tag = 1)]
    pub topic: String,
    #[prost(uint32, tag = 2)]
    pub qos: u32,
    #[prost(bool, tag = 3)]
    pub retain: bool,
    /// The Will Delay Interval in seconds
    #[prost(uint32, tag = 4)]
    pub delay_interval: u32,
    /// While the client is not connected, the time until it is published
    #[prost(uint64, optional, tag = 5)]
    pub due_in_milliseconds: Option<u64>,
}

/// End a session with its subscriptions, queue and open handshakes. Its client is disconnected, and gets a new session when it connects
/// again
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct EndSession {
    #[prost(string, tag = 3)]
    pub client_id: String,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Ended {
    #[prost(bool, tag = 2)]
    pub ended: bool,
}

/// Subscriptions, by client id and filter. Those of links, streams and work queues are listed only for a topic or a stream. A page may be short or even empty although more pages follow
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListSubscriptions {
    /// Only subscriptions that match this topic
    #[prost(string, tag = 3)]
    #[schemars(pattern(grammar::TOPIC_OR_NONE))]
    pub topic: String,
    /// `next` of the page before; without it, the first page
    #[prost(string, tag = 4)]
    pub from: String,
    /// The number of items, 1000 at most. A search that takes over a second returns fewer, or none, with a next page
    #[prost(uint32, tag = 5)]
    pub limit: u32,
    /// Only subscriptions that read this stream
    #[prost(string, tag = 6)]
    pub stream: String,
}

/// A page
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Subscriptions {
    #[prost(string, tag = 2)]
    #[serde(skip)]
    pub cluster_id: String,
    /// The log index of this state
    #[prost(uint64, tag = 3)]
    pub applied: u64,
    #[prost(message, repeated, tag = 4)]
    pub subscriptions: Vec<SubscriptionOfClient>,
    /// The begin of the next page; null on the last page
    #[prost(string, optional, tag = 5)]
    pub next: Option<String>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct SubscriptionOfClient {
    #[prost(string, tag = 1)]
    pub client_id: String,
    /// The node that has the client's connection
    #[prost(string, optional, tag = 2)]
    pub node: Option<String>,
    #[prost(message, required, tag = 3)]
    #[serde(flatten)]
    pub subscription: Subscription,
    /// Whether the ACL lets it receive the topic of the request
    #[prost(message, optional, tag = 4)]
    pub access: Option<Decision>,
    /// Present if the session belongs to no client: `link`, `stream`, `work queue`, or `list of refused messages` (dead letters)
    #[prost(string, optional, tag = 5)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
}

/// Close a client's connection on any node. Its session stays, and the client may connect again
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct KickClient {
    pub client_id: String,
}

/// Close a client's connection if it is on this node; otherwise name the node that has it
#[derive(Clone, PartialEq, Message)]
pub struct KickHere {
    #[prost(string, tag = 3)]
    pub client_id: String,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Kick {
    #[prost(bool, tag = 2)]
    pub closed: bool,
    /// The node that has the client's connection
    #[prost(string, optional, tag = 3)]
    pub node: Option<String>,
}

/// Connections of clients on all nodes, by client id
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListConnections {
    #[serde(flatten)]
    pub of_each: ConnectionsHere,
}

/// Connections of clients on this node, by client id
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ConnectionsHere {
    /// `next` of the page before; without it, the first page
    #[prost(string, tag = 3)]
    pub from: String,
    /// The number of items, 1000 at most
    #[prost(uint32, tag = 4)]
    pub limit: u32,
    /// A part of the address
    #[prost(string, tag = 5)]
    pub address: String,
    /// A whole client id
    #[prost(string, tag = 6)]
    pub client_id: String,
    /// Only connections that are blocked or have dropped messages
    #[prost(bool, tag = 7)]
    pub slow: bool,
    /// Only the busiest connections, in one page: by the messages or bytes of one second, and then by those since they connected
    #[prost(enumeration = "Busiest", tag = 8)]
    #[serde(skip_serializing_if = "is_unsorted", with = "Named::<Busiest>")]
    pub sort: i32,
    /// Only client ids that begin with this
    #[prost(string, tag = 9)]
    #[serde(skip)]
    pub prefix: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Busiest {
    #[serde(skip)]
    Unsorted = 0,
    In = 1,
    Out = 2,
    BytesIn = 3,
    BytesOut = 4,
}

impl Busiest {
    /// What a connection is sorted by, the lowest first.
    #[must_use]
    pub fn rank(self, per_second: Traffic, total: Traffic) -> std::cmp::Reverse<[u64; 2]> {
        std::cmp::Reverse([per_second, total].map(|traffic| match self {
            Self::Unsorted => 0,
            Self::In => traffic.messages_in,
            Self::Out => traffic.messages_out,
            Self::BytesIn => traffic.bytes_in,
            Self::BytesOut => traffic.bytes_out,
        }))
    }
}

/// A page
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Connections {
    #[prost(message, repeated, tag = 2)]
    pub connections: Vec<ConnectionSummary>,
    /// Nodes whose connections are missing
    #[prost(string, repeated, tag = 3)]
    pub silent_nodes: Vec<String>,
    /// The begin of the next page; null on the last page
    #[prost(string, optional, tag = 4)]
    pub next: Option<String>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct ConnectionSummary {
    #[prost(string, tag = 1)]
    pub client_id: String,
    #[prost(string, tag = 2)]
    pub address: String,
    #[prost(string, tag = 3)]
    pub node: String,
    /// The connection's socket accepts no more bytes
    #[prost(bool, tag = 4)]
    pub blocked: bool,
    #[prost(uint64, tag = 5)]
    pub unsent_packets: u64,
    /// QoS 0 messages for which it had no room
    #[prost(uint64, tag = 6)]
    pub dropped: u64,
    /// Since it has connected
    #[prost(message, optional, tag = 7)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Traffic")]
    pub traffic: Option<Traffic>,
    /// Only in a sorted list
    #[prost(message, optional, tag = 8)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Traffic")]
    pub per_second: Option<Traffic>,
}

/// The packets between one client and this node, from now on
#[derive(Clone, PartialEq, Message)]
pub struct TraceHere {
    #[prost(string, tag = 3)]
    pub client_id: String,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct TracedPacket {
    /// Milliseconds since 1970
    #[prost(uint64, tag = 1)]
    pub at: u64,
    #[prost(string, tag = 2)]
    pub text: String,
    /// Lines left out before this one
    #[prost(uint64, tag = 3)]
    pub left_out: u64,
}
