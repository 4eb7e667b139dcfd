//! Parses the responses of the HTTP login service.

use std::time::Duration;

use quartet_acl::AccessList;
use quartet_broker::Principal;
use quartet_connection::ClientIdentity;
use quartet_packet::Utf8String;
use serde_json::{Map, Value, json};

use crate::LoginRequest;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum HttpAnswer {
    Yes(ClientIdentity),
    No,
    Unknown,
}

/// JSON keys that may hold the verdict, as used by login services written for EMQX, VerneMQ and go-auth, and by custom ones.
const VERDICTS: [&str; 10] = [
    "result",
    "ok",
    "allow",
    "allowed",
    "success",
    "status",
    "authenticated",
    "authorized",
    "valid",
    "active",
];

/// JSON keys that reject the client unless their value is empty, false or 0.
const REFUSALS: [&str; 6] = ["error", "errors", "deny", "denied", "disabled", "banned"];

/// The keys that describe an accepted client.
const DETAILS: [&str; 5] = ["user", "publish", "subscribe", "lifetime", "expire_at"];

/// JSON keys with which login services for other brokers restrict a client's rights. Quartet does not enforce them, so they are an error.
const FOREIGN_RULES: [&str; 4] = ["acl", "modifiers", "publish_acl", "subscribe_acl"];

/// Parses the body of a response with status 200 or 204. Services written for other brokers may reject a client in such a body.
///
/// # Errors
/// Fails if the body is not understood; such a response never admits the client.
pub(super) fn read(login: &LoginRequest, body: &[u8]) -> Result<HttpAnswer, String> {
    let said = fields(body.trim_ascii())?;
    let is_set = |key: &&str| {
        said.get(*key)
            .is_some_and(|value| ![json!(""), json!(false), json!(0), json!([]), json!({})].contains(value))
    };
    if REFUSALS.iter().any(is_set) {
        return Ok(HttpAnswer::No);
    }
    if let Some(objection) = VERDICTS.iter().find_map(|key| objection(said.get(*key)?)) {
        return Ok(objection);
    }
    if let Some(key) = FOREIGN_RULES.into_iter().find(is_set) {
        return Err(format!(
            "its answer has rules in {key:?}, which would not be enforced; let it send \"publish\" and \"subscribe\""
        ));
    }
    if !said.is_empty() && !VERDICTS.iter().chain(&DETAILS).any(|key| said.contains_key(*key)) {
        return Err(
            "its answer says neither yes nor no; let it send \"result\": \"allow\", or no body".to_owned()
        );
    }
    identity(login, &said).map(HttpAnswer::Yes)
}

/// Parses the body into fields with lower-case names, dropping most null values. A plain-text body becomes the field `result`.
fn fields(body: &[u8]) -> Result<Map<String, Value>, String> {
    let all = match serde_json::from_slice(body) {
        Ok(Value::Object(all)) => all,
        _ if body.is_empty() => Map::new(),
        _ if matches!(body, [b'{' | b'[' | b'<', ..]) => {
            return Err("its answer is no JSON object".to_owned());
        }
        _ => Map::from_iter([("result".to_owned(), String::from_utf8_lossy(body).trim_matches('"').into())]),
    };
    let is_alone = all.len() == 1;
    let all = all.into_iter().map(|(key, value)| (key.to_lowercase(), value));
    // Keep the nulls that matter: a null verdict is not an approval, and `{"user": null}` alone may mean that there is no such user.
    Ok(all
        .filter(|(key, value)| {
            !value.is_null() || VERDICTS.contains(&key.as_str()) || is_alone && key == "user"
        })
        .collect())
}

/// Interprets a verdict value. Returns `None` if it approves the client, and otherwise `Unknown` or `No`.
fn objection(verdict: &Value) -> Option<HttpAnswer> {
    match verdict.to_string().trim_matches('"').to_lowercase().as_str() {
        "ok" | "allow" | "allowed" | "true" | "success" | "active" | "200" => None,
        "ignore" | "next" => Some(HttpAnswer::Unknown),
        _ => Some(HttpAnswer::No),
    }
}

/// Builds an accepted client's identity from the response. All keys are optional: `user` (default: the user name in CONNECT), `publish` and
/// `subscribe` (topic filters; if either is present, everything else is denied), `lifetime` (seconds until the client must reconnect) and
/// `expire_at` (that deadline as Unix time).
fn identity(login: &LoginRequest, said: &Map<String, Value>) -> Result<ClientIdentity, String> {
    let user = match said.get("user") {
        Some(user) => user.as_str().and_then(|user| Utf8String::try_from(user).ok()),
        None => login.credentials.user_name.clone(),
    };
    let user = user.filter(|user| !user.is_empty()).ok_or("its answer names no user, nor did the client")?;
    let seconds = |key| {
        said.get(key)
            .map(|seconds| seconds.as_u64().ok_or_else(|| format!("{key} is no whole number of seconds")))
            .transpose()
    };
    let left = seconds("expire_at")?.map(|end| end.saturating_sub(quartet_replica::wall_clock().0 / 1000));
    let lifetime = seconds("lifetime")?.into_iter().chain(left).min();
    let grants = match (filters(said.get("publish"))?, filters(said.get("subscribe"))?) {
        (None, None) => AccessList::default(),
        (publish, subscribe) => {
            AccessList::granting(publish.unwrap_or_default(), subscribe.unwrap_or_default()).map_err(
                |problems| problems.first().map_or_else(String::new, |problem| problem.text.clone()),
            )?
        }
    };
    let lifetime = lifetime.map(Duration::from_secs);
    Ok(ClientIdentity { principal: Principal(user), secret: None, lifetime, grants, tenant: None })
}

fn filters(said: Option<&Value>) -> Result<Option<Vec<&str>>, String> {
    let Some(said) = said else { return Ok(None) };
    let filters = said.as_array().and_then(|filters| filters.iter().map(Value::as_str).collect());
    filters.map(Some).ok_or_else(|| "publish and subscribe are lists of topic filters".to_owned())
}
