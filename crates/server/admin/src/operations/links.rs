//! Admin operations on links (bridges to other systems) and their dead letters.

use serde::Serializer;
use serde_json::Value;

use super::backlog::QueueLimits;
use super::prelude::*;
use crate::described::{LinkDefinition, Message as MessageJson};
use crate::grammar;

/// The timeout for testing a link and retrying its dead letters. It is longer than the node's own wait for the target.
const LINK_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(25);

operations! {
    ListLinks => Links: route(GET, "/links", Reads).within(ALL_TIMEOUT);
    GetLink => Link: route(GET, "/links/{name}", Reads).within(ALL_TIMEOUT).refuses(404);
    ListRefused => RefusedMessages: route(GET, "/links/{name}/refused", Reads).within(ALL_TIMEOUT).refuses(404);
    DismissLosses => ChangedLink: route(POST, "/links/{name}/dismiss", Harmless).refuses(404).refuses(409)
        .audited(|it| Some(("link dismiss", it.name.clone())));
    TestLink => LinkTested: route(POST, "/links/{name}/test", Harmless).within(LINK_TIMEOUT).refuses(404);
    AskRebirth => RebirthAsked: route(POST, "/sparkplug/rebirth", Harmless).refuses(409)
        .audited(|it| Some(("link rebirth", it.edge_node.clone())));
    LinksHere => Links: call("Links", Reads);

    @planned
    PutLink => ChangedLink: route(PUT, "/links/{name}", Costly).takes_back::<Link>().gives_if(201, "The link is new", |link: &ChangedLink| link.added)
        .audited(|it: &Self| Some(("link add", it.name.clone())));
    PatchLink => ChangedLink: route(PATCH, "/links/{name}", Costly).takes_back::<Link>().refuses(404).refuses(409)
        .audited(|it: &Self| Some(("link change", it.name.clone())));
    RenameLink => ChangedLink: route(POST, "/links/{name}/rename", Harmless).refuses(404).refuses(409)
        .audited(|it: &Self| Some(("link rename", format!("{} {}", it.name, it.to))));
    RemoveLink => ChangedLink: route(DELETE, "/links/{name}", Costly)
        .audited(|it: &Self| Some(("link remove", it.name.clone())));
    PauseLink => ChangedLink: route(POST, "/links/{name}/pause", Harmless)
        .audited(|it: &Self| Some(("link pause", it.name.clone())));
    ResumeLink => ChangedLink: route(POST, "/links/{name}/resume", Harmless)
        .audited(|it: &Self| Some(("link resume", it.name.clone())));
    RetryRefused => Retried: route(POST, "/links/{name}/retry", Costly).within(LINK_TIMEOUT).refuses(404).refuses(409)
        .audited(|it: &Self| Some(("link retry", it.name.clone())));
    ClearRefused => Cleared: route(DELETE, "/links/{name}/refused", Costly).refuses(404).refuses(409)
        .audited(|it: &Self| Some(("link refused --clear", it.name.clone())));
    SkipMessages => ChangedLink: route(POST, "/links/{name}/skip", Costly).refuses(404).refuses(409)
        .audited(|it: &Self| Some(("link skip", it.name.clone())));
    ChangeLink => ChangedLink: call("ChangeLink", Costly)
        .audited(|it: &Self| Some((it.action().command(), it.name.clone())));
}

/// All links
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListLinks {}

/// All links as this node has applied them, with the progress of those that it runs
#[derive(Clone, PartialEq, Message)]
pub struct LinksHere {}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Links {
    #[prost(string, tag = 2)]
    #[serde(skip)]
    pub cluster_id: String,
    #[prost(uint64, tag = 3)]
    #[serde(skip)]
    pub applied: u64,
    /// The links, sorted by name
    #[prost(message, repeated, tag = 4)]
    pub links: Vec<Link>,
}

/// One link
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GetLink {
    pub name: String,
}

