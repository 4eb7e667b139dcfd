//! The admin operations behind `quartet why`, which explains what happened to a client and its messages.

use super::prelude::*;
use crate::grammar;

operations! {
    ExplainClient => Explanation: route(GET, "/why", Reads).within(2 * ALL_TIMEOUT);
    ClientEventsHere => ClientEvents: between_nodes("mishapsHere", Reads);
}

/// Why a client is not connected, or does not get a message. This also works for a client that has no session
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ExplainClient {
    /// Without a session, it is also tried as the name of a user
    pub client_id: String,
    /// `client_id` is the name of a user: explain some of its clients
    #[serde(default)]
    pub is_user: bool,
    /// A topic that it should receive or publish to
    #[serde(default)]
    #[schemars(pattern(grammar::TOPIC_OR_NONE))]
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
pub struct ClientEventsHere {
    pub client_id: String,
    /// Also return the refused messages of other clients that match one of these topic filters
    pub filters: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ClientEvents {
    /// How far back the node remembers, in milliseconds
    pub reach: u64,
    /// For how many milliseconds the client has been connected to this node, and from where
    pub connected: Option<(u64, String)>,
    // The JSON field has the name that nodes of 0.8.0 use.
    #[serde(rename = "mishaps")]
    pub client_events: Vec<ClientEvent>,
    /// QoS 0 messages that were dropped since the client read too slowly
    pub dropped: u64,
    /// The last clients that had the asked id as their user's name
    pub clients_of_user: Vec<String>,
    /// Of a publisher over HTTP: the milliseconds since its last accepted message, and their number
    pub published: Option<(u64, u64)>,
    /// The milliseconds since this node last slowed a publisher of the client's tenant
    pub tenant_slowed: Option<u64>,
    /// The milliseconds since a connection last ended while its messages waited for room, and the number of such ends
    #[serde(default)]
    pub left_while_waiting: Option<(u64, u64)>,
}

/// The end of a connection, or something that was refused or dropped
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClientEvent {
    pub kind: ClientEventKind,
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
    /// Whether the ACL may be the reason
    pub is_denial: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClientEventKind {
    /// The client has sent DISCONNECT
    Left,
    Ended,
    ConnectRefused,
    SubscribeRefused,
    PublishRefused,
    WillDenied,
    TooLarge,
}
