//! Admin operations on streams, which store the history of topics.

use super::prelude::*;
use crate::grammar;

operations! {
    ListStreams => Streams: route(GET, "/streams", Reads).for_tenants();
    GetStream => Stream: route(GET, "/streams/{name}", Reads).for_tenants().refuses(404);

    @planned
    AddStream => Stream: route(PUT, "/streams/{name}", Harmless).takes_back::<Stream>().refuses(409)
        .audited(|it: &Self| Some(("stream add", format!("{} {}", it.name, serde_json::json!(it.body)))));
    ChangeStream => Stream: route(PATCH, "/streams/{name}", Costly).takes_back::<Stream>().refuses(404).refuses(409)
        .audited(|it: &Self| Some(("stream change", format!("{} {}", it.name, serde_json::json!(it.body)))));
    RemoveStream => Stream: route(DELETE, "/streams/{name}", Costly).refuses(404).refuses(409)
        .audited(|it: &Self| Some(("stream remove", it.name.clone())));
    PurgeStream => Purged: route(DELETE, "/streams/{name}/messages", Costly).for_tenants().within(WITHDRAWAL_TIMEOUT).refuses(404).refuses(409);
}

/// All streams
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListStreams {}

/// The streams, by name
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Streams {
    pub streams: Vec<Stream>,
}

/// A stream. Times are RFC 3339
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Stream {
    pub name: String,
    pub filters: Vec<String>,
    /// null: for ever
    pub keep_seconds: Option<u32>,
    /// null: only the budget limits it
    pub maximum_bytes: Option<u64>,
    pub messages: u64,
    pub bytes: u64,
    /// The position of its oldest message
    pub first_position: u64,
    /// The position that the next message gets
    pub next_position: u64,
    /// When the stream's oldest message arrived, or slightly earlier
    pub first_time: Option<String>,
    pub last_time: Option<String>,
    /// Messages that went before their time, because the budget was used up
    pub given_way: u64,
}

/// One stream
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GetStream {
    pub name: String,
}

/// A new stream needs `keep` or `maximum`, and has no limit but those. In a change, what is left out stays as it is
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(inline)]
pub struct StreamValues {
    /// The stream keeps the messages that match one of these topic filters
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(inner(pattern(grammar::FILTER), length(min = 1)))]
    pub filters: Vec<String>,
    /// A span such as `7d`, or `forever`
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::SPAN_OR_FOREVER))]
    pub keep: Option<String>,
    /// A size such as `50 GiB`, or `unlimited`
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::SIZE))]
    pub maximum: Option<String>,
}

/// Add a stream, which keeps all matching messages from now on. Repeating the request changes nothing
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AddStream {
    #[schemars(pattern(grammar::COLLECTOR))]
    pub name: String,
    pub body: StreamValues,
}

/// Change a stream. Its messages keep their positions. Messages beyond the new limits are deleted at once
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangeStream {
    pub name: String,
    pub body: StreamChange,
}

/// What is left out stays as it is
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(inline)]
pub struct StreamChange {
    #[serde(flatten)]
    pub values: StreamValues,
    /// Filters to add to the others
    #[serde(skip_serializing_if = "Option::is_none")]
    pub add: Option<StreamItems>,
    /// Filters to remove
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove: Option<StreamItems>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct StreamItems {
    #[schemars(inner(pattern(grammar::FILTER), length(min = 1)))]
    pub filters: Vec<String>,
}

/// Remove a stream
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemoveStream {
    pub name: String,
}

/// Delete the messages of a stream that match a filter, a page at a time. The others keep their positions. The nodes then erase the
/// messages from their disks
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PurgeStream {
    pub name: String,
    /// A topic or topic filter
    #[schemars(pattern(grammar::FILTER), length(min = 1))]
    pub filter: String,
    /// `next` of the page before; without it, the first page
    #[serde(default)]
    pub from: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Purged {
    /// The number of messages deleted in this page
    pub removed: u64,
    /// The begin of the next page; null on the last page. The last pages delete the copies that wait for the stream's readers
    pub next: Option<String>,
    /// The readers that keep their copies and will get them, because their queues on disk would have more than 4,096 gaps
    #[serde(default)]
    pub kept_by: Vec<String>,
}
