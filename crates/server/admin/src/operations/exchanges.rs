//! Routes that the HTTP server handles directly instead of as admin operations, because they need the request's headers, cookie or
//! connection.

use serde_json::json;

use super::prelude::*;
use super::sessions::TracedPacket;
use crate::described::{DeviceRequest, Message as MessageJson, RequestedMessage};
use crate::row::About;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exchange {
    Backup,
    Trace,
    Mqtt,
    Publish,
    Operator,
    SignIn,
    SignOut,
    OidcLogin,
    OidcCallback,
}

/// The path of backups: the only answer that may take long to begin.
pub const BACKUP: &str = "/api/v1/backup";

/// Most messages of a batch. A request then stays within some tens of milliseconds.
pub const MAXIMUM_BATCH: usize = 1000;

pub(crate) fn rows() -> [(Exchange, About); 11] {
    let security = json!([{ "token": [] }, { "cookie": [] }, { "basic": [] }]);
    let key = json!({ "security": security, "parameters": [{ "name": "Idempotency-Key", "in": "header", "schema": { "type": "string" } }] });
    let open = || json!({ "security": [] });
    let only_token = json!({ "security": [{ "token": [] }] });
    // A backup requires the write role, because it exposes everything that clients have published.
    let backup = route::<CreateBackup, File>(GET, "/backup", Harmless)
        .content("application/octet-stream")
        .refuses(409);
    let trace = route::<TraceClient, TraceLine>(GET, "/trace", Reads).content("application/x-ndjson");
    let mqtt = route::<ConnectMqtt, ()>(GET, "/mqtt", Reads).gives(101, "The WebSocket is open").logged(true);
    let publish = route::<Publish, Published>(POST, "/publish", Harmless)
        .describing(key.clone())
        .refuses(422)
        .refuses(429)
        .refuses(503);
    let request = route::<SendRequest, RequestOutcome>(POST, "/request", Harmless)
        .describing(key)
        .gives_if(404, "Nobody subscribes to the topic", |_| false)
        .gives_if(502, "A message on the response topic is too large", |_| false)
        .gives_if(503, "The node or the cluster cannot serve the request now", |_| false)
        .gives_if(504, "No response has come in time", |_| false)
        .refuses(422)
        .refuses(429);
    let batch = route::<PublishBatch, BatchResults>(POST, "/publish/batch", Harmless)
        .describing(json!({ "security": security }));
    let batch = [400, 403, 422, 429, 503].into_iter().fold(batch, |batch, status| {
        batch.gives_if(status, "The batch or some of its messages have failed", |_| false)
    });
    [
        (Exchange::Backup, backup.about),
        (
            Exchange::OidcLogin,
            route::<BeginOidcLogin, ()>(GET, "/oidc/login", Reads)
                .gives(303, "To the provider")
                .describing(open())
                .about,
        ),
        (
            Exchange::OidcCallback,
            route::<FinishOidcLogin, ()>(GET, "/oidc/callback", Reads)
                .gives(303, "To the console")
                .describing(open())
                .about,
        ),
        (Exchange::Trace, trace.about),
        (Exchange::Mqtt, mqtt.about),
        (Exchange::Publish, publish.about),
        (Exchange::Publish, batch.about),
        (Exchange::Publish, request.about),
        (Exchange::Operator, route::<GetOperator, Operator>(GET, "/sign-in", Reads).for_users().about),
        (
            Exchange::SignIn,
            route::<SignIn, Operator>(POST, "/sign-in", Reads).for_users().describing(only_token).about,
        ),
        (Exchange::SignOut, route::<SignOut, Operator>(DELETE, "/sign-in", Reads).for_users().about),
    ]
}

/// Make a backup of the cluster. A node makes one at a time. `quartet backup show` says whether the file is complete
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct CreateBackup {}

/// The file
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("format" = "binary"))]
struct File(String);

/// The packets of one client on all nodes, from now on: a line of JSON for each, and an empty line every 5 s
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TraceClient {
    /// The client to trace. It need not be connected
    pub client_id: String,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TraceLine {
    pub node: String,
    #[serde(flatten)]
    pub packet: TracedPacket,
}

/// MQTT over WebSocket, as the user console:NAME. CONNECT has an empty client id. The session ends with the connection, and has no will
/// and no shared subscription
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct ConnectMqtt {}

/// Publish a message, once for each idempotency key. After 429, 503 or no answer, repeat the request at any node.
/// In place of a token, a user may send its password (Basic) or its JWT (Bearer); the ACL then decides
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct Publish {
    #[serde(with = "Embedded::<RequestedMessage>")]
    body: String,
}

/// Publish up to 1,000 messages in order, each only once for its idempotency key. The status is 200 only if all are published
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct PublishBatch {
    body: Batch,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
struct Batch {
    #[serde(with = "Embedded::<Vec<RequestedMessage>>")]
    messages: String,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct BatchResults {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// One for each message, in their order. It is missing if the whole request is refused
    #[serde(default)]
    #[schemars(skip_serializing_if = "Vec::is_empty")]
    pub results: Vec<MessageResult>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct MessageResult {
    /// The status that the message would get alone
    pub status: u16,
    /// With 200: the message had been published with its key before
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeated: Option<bool>,
    /// With 200: as in the answer to a single message
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receivers: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Published {
    /// The message had been published with this key before
    pub repeated: bool,
    /// How many sessions, shared subscriptions, streams, work queues and links have got the message, or keep it. Left out for a repeated
    /// message and for a delayed one
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receivers: Option<u32>,
}

/// Send a request to a device, and wait for its response. The request expires with the timeout, so a device that has not been sent it by
/// then never gets it. The login is that of `POST /publish`, and the ACL must also let it receive the response topic
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct SendRequest {
    #[serde(with = "Embedded::<DeviceRequest>")]
    body: String,
}

/// The response, or why there is none
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RequestOutcome {
    /// With 200: the device's response
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "MessageJson")]
    pub response: Option<serde_json::Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// false: no receiver has been sent the request, and none will be
    #[serde(default)]
    pub may_have_arrived: bool,
    /// true: an earlier request had this key, so this one has published nothing
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeated: bool,
    /// As in the answer to `POST /publish`
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receivers: Option<u32>,
}

/// The operator of this token or cookie
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct GetOperator {}

/// Exchange a token for a cookie that is valid for 12 hours. If a proxy uses the Authorization header itself, send the token in the header
/// Quartet-Token. If the request has a secret of your choice in the header Quartet-Page-Key, the cookie counts only beside that header
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct SignIn {}

/// For browsers: sign in at the OpenID Connect provider that is configured in http.oidc
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BeginOidcLogin {
    /// The view of the console to return to, as `clients?search=press`
    pub view: String,
}

/// For browsers: the redirect URI, to which the OpenID Connect provider sends the browser after sign-in. Any node can answer it
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FinishOidcLogin {
    pub code: String,
    pub state: String,
    pub iss: String,
    pub error: String,
    pub error_description: String,
}

/// Sign out, on all nodes
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct SignOut {}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Operator {
    pub name: String,
    #[schemars(extend("enum" = ["write", "read", "users"]))]
    pub role: String,
    /// Whether the token is that of a whole tenant, and so also manages its clients, streams and dead letters. Left out unless true
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub whole_tenant: bool,
}
