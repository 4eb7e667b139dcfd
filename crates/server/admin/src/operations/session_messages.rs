//! Admin operations that list the queued messages and the open handshakes of one session, and the queue of a shared subscription.

use serde_json::Value;

use super::prelude::*;
use super::sessions::{Step, Traffic};
use super::waiting::HeldMessages;
use crate::described::Message as MessageJson;

operations! {
    ListQueued => QueuedMessages: route(GET, "/sessions/{client_id}/queue", Reads).or_in_query().for_tenants().within(ALL_TIMEOUT).refuses(404).refuses(409);
    ListHandshakes => OpenHandshakes: route(GET, "/sessions/{client_id}/handshakes", Reads).or_in_query().within(ALL_TIMEOUT).refuses(404);
    GetInFlight => InFlight: route(GET, "/sessions/{client_id}/in-flight", Reads).or_in_query().within(ALL_TIMEOUT).refuses(404);
    ListSharedQueue => QueuedMessages: route(GET, "/subscriptions/queue", Reads).within(ALL_TIMEOUT).refuses(404).refuses(409);
    ConnectionReportHere => ConnectionReport: between_nodes("connectionReportHere", Reads);
}

/// The messages in the queue of a session, in the order of delivery. Listing them does not remove them
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListQueued {
    pub client_id: String,
    /// `next` of the page before, or the position of a message; without it, the first page
    #[serde(default)]
    pub from: u64,
    /// The number of items, 1000 at most. A page ends early after 1 MiB of messages, or after a second
    #[serde(default)]
    pub limit: u32,
    /// Whether to return whole payloads, instead of their first 512 bytes
    #[serde(default)]
    pub whole: bool,
}

/// The messages that wait for a free member of a shared subscription, in the order of delivery. Listing them does not remove them
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListSharedQueue {
    /// The whole filter, as `$share/workers/plant/#`
    pub filter: String,
    /// Whether to list the messages that members have left unacknowledged, instead of the queue. They are sent first
    pub returned: bool,
    /// `next` of the page before, or the position of a message; without it, the first page
    pub from: u64,
    /// The number of items, 1000 at most. A page ends early after 1 MiB of messages, or after a second
    pub limit: u32,
    /// Whether to return whole payloads, instead of their first 512 bytes
    pub whole: bool,
}

/// A page
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct QueuedMessages {
    /// The number of messages in the whole queue
    pub total: u64,
    /// The number of subscriptions that are still to get retained or stream messages. Those are read when they are sent, and are not listed
    pub replays: u64,
    pub messages: Vec<QueuedMessage>,
    /// For a withdrawal, so that it spares messages that have come after this page was read
    #[serde(default)]
    pub seen: u64,
    /// The start of the next page; null on the last page
    pub next: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct QueuedMessage {
    /// Positions ascend within a queue, and may have gaps
    pub position: u64,
    /// The QoS of the delivery
    pub qos: u8,
    /// The size of topic, properties and payload
    pub bytes: u32,
    /// Whether the message is in the part of the queue that is on disk only
    pub on_disk: bool,
    pub expires_in_milliseconds: Option<u64>,
    /// The message as it was published, unless it is omitted
    #[schemars(with = "Option<MessageJson>")]
    pub message: Option<Value>,
    /// The size of the whole payload, unless the message is omitted
    pub payload_bytes: Option<u64>,
    pub omitted: Option<Omitted>,
}

/// Why a message or topic is not shown: the ACL denies it to `console:NAME`, the message has more than 1 MiB, or it cannot be read now
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Omitted {
    Denied,
    TooLarge,
    Unavailable,
}

/// The unfinished QoS 1 and 2 handshakes of a session, with their topics and ages. Messages from the client are listed before messages to
/// the client
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListHandshakes {
    pub client_id: String,
    /// `next` of the page before, which is the number of handshakes to skip
    #[serde(default)]
    pub from: u32,
    /// The number of items, 1000 at most. A page ends early after 1 MiB of messages, or after a second
    #[serde(default)]
    pub limit: u32,
}

/// A page
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct OpenHandshakes {
    /// The number of handshakes on all pages
    pub total: u64,
    pub handshakes: Vec<OpenHandshake>,
    /// The start of the next page; null on the last page
    pub next: Option<u64>,
    /// The client's connection, which is the source of all ages. Null if there is none, or if its node does not report it
    pub connection: Option<ConnectionTimes>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct OpenHandshake {
    pub packet_id: u16,
    pub direction: Direction,
    pub step: Step,
    /// Null if it is omitted. After PUBREC only the connection that carried the PUBLISH knows the topic
    pub topic: Option<String>,
    pub omitted: Option<Omitted>,
    /// The time since its PUBLISH; null if that is not known
    pub age_milliseconds: Option<u64>,
    /// Whether the handshake may be older than its age says, because it was repeated or resumed
    pub age_is_minimum: bool,
    /// A message to the client with the first 512 bytes of its payload, until PUBACK or PUBREC. Left out above 32 KiB
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "MessageJson")]
    pub message: Option<Value>,
}

/// A message that was sent to a client, and still awaits its PUBACK or PUBREC
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct GetInFlight {
    pub client_id: String,
    #[serde(default)]
    pub packet_id: u32,
}

/// The message
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct InFlight {
    /// The whole message as it was published, unless it is omitted
    #[schemars(with = "Option<MessageJson>")]
    pub message: Option<Value>,
    pub omitted: Option<Omitted>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Direction {
    FromClient,
    ToClient,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ConnectionTimes {
    /// The time since CONNACK
    pub age_milliseconds: u64,
    /// The Keep Alive in force; 0 if it is off
    pub keep_alive_seconds: u64,
}

/// What one connection of this node knows beyond the replicated state
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConnectionReportHere {
    pub boot: u64,
    pub serial: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ConnectionReport {
    pub times: ConnectionTimes,
    pub handshakes: Vec<ReportedHandshake>,
    /// Present while the client's messages wait for room
    #[serde(default)]
    pub held: Option<HeldMessages>,
    #[serde(default)]
    pub traffic: Option<Traffic>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ReportedHandshake {
    pub direction: Direction,
    pub packet_id: u16,
    pub topic: Option<String>,
    pub age_milliseconds: u64,
    pub age_is_minimum: bool,
}
