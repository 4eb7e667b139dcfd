//! What has become of one client and its messages, in sentences.

use super::prelude::*;

operations! {
    ExplainClient => Explanation: route(GET, "/why", Reader).within(ALL_TIMEOUT);
    MishapsHere => Mishaps: between_nodes("mishapsHere");
}

/// Why a client is not connected, or does not get a message. It needs no session
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ExplainClient {
    pub client_id: String,
    /// A topic that it should receive or publish to
    #[serde(default)]
    pub topic: String,
}

/// The answer
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Explanation {
    pub findings: Vec<Finding>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Finding {
    pub level: FindingLevel,
    /// Sentences for people. They may change between releases
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum FindingLevel {
    Fine,
    Note,
    Problem,
}

/// What this node remembers of a client
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MishapsHere {
    pub client_id: String,
    /// Refused messages of other clients are wanted too, if they match one of these
    pub filters: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Mishaps {
    /// How far back the node remembers, in milliseconds
    pub reach: u64,
    /// For how many milliseconds the client has been connected to this node, and from where
    pub connected: Option<(u64, String)>,
    pub mishaps: Vec<Mishap>,
}

/// The end of a connection, or something that was refused or dropped
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Mishap {
    pub kind: MishapKind,
    /// Milliseconds since the last time
    pub ago: u64,
    pub times: u64,
    pub client_id: String,
    /// Empty: anonymous
    pub user: String,
    pub address: String,
    /// The topic or the filter, if it is known
    pub topic: Option<String>,
    pub why: String,
    /// Whether the access list may be the reason
    pub is_denial: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MishapKind {
    /// It has sent DISCONNECT
    Left,
    Ended,
    ConnectRefused,
    SubscribeRefused,
    PublishRefused,
    WillDenied,
    TooLarge,
}
