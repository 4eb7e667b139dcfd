//! Admin operations on the backlog (the messages that wait on disk): its disk budget, its largest queues, and the limits of individual
//! queues.

use serde::Deserializer;

use super::prelude::*;
use super::waiting::WaitingLine;
use crate::grammar;

operations! {
    GetBacklog => Backlog: route(GET, "/backlog", Reads).within(ALL_TIMEOUT);
    ListQueueRules => QueueRules: route(GET, "/backlog/limits", Reads);

    @planned
    ChangeQueueRule => QueueRule: route(PATCH, "/backlog/limits/{holder}/{name}", Costly).takes_back::<QueueLimits>().takes_back::<QueueRule>().or_in_query().refuses(404).refuses(409)
        .audited(|it: &Self| Some(("backlog limit", format!("{} {} {}", crate::name_of(it.holder), it.name, serde_json::json!(it.body)))));
    RemoveQueueRule => QueueRule: route(DELETE, "/backlog/limits/{holder}/{name}", Costly).or_in_query().refuses(404).refuses(409)
        .audited(|it: &Self| Some(("backlog limit", format!("{} {} default", crate::name_of(it.holder), it.name))));
}

/// The disk budget for queued messages, the time until it is used up, and the longest queues
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GetBacklog {}

/// The backlog. Rates are those that this node has seen lately
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Backlog {
    /// A message for many receivers counts once
    #[prost(uint64, tag = 1)]
    pub used_bytes: u64,
    /// null: there is no budget
    #[prost(uint64, optional, tag = 2)]
    pub budget_bytes: Option<u64>,
    /// Present if the budget is a share of a disk, and not the setting backlog_budget
    #[prost(message, optional, tag = 3)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget_disk: Option<BudgetDisk>,
    /// In all queues, in memory and on disk
    #[prost(uint64, tag = 4)]
    pub messages: u64,
    #[prost(uint64, tag = 5)]
    pub messages_on_disk: u64,
    /// Below 0 while it shrinks
    #[prost(sint64, tag = 6)]
    pub bytes_per_second: i64,
    /// Until the budget stops the longest queue, at the present rate; 0: it does; null: no end is in sight
    #[prost(uint64, optional, tag = 7)]
    pub lasts_milliseconds: Option<u64>,
    /// The longest first. `GET /backlog` adds full queues, however short they are
    #[prost(message, repeated, tag = 8)]
    pub queues: Vec<LongQueue>,
    /// The streams and the users' delayed messages that are among the largest owners
    #[prost(message, repeated, tag = 9)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<LongQueue>,
    /// The publishers that wait for room, if there are any
    #[prost(uint64, tag = 10)]
    #[serde(default, skip_serializing_if = "is_zero")]
    pub waiting_publishers: u64,
    /// What they wait for: at most ten lines, the oldest first
    #[prost(message, repeated, tag = 11)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting_lines: Vec<WaitingLine>,
}

