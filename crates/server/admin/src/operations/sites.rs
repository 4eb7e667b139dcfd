//! Admin operations on sites: switching over to a standby site, promoting it after a loss, and republishing the lost site's messages.

use super::membership::MembersChanged;
use super::prelude::*;

operations! {
    PromoteSite => MembersChanged: route(POST, "/sites/{name}/promote", Harmless).at_leader()
        .gives(202, "The switch-over has begun").refuses(409)
        .audited(|it| Some(("site promote", it.name.clone())));
    PreferSite => MembersChanged: route(PUT, "/preferred-site", Harmless).at_leader().refuses(409)
        .audited(|it| Some(("site prefer", it.name.clone())));
    PromoteWithout => MembersChanged: between_nodes("promoteWithout", CostlyStep).at_leader()
        .audited(|it| Some(("site promote", it.name.clone())));
    TakeOver => MembersChanged: between_nodes("takeOver", CostlyStep).within(ALL_TIMEOUT).logged(true);
    PublishSaved => SavedPublished: between_nodes("publishSaved", Harmless).within(WITHDRAWAL_TIMEOUT)
        .audited(|it| it.file.clone().map(|file| ("site publish", file)));
}

/// Make a standby site the main site while both sites are running (a planned switchover). Nothing is lost
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PromoteSite {
    pub name: String,
}

/// The same while some nodes of that site are down
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PromoteWithout {
    pub name: String,
    pub without: Vec<String>,
}

/// Keep the leader in one site while that site is healthy
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PreferSite {
    /// Empty: in any site
    #[serde(default)]
    pub name: String,
}

/// Become a new cluster with the log of this node, since the main site is lost
#[derive(Debug, Serialize, Deserialize)]
pub struct TakeOver {
    pub site: String,
}

/// Publish messages in order, each once
#[derive(Debug, Serialize, Deserialize)]
pub struct PublishSaved {
    /// For the audit trail; only in the first request of a file
    pub file: Option<String>,
    pub keeps_retain: bool,
    pub messages: Vec<SavedMessage>,
}

/// A line of the file that `quartet site rejoin` writes
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SavedMessage {
    /// The message's idempotency key
    pub key: String,
    /// The time of the message, in UTC
    pub time: String,
    pub client_id: Option<String>,
    /// The message is published under the ACL of this user
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_user: Option<String>,
    /// The user of its MQTT client, under whose ACL it is published
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_id: Option<String>,
    /// Only in a request: `time` in milliseconds since 1970
    #[serde(skip_serializing_if = "Option::is_none")]
    pub date: Option<u64>,
    /// The key that its publisher gave it. If that has repeated the message since, it is not published again
    #[serde(skip_serializing_if = "Option::is_none")]
    pub original_key: Option<OriginalKey>,
    /// The message, in the format of `POST /api/v1/publish`
    pub message: serde_json::Value,
}

/// The idempotency key of a publisher
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub enum OriginalKey {
    Mqtt {
        user: String,
        key: String,
    },
    /// The log has only the hash of the key and its owner, here in hexadecimal
    Http(String),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SavedPublished {
    pub published: u64,
    pub repeated: u64,
    pub denied: u64,
    /// They have expired, or a newer timer has taken their place
    pub outdated: u64,
}

/// How a cluster stands among those with the same origin (`replica-core/sites/fence.rs`)
#[derive(Clone, Copy, PartialEq, Message)]
pub struct ClusterRank {
    #[prost(uint64, tag = 1)]
    pub rank: u64,
    /// Each cluster of a lower rank is replaced by this one
    #[prost(uint64, tag = 2)]
    pub claim: u64,
    /// It has yielded, or this node has met its successor
    #[prost(bool, tag = 3)]
    pub is_replaced: bool,
}

/// Raft ids, of which a leader needs a majority
#[derive(Clone, PartialEq, Message)]
pub struct VoterSet {
    #[prost(uint64, repeated, tag = 1)]
    pub nodes: Vec<u64>,
}

/// A cluster that this one has replaced, and the last entry that both have
#[derive(Clone, PartialEq, Message)]
pub struct ReplacedCluster {
    #[prost(string, tag = 1)]
    pub cluster_id: String,
    #[prost(uint64, tag = 2)]
    pub term: u64,
    #[prost(uint64, tag = 3)]
    pub index: u64,
    /// The date of the last entry that both clusters have, in milliseconds since 1970
    #[prost(uint64, tag = 4)]
    pub date: u64,
    #[prost(string, tag = 5)]
    pub promoted_site: String,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Site {
    /// Empty for the nodes that name none
    pub name: String,
    pub nodes: Vec<String>,
    pub voters: usize,
    pub standby: bool,
    /// The leader stays here while the site is healthy
    pub preferred: bool,
    /// Whether the cluster would go on by itself without this site, as the nodes are now
    pub may_be_lost: bool,
    /// For a standby site: the age of the oldest entry that none of its nodes has. Null without a leader
    pub lag_milliseconds: Option<u64>,
    /// For a standby site: none of its nodes has joined this cluster yet. Left out unless true
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub empty: bool,
}
