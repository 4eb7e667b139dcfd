//! Admin operations that read, load and test the access control list (ACL).

use std::collections::BTreeMap;

use super::prelude::*;

operations! {
    GetAccessList => AccessList: route(GET, "/access", Reads).protobuf("AccessList");
    ListAccessHistory => AccessHistory: route(GET, "/access/history", Reads);
    GetEarlierAccessList => EarlierText: route(GET, "/access/history/{loaded}", Reads).refuses(404);
    TestAccess => Decision: route(GET, "/access/decision", Reads);
    PublishersDeniedHere => DeniedPublishers: between_nodes("publishersDeniedHere", Reads).within(crate::PLAN_TIME);

    @planned
    LoadAccessList => AccessChanges: route(PUT, "/access", Costly).takes_back::<AccessList>().refuses(409)
        .audited(|it: &Self| Some(loaded(&it.body.text)))
        .consent(|it| Consent { force: false, dry_run: it.dry_run });
    ReplaceAccessList => AccessList: call("LoadAccessList", Costly)
        .audited(|it: &Self| Some(loaded(&it.text)));
}

const RULES_IN_AUDIT: usize = 100;

fn loaded(text: &str) -> crate::Audited {
    if text.is_empty() {
        ("acl clear", String::new())
    } else {
        // The record keeps the start of a long text.
        let rules = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        (
            "acl load",
            format!(
                "{} lines: {}",
                text.lines().count(),
                Vec::from_iter(rules.take(RULES_IN_AUDIT)).join("; ")
            ),
        )
    }
}

/// The publishers of this node from whom a change would withdraw a topic that they use
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PublishersDeniedHere {
    /// The new ACL, if it changes
    pub acl: Option<String>,
    /// The groups that users are going to have; null for one that is removed or disabled
    pub users: BTreeMap<String, Option<Vec<String>>>,
    /// Only the users from this name on are checked
    pub first_user: String,
    /// The first name that is no longer checked
    pub next_user: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct DeniedPublishers {
    pub count: u64,
    /// Whether the time did not suffice to check all
    pub is_partial: bool,
    /// The client id of one of them, and its topic or a filter of its topics
    pub example: Option<(String, String)>,
}

/// The ACL in force
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct GetAccessList {}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct AccessList {
    #[prost(string, tag = 2)]
    #[serde(skip)]
    pub cluster_id: String,
    /// Empty: there is no list, and every client may do everything
    #[prost(string, tag = 3)]
    pub text: String,
    /// The log index from which it is in force; 0: there never was a list
    #[prost(uint64, tag = 4)]
    pub loaded: u64,
    #[prost(uint64, tag = 5)]
    pub rules: u64,
    /// Who has put it in force, and so owns it: `access.file`, `apply OWNER` or `operators`. Left out if there is no list
    #[prost(string, tag = 6)]
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub owner: String,
}

/// The ACLs that were in force before
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListAccessHistory {}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccessHistory {
    /// The newest first
    pub lists: Vec<EarlierAccessList>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct EarlierAccessList {
    /// The log index from which it was in force
    pub loaded: u64,
    /// When this ACL was replaced, in RFC 3339
    pub until: String,
    pub lines: u64,
}

/// The text of an earlier ACL. Load it to roll back
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GetEarlierAccessList {
    pub loaded: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct EarlierText {
    pub text: String,
}

/// Load another ACL for the cluster
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LoadAccessList {
    /// Only say what would change
    #[serde(default)]
    pub dry_run: bool,
    pub body: NewAccessList,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAccessList {
    pub text: String,
    /// `loaded` of the list that must still be in force
    pub replaces: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccessChanges {
    pub added: Vec<String>,
    pub removed: Vec<String>,
    pub rules: u64,
    /// `loaded` of the list that is in force now
    pub loaded: u64,
    /// Groups that the ACL's rules name, and that have neither a `group` line nor a user yet
    pub empty_groups: Vec<String>,
}

/// Put a list in the place of the one in force. Any node accepts this, and answers once the list is in force there
#[derive(Clone, PartialEq, Message)]
pub struct ReplaceAccessList {
    /// Empty: no list
    #[prost(string, tag = 3)]
    pub text: String,
    /// `loaded` of the list that must still be in force
    #[prost(uint64, tag = 4)]
    pub replaces: u64,
}

/// Whether the ACL allows an action, and by which rule
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TestAccess {
    /// Empty: anonymous
    #[serde(default)]
    pub user: String,
    /// The client id
    #[serde(default)]
    pub client_id: String,
    /// The action to test
    pub action: Action,
    /// For subscribe a topic filter
    #[schemars(length(min = 1))]
    pub topic: String,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    Publish,
    Receive,
    Subscribe,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Decision {
    #[prost(bool, tag = 1)]
    pub allowed: bool,
    #[prost(string, tag = 2)]
    pub reason: String,
}