impl Backlog {
    /// The owners of every kind, the largest first. They come in two lists, as 0.8.0 sends them.
    #[must_use]
    pub fn owners(&self) -> Vec<&LongQueue> {
        let mut all = Vec::from_iter(self.queues.iter().chain(&self.others));
        all.sort_by_key(|owner| std::cmp::Reverse(owner.bytes));
        all
    }
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct BudgetDisk {
    /// The node that had the least room when the budget was found, or last rose
    #[prost(string, tag = 1)]
    pub node: String,
    /// What backlogs could use there then, above its reserve
    #[prost(uint64, tag = 2)]
    pub room_bytes: u64,
    /// The setting backlog_disk_percent
    #[prost(uint32, tag = 3)]
    pub percent: u32,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct LongQueue {
    #[prost(enumeration = "ReceiverKind", tag = 1)]
    #[serde(with = "Named::<ReceiverKind>")]
    pub kind: i32,
    /// A client id, the name of a link, stream or work queue, the filter of a shared subscription, or the user of delayed messages
    #[prost(string, tag = 2)]
    pub name: String,
    #[prost(uint64, tag = 3)]
    pub messages: u64,
    #[prost(uint64, tag = 4)]
    pub bytes: u64,
    #[prost(uint64, tag = 5)]
    pub messages_on_disk: u64,
    #[prost(message, required, tag = 6)]
    pub limits: QueueLimits,
    /// Below 0 while it shrinks
    #[prost(sint64, tag = 7)]
    pub bytes_per_second: i64,
    /// Until it reaches a limit of its own or the budget, at the present rate; 0: it has; null: no end is in sight
    #[prost(uint64, optional, tag = 8)]
    pub lasts_milliseconds: Option<u64>,
}

#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Enumeration, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum ReceiverKind {
    Session = 0,
    Link = 1,
    SharedSubscription = 2,
    WorkQueue = 3,
    Stream = 4,
    Delayed = 5,
}

/// The limits in force for one queue; null: unlimited
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize, JsonSchema)]
pub struct QueueLimits {
    #[prost(uint64, optional, tag = 1)]
    pub messages: Option<u64>,
    #[prost(uint64, optional, tag = 2)]
    pub bytes: Option<u64>,
    #[prost(uint32, optional, tag = 3)]
    pub age_seconds: Option<u32>,
    /// keep, drop-newest, drop-oldest or refuse
    #[prost(string, tag = 4)]
    pub when_full: String,
}

/// The limits that are set for single users, sessions and links
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListQueueRules {}

/// The limits
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct QueueRules {
    pub limits: Vec<QueueRule>,
}

/// The limits of one user, session or link
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct QueueRule {
    pub holder: Holder,
    pub name: String,
    #[serde(flatten)]
    pub values: RuleValues,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Holder {
    User,
    Session,
    Link,
    Queue,
}

/// Values are written as those of settings. In a change, `default` removes one, and null leaves it as it is. In an answer, null is not set
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(inline)]
pub struct RuleValues {
    /// A number, or `unlimited`
    #[serde(deserialize_with = "text")]
    #[schemars(pattern(grammar::LIMIT_COUNT))]
    pub messages: Option<String>,
    /// A size such as `10 GiB`, or `unlimited`
    #[serde(deserialize_with = "text")]
    #[schemars(pattern(grammar::LIMIT_SIZE))]
    pub bytes: Option<String>,
    /// A span such as `7d`, or `never`
    #[serde(deserialize_with = "text")]
    #[schemars(pattern(grammar::LIMIT_AGE))]
    pub age: Option<String>,
    /// `keep`, `drop-newest` or `drop-oldest`
    #[serde(deserialize_with = "text")]
    #[schemars(pattern(grammar::WHEN_FULL))]
    pub when_full: Option<String>,
    /// For a user or a session: the messages that each connection may publish in a second, or `unlimited`. Left out if it is not set
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::LIMIT_COUNT))]
    pub rate: Option<String>,
}

/// A misspelt limit must not pass for a change that was made.
fn only_known<'de, D: Deserializer<'de>>(from: D) -> Result<RuleValues, D::Error> {
    const FIELDS: &[&str] = &["messages", "bytes", "age", "when_full", "rate"];
    let fields = serde_json::Map::deserialize(from)?;
    match fields.keys().find(|name| !FIELDS.contains(&name.as_str())) {
        Some(name) => Err(serde::de::Error::unknown_field(name, FIELDS)),
        None => serde_json::from_value(fields.into()).map_err(serde::de::Error::custom),
    }
}

/// Set limits for the queues of a user, or for the queue of a session or link. Limits that the request does not name are kept
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangeQueueRule {
    pub holder: Holder,
    /// The name of the user, link or work queue, or the client id
    pub name: String,
    #[serde(deserialize_with = "only_known")]
    pub body: RuleValues,
}

/// Remove all limits of a user, session or link. The cluster settings then apply to it again
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemoveQueueRule {
    pub holder: Holder,
    /// The name of the user, link or work queue, or the client id
    pub name: String,
}