/// The link
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct Link {
    #[prost(string, tag = 1)]
    pub name: String,
    #[prost(string, tag = 2)]
    #[serde(with = "Embedded::<LinkDefinition>")]
    pub definition: String,
    /// The name of its positions at the target
    #[prost(string, tag = 3)]
    pub stream: String,
    #[prost(enumeration = "LinkState", tag = 4)]
    #[serde(with = "Named::<LinkState>")]
    pub state: i32,
    /// The node that runs it
    #[prost(string, optional, tag = 5)]
    pub node: Option<String>,
    /// Messages that the target has acknowledged
    #[prost(uint64, tag = 6)]
    pub position: u64,
    #[prost(uint64, tag = 7)]
    pub waiting_messages: u64,
    #[prost(uint64, tag = 8)]
    pub waiting_bytes: u64,
    /// The age of the oldest waiting message
    #[prost(uint64, optional, tag = 9)]
    pub oldest_milliseconds: Option<u64>,
    /// Messages dropped because the link's queue was full
    #[prost(uint64, tag = 10)]
    pub dropped: u64,
    #[prost(double, tag = 11)]
    #[serde(serialize_with = "tenths")]
    pub messages_per_second: f64,
    /// Messages that the target has refused since this node took the link
    #[prost(uint64, tag = 12)]
    pub refused: u64,
    #[prost(string, optional, tag = 13)]
    pub last_error: Option<String>,
    #[prost(uint64, optional, tag = 14)]
    pub last_error_milliseconds_ago: Option<u64>,
    /// Waiting messages that are on disk only
    #[prost(uint64, tag = 15)]
    #[serde(default)]
    pub messages_on_disk: u64,
    #[prost(message, optional, tag = 16)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "QueueLimits")]
    pub limits: Option<QueueLimits>,
    /// The number of dead letters that the link keeps
    #[prost(uint64, tag = 17)]
    #[serde(default)]
    #[serde(rename = "set_aside")]
    pub dead_letters: u64,
    /// Messages that expired in its queue
    #[prost(uint64, tag = 18)]
    #[serde(default)]
    pub expired: u64,
    /// Messages that the link's definition has filtered out since this node took over the link
    #[prost(uint64, tag = 19)]
    #[serde(default)]
    pub filtered: u64,
    /// Messages that the link's target or source has lost since the last dismissal
    #[prost(uint64, tag = 20)]
    #[serde(default)]
    pub lost: u64,
    /// The last of these losses
    #[prost(string, optional, tag = 21)]
    #[serde(default)]
    pub last_loss: Option<String>,
    /// For a link from Kafka: the waiting records of the partition that has a problem, or else of the one that lags most
    #[prost(message, optional, tag = 22)]
    #[serde(default)]
    pub stands_at: Option<KafkaPlace>,
    /// The tenants whose messages wait while the link goes on for the others. The link's totals include them
    #[prost(message, repeated, tag = 23)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub side_queues: Vec<SideQueue>,
    /// For a link to another broker: what that broker has granted, in words
    #[prost(string, optional, tag = 24)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms: Option<String>,
    /// Where that gives messages less than the link's definition asks for
    #[prost(string, optional, tag = 25)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shortfall: Option<String>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct SideQueue {
    #[prost(string, tag = 1)]
    pub tenant: String,
    #[prost(uint64, tag = 2)]
    pub waiting_messages: u64,
    #[prost(uint64, tag = 3)]
    pub waiting_bytes: u64,
    #[prost(uint64, optional, tag = 4)]
    pub oldest_milliseconds: Option<u64>,
    #[prost(string, optional, tag = 5)]
    pub last_error: Option<String>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct KafkaPlace {
    #[prost(string, tag = 1)]
    pub topic: String,
    #[prost(uint32, tag = 2)]
    pub partition: u32,
    #[prost(uint64, tag = 3)]
    pub offset: u64,
    #[prost(uint64, tag = 4)]
    pub waiting: u64,
}

fn tenths<S: Serializer>(number: &f64, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_f64((number * 10.0).round() / 10.0)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum LinkState {
    // It runs on another node.
    Unknown = 0,
    Paused = 1,
    // No node has taken it yet, or its node makes the first attempt.
    Starting = 2,
    Running = 3,
    Failing = 4,
}

/// Add a link, or replace its definition
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PutLink {
    #[schemars(pattern(grammar::NAME))]
    pub name: String,
    #[serde(with = "Embedded::<LinkDefinition>")]
    pub body: String,
}

/// Change some fields of a link's definition, and keep the others
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PatchLink {
    pub name: String,
    /// Fields of the definition; null removes one. `add` and `remove` change single items of lists, as in
    /// `{"add": {"filters": ["returns/#"]}, "remove": {"columns": ["celsius"]}}`
    pub body: serde_json::Map<String, Value>,
}

/// Rename a link. It keeps its messages, its position and its keys. Towards its target, it keeps using its original name
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RenameLink {
    pub name: String,
    /// The new name
    #[schemars(pattern(grammar::NAME))]
    pub to: String,
}

/// Remove a link
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemoveLink {
    pub name: String,
}

/// Pause a link. Its messages are queued meanwhile
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PauseLink {
    pub name: String,
}

/// Let a paused link continue
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ResumeLink {
    pub name: String,
}

/// The dead letters of a link, oldest first
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListRefused {
    pub name: String,
    /// `next` of the page before; without it, the first page
    #[serde(default)]
    pub from: u64,
    /// About so many items: 100 by default, and 1000 at most
    #[serde(default)]
    pub limit: u32,
    /// Show up to 2 MiB of a payload, and not only 1,024 bytes. A page then has one item
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub whole: bool,
}

/// A page
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RefusedMessages {
    /// On all pages
    pub total: u64,
    pub messages: Vec<RefusedMessage>,
    /// The begin of the next page; null on the last page
    pub next: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RefusedMessage {
    /// The position that it had, or its offset in Kafka
    pub position: u64,
    /// When the message was published, in milliseconds since 1970
    pub time: u64,
    /// `refused` by the target, `unreadable` for the link's definition, `skipped` by an operator, or `incoming` from another broker
    pub reason: String,
    /// The answer of the target, or the link's own words
    pub answer: String,
    pub client_id: Option<String>,
    pub user: Option<String>,
    /// The size of the whole payload
    pub payload_bytes: u64,
    /// With the first 1024 bytes of its payload, and with its properties if they are no longer
    #[serde(with = "Embedded::<MessageJson>")]
    pub message: String,
}

/// Delete the dead letters of a link
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClearRefused {
    pub name: String,
}

/// The result of deleting dead letters
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Cleared {
    pub dropped: u64,
}

/// Queue the dead letters of a link again, oldest first and at most 10,000. They get new positions
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RetryRefused {
    pub name: String,
    /// The maximum number of dead letters to retry. A dry run plans them all, also beyond 10,000
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
}

/// The result of queueing dead letters again
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Retried {
    pub retried: u64,
    /// Why the retry stopped early
    pub stopped: Option<String>,
}

/// Skip the message at a link's current position, and move it to the dead-letter queue
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SkipMessages {
    pub name: String,
    /// The number of positions to skip. The default is one
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// Skip in the side queue of this tenant
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
}

/// Clear the alarm about messages that a link's target or source has lost
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DismissLosses {
    pub name: String,
}

/// Ask a Sparkplug edge node to resend its birth messages
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AskRebirth {
    /// GROUP/NODE, or TENANT/GROUP/NODE
    #[schemars(pattern(r"^[^/+#]+(/[^/+#]+){1,2}$"))]
    pub edge_node: String,
}

/// The request is published
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RebirthAsked {
    /// The topic of the command
    pub topic: String,
}

/// Check a link's target from this node, and show what a message would become. Nothing is written
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TestLink {
    pub name: String,
    pub body: LinkTest,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LinkTest {
    /// In place of the link's own. The link need not exist then
    #[schemars(with = "Option<LinkDefinition>")]
    pub definition: Option<Value>,
    #[schemars(with = "Option<MessageJson>")]
    pub message: Option<Value>,
    /// The client id of the message's publisher
    pub client_id: Option<String>,
    pub user: Option<String>,
    /// Log in even if that sends a secret to another machine without TLS
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// The result
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LinkTested {
    pub target_works: bool,
    /// What was found there, or why it cannot be used
    pub target: String,
    /// Whether the link would get the message
    pub matches_filters: bool,
    /// Why the message would become a dead letter
    pub refused: Option<String>,
    /// The rows, records, requests or messages that it would become
    pub outputs: Vec<Value>,
}

/// Add, change or remove a link. Any node accepts this, and answers once it has applied the change
#[derive(Clone, PartialEq, Message)]
pub struct ChangeLink {
    #[prost(string, tag = 3)]
    pub name: String,
    #[prost(enumeration = "LinkAction", tag = 4)]
    pub action: i32,
    /// JSON, to add or replace
    #[prost(string, tag = 5)]
    pub definition: String,
    // Tag 6 is taken: commands of 0.8.0 repeat their `--force` there.
}

impl LinkAction {
    fn command(self) -> &'static str {
        match self {
            Self::Unknown | Self::Add | Self::Replace => "link add",
            Self::Pause => "link pause",
            Self::Resume => "link resume",
            Self::Remove => "link remove",
        }
    }
}

impl ChangeLink {
    pub fn new(name: String, action: LinkAction) -> Self {
        Self { name, action: action.into(), ..Self::default() }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
pub enum LinkAction {
    Unknown = 0,
    /// Refused if the link exists with another definition
    Add = 1,
    /// Adds the link, or replaces its definition
    Replace = 2,
    Pause = 3,
    Resume = 4,
    Remove = 5,
}

// The answer to a change of a link: the link after the change or, if it was removed, before the removal.
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct ChangedLink {
    #[prost(message, required, tag = 2)]
    pub link: Link,
    #[prost(bool, tag = 3)]
    #[serde(skip)]
    pub added: bool,
}
