//! Publishers that wait for room. The answers about the backlog and about a session contain these types.

use super::backlog::ReceiverKind;
use super::prelude::*;

/// What has no room for a message
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Obstacle {
    /// `queue`, `retained`, `delayed`, `disk` or `idempotency-keys`
    #[prost(string, tag = 1)]
    pub kind: String,
    /// Present if it is a queue
    #[prost(message, optional, tag = 2)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueOwner>,
    /// The limit that is reached, as the metric `quartet_cluster_limits_reached_total` names it. Left out for idempotency keys
    #[prost(string, optional, tag = 3)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<String>,
    /// The same in words for people. They may change between releases
    #[prost(string, tag = 4)]
    pub text: String,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct QueueOwner {
    #[prost(enumeration = "ReceiverKind", tag = 1)]
    #[serde(with = "Named::<ReceiverKind>")]
    pub kind: i32,
    /// As in the list of the longest queues, but cut after 200 characters
    #[prost(string, tag = 2)]
    pub name: String,
}

/// The publishers that wait for the same room
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct WaitingLine {
    #[prost(message, required, tag = 1)]
    pub waits_for: Obstacle,
    #[prost(uint64, tag = 2)]
    pub publishers: u64,
    /// The client ids of the first five, cut after 200 characters. A link is `$link/NAME`
    #[prost(string, repeated, tag = 3)]
    pub first: Vec<String>,
    /// How long the message of the first has waited
    #[prost(uint64, tag = 4)]
    pub waited_milliseconds: u64,
}

/// The messages of one publisher that wait for room. They are not acknowledged, so the publisher still has them
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct PublisherWait {
    /// Null before behaviour 9, which does not record it
    #[prost(message, optional, tag = 1)]
    pub waits_for: Option<Obstacle>,
    /// The topic of the first message; null before behaviour 9, or if the ACL hides it
    #[prost(string, optional, tag = 2)]
    pub topic: Option<String>,
    /// How long the first message has waited
    #[prost(uint64, tag = 3)]
    pub waited_milliseconds: u64,
    /// Null if the client's node does not report it
    #[prost(message, optional, tag = 4)]
    pub held: Option<HeldMessages>,
}

/// What the node of a client holds for it
#[derive(Clone, Copy, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct HeldMessages {
    #[prost(uint64, tag = 1)]
    pub messages: u64,
    /// The memory that they take
    #[prost(uint64, tag = 2)]
    pub bytes: u64,
    /// The time since they began to wait, or since one of them last got in
    #[prost(uint64, tag = 3)]
    pub still_milliseconds: u64,
    /// Whether the node can hold no more, and leaves the client's further packets unread
    #[prost(bool, tag = 4)]
    pub is_unread: bool,
}
