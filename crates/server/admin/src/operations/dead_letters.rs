//! Admin operations that list, retry and clear the cluster's dead letters. Those of a link are in `links.rs`.

use super::prelude::*;
use crate::described::Message as MessageJson;
use crate::grammar;

operations! {
    ListDeadLetters => DeadLetterPage: route(GET, "/dead-letters", Reads).within(ALL_TIMEOUT).for_tenants();
    GetDeadLetter => DeadLetter: route(GET, "/dead-letters/{number}", Reads).within(ALL_TIMEOUT).for_tenants().refuses(404);
    RetryDeadLetters => RetriedLetters: route(POST, "/dead-letters/retry", Harmless).for_tenants().refuses(409)
        .audited(|it: &Self| it.body.audited("dead-letters retry"));

    @planned
    ClearDeadLetters => ClearedLetters: route(POST, "/dead-letters/clear", Costly).for_tenants().refuses(409)
        .audited(|it: &Self| it.body.audited("dead-letters clear"));
}

/// Most dead letters of one page, and of one request that retries or clears.
pub const AT_ONCE: usize = 1000;

/// The cluster's dead letters, the oldest first. A token of a tenant sees only that tenant's
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListDeadLetters {
    /// Only those of this client id
    pub client_id: String,
    /// Only those whose topic matches this filter. A page may then be empty although more follow
    #[schemars(pattern(grammar::FILTER))]
    pub filter: String,
    /// Only those with this reason
    pub reason: Option<DeadReason>,
    /// `next` of the page before
    pub from: String,
    /// Most dead letters on the page; 1,000 at most
    pub limit: u32,
}

/// One dead letter, with up to 2 MiB of its payload
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GetDeadLetter {
    pub number: u64,
}

/// One page
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DeadLetterPage {
    /// All that the caller may see, whatever was selected
    pub total: u64,
    /// Their payloads are cut after 1,024 bytes
    pub messages: Vec<DeadLetter>,
    /// `from` of the next page; null: this is the last
    pub next: Option<String>,
}

/// A message that the cluster has acknowledged and could not deliver
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "ClusterDeadLetter")]
pub struct DeadLetter {
    /// Numbers are never reused
    pub number: u64,
    /// When it became a dead letter, in RFC 3339
    pub time: String,
    pub reason: DeadReason,
    /// Its publisher. For `receive-denied` and `maybe-received`, the subscriber from which it was taken
    pub client_id: String,
    /// That client's user; null: it is anonymous
    pub user: Option<String>,
    /// The shared subscription to which a retry returns it
    pub shared_subscription: Option<String>,
    /// The time until the message expires; null: never
    pub expires_in_milliseconds: Option<u64>,
    pub payload_bytes: u64,
    /// Without payload and properties, if the ACL hides its topic from the caller
    #[schemars(with = "MessageJson")]
    pub message: serde_json::Value,
}

/// Why a message is a dead letter of the cluster. docs/dead-letters.md explains each reason
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum DeadReason {
    PublishDenied,
    TokenDenied,
    DelayedDenied,
    WillDenied,
    ReceiveDenied,
    MaybeReceived,
    Repetition,
}

/// Retry dead letters of the cluster, the oldest first. `repetition` and `will-denied` are left out, unless their number or reason is given
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RetryDeadLetters {
    pub body: Selection,
}

/// Delete dead letters of the cluster, the oldest first
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClearDeadLetters {
    pub body: Selection,
}

/// The dead letters that match every field which is given. One request handles 1,000 at most
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(inline)]
pub struct Selection {
    /// 1,000 at most
    pub numbers: Option<Vec<u64>>,
    pub client_id: String,
    /// A topic filter
    #[schemars(pattern(grammar::FILTER))]
    pub filter: String,
    pub reason: Option<DeadReason>,
    /// `next` of the request before
    pub from: String,
}

/// What one request has done with the dead letters that it handled
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RetriedLetters {
    /// Published, or back with their receiver
    pub retried: u64,
    /// Deleted: they have expired, were published with the same idempotency key, or were replaced by a newer delayed message
    pub obsolete: u64,
    /// Still dead letters, since their client is still denied, or all their subscribers are
    pub denied: u64,
    /// Still dead letters, since their receiver has ended or unsubscribed
    pub without_receiver: u64,
    /// Still dead letters, since neither their number nor their reason was given
    pub left_out: u64,
    /// Why the retry has stopped before its end, such as a full queue
    pub stopped: Option<String>,
    /// `from` of the next request; null: all are handled, or the retry has stopped
    pub next: Option<String>,
}

/// What one request has deleted
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClearedLetters {
    pub cleared: u64,
    /// `from` of the next request; null: all are handled
    pub next: Option<String>,
}

impl Selection {
    fn audited(&self, action: &'static str) -> Option<crate::row::Audited> {
        let Self { numbers, client_id, filter, reason, from } = self;
        let mut parts = Vec::new();
        parts.extend(numbers.as_ref().map(|numbers| format!("numbers {numbers:?}")));
        parts.extend((!client_id.is_empty()).then(|| format!("client {client_id:?}")));
        parts.extend((!filter.is_empty()).then(|| format!("filter {filter:?}")));
        parts.extend(reason.map(|reason| format!("reason {}", serde_json::json!(reason))));
        if parts.is_empty() {
            parts.push("all".to_owned());
        }
        if !from.is_empty() {
            parts.push(format!("from {from}"));
        }
        Some((action, parts.join(", ")))
    }
}
