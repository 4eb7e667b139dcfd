//! Admin operations that show what clients publish: the topic tree, and the message rates of the last hour.

use super::prelude::*;
use super::retained::RetainedSummary;
use crate::grammar;

operations! {
    ListTopics => Topics: route(GET, "/topics", Reads).within(ALL_TIMEOUT);
    ListTopicTree => TopicTree: route(GET, "/topics/tree", Reads).within(ALL_TIMEOUT);
    CountTopics => TopicCounts: route(GET, "/topics/counts", Reads).within(ALL_TIMEOUT);
    GetLastMessage => LastMessage: route(GET, "/topics/last", Reads).within(ALL_TIMEOUT).refuses(404);
    GetRates => Rates: route(GET, "/rates", Reads).within(ALL_TIMEOUT);
    TopicsHere => Topics: between_nodes("topicsHere", Reads);
    TopicTreeHere => TopicTree: between_nodes("topicTreeHere", Reads);
    TopicNamesHere => TopicNames: between_nodes("topicNamesHere", Reads);
    LastMessageHere => Option<LastMessage>: between_nodes("lastMessageHere", Reads);
    RatesHere => Rates: between_nodes("ratesHere", Reads);
}

/// Most branches of one answer.
pub const BRANCHES: usize = 200;

/// The branches with the most published messages, at one level of the topic tree. The rates are estimates
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListTopics {
    /// The levels above, with their last slash, as `plant/hall-2/`. Empty: the first level
    #[schemars(pattern(grammar::PREFIX))]
    pub prefix: String,
}

/// Like `ListTopics`, for the clients of this node. `busiest` has every branch with at least 1% of the node's messages
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TopicsHere {
    pub prefix: String,
}

/// One level
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Topics {
    /// The message rate of all topics together
    pub messages_per_second: f64,
    /// The busiest first, 200 at most
    pub branches: Vec<Branch>,
    /// Whether this level may have more branches than are listed
    pub has_more: bool,
    /// The deepest branches of the whole tree that have a twentieth of all messages
    pub busiest: Vec<Branch>,
    /// Nodes whose clients are missing
    pub silent_nodes: Vec<String>,
}

/// A topic, and all below it
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Branch {
    pub path: String,
    /// Averages over about half a minute
    pub messages_per_second: f64,
    pub bytes_per_second: f64,
    pub has_branches: bool,
    /// The last message on this very topic. Of a very busy client it is a recent one
    pub last: Option<LastValue>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct LastValue {
    pub milliseconds_ago: u64,
    pub payload_bytes: u64,
    /// The start of the payload; null if it is not text, or if the ACL denies it to `console:NAME`
    pub text: Option<String>,
    /// Why no subscriber gets this message; absent if the cluster has accepted it, or has not answered yet
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_published: Option<NotPublished>,
    /// Whether it was published with RETAIN
    #[serde(default)]
    pub retain: bool,
}

/// The cluster has refused the message, or its idempotency key shows that it repeats an earlier one (seen only with MQTT 5.0)
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum NotPublished {
    Refused,
    Repeated,
}

/// One level of the topic tree sorted by name, or the results of a search in the tree. The answer includes retained and last published
/// values. Topics that the ACL denies to `console:NAME` are left out
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListTopicTree {
    /// The levels above, with their last slash, as `plant/hall-2/`. Empty: the first level
    #[schemars(pattern(grammar::PREFIX))]
    pub prefix: String,
    /// A part of a topic in any case, or a filter with wildcards; 256 bytes at most. The answer then has topics of all depths
    pub search: String,
    /// `next` of the page before; without it, the first page
    pub from: String,
    /// The number of items, 1000 at most. After a second a page ends with fewer, or none. The next page may then repeat its last path
    pub limit: u32,
}

/// Like `ListTopicTree`, for the topics that the clients of this node have published to
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TopicTreeHere {
    pub request: ListTopicTree,
    pub viewer: Option<ViewerLogin>,
}

/// An operator of the HTTP API, as the ACL knows it
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ViewerLogin {
    pub user: String,
    pub client_id: String,
}

/// A page
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct TopicTree {
    pub entries: Vec<TreeEntry>,
    /// The start of the next page; null on the last page
    pub next: Option<String>,
    /// Whether a node has seen more, deeper or longer topics than it tracks. Retained topics are never missing
    pub is_partial: bool,
    /// Nodes whose published topics are missing: they do not answer
    pub silent_nodes: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TreeEntry {
    #[serde(flatten)]
    pub branch: Branch,
    /// The retained message of this very topic
    pub retained: Option<RetainedSummary>,
}

/// The number of topics below each branch of one level of the topic tree. Topics that the ACL denies to `console:NAME` do not count
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct CountTopics {
    /// The levels above, with their last slash, as `plant/hall-2/`. Empty: the first level
    #[schemars(pattern(grammar::PREFIX))]
    pub prefix: String,
}

/// The counts
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct TopicCounts {
    /// The first 1000 branches that have topics below them
    pub branches: Vec<TopicCount>,
    /// Whether there may be more topics. The count ends after 20,000 retained ones, or after a second
    pub is_partial: bool,
    /// Whether the ACL hides topics below the prefix, other than those that begin with `$`
    pub has_denied: bool,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct TopicCount {
    pub path: String,
    pub topics: u64,
}

/// The topics below a prefix that the clients of this node have published to
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TopicNamesHere {
    pub prefix: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct TopicNames {
    pub topics: Vec<String>,
    pub is_partial: bool,
}

/// The last message that a client has published to a topic, if the ACL allows it to `console:NAME`
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct GetLastMessage {
    pub topic: String,
}

/// Like `GetLastMessage`, for the clients of this node
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LastMessageHere {
    pub topic: String,
}

/// The message
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LastMessage {
    pub last: LastValue,
    /// Up to 4 KiB of the payload; only 120 bytes once a node's 4 MiB for such values are full
    pub start_base64: String,
    /// Nodes that may have a later message: they do not answer
    pub silent_nodes: Vec<String>,
}

/// The cluster's message rates over the last hour
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GetRates {}

/// The cluster's message rates in the last hour, as far as this node has seen them
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RatesHere {}

/// Samples ten seconds apart, the oldest first; none without reports for $SYS
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Rates {
    pub samples: Vec<RateSample>,
}

/// Messages a second, averaged over a minute
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct RateSample {
    pub milliseconds_ago: u64,
    pub received: f64,
    pub sent: f64,
}
