//! Parses the answers of the server.

use std::time::Duration;

use quartet_access::AccessList;
use quartet_broker::Principal;
use quartet_connection::ClientIdentity;
use quartet_packet::Utf8String;
use serde_json::Value;

use crate::authentication::LoginRequest;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum HttpAnswer {
    Yes(ClientIdentity),
    No,
    Unknown,
}

/// Parses the body of a positive answer, which may be empty. All keys are optional: `user` (default: the user name of the CONNECT),
/// `publish` and `subscribe` (topic filters; with either of them nothing else is allowed), `lifetime` (seconds until the client has to
/// connect again).
///
/// # Errors
/// The body is invalid. The client is not accepted then.
pub(super) fn yes(login: &LoginRequest, body: &[u8]) -> Result<HttpAnswer, String> {
    let said: Value = match body.trim_ascii() {
        [] => Value::Object(serde_json::Map::new()),
        body => {
            serde_json::from_slice(body).map_err(|error| format!("its answer is not valid JSON: {error}"))?
        }
    };
    let said = said.as_object().ok_or("its answer is no JSON object")?;
    let user = match said.get("user") {
        Some(user) => user.as_str().and_then(|user| Utf8String::try_from(user).ok()),
        None => login.credentials.user_name.clone(),
    };
    let user = user.filter(|user| !user.is_empty()).ok_or("its answer names no user, nor did the client")?;
    let lifetime = match said.get("lifetime") {
        Some(seconds) => Some(seconds.as_u64().ok_or("lifetime is no whole number of seconds")?),
        None => None,
    };
    let grants = match (filters(said.get("publish"))?, filters(said.get("subscribe"))?) {
        (None, None) => AccessList::default(),
        (publish, subscribe) => {
            AccessList::granting(publish.unwrap_or_default(), subscribe.unwrap_or_default()).map_err(
                |problems| problems.first().map_or_else(String::new, |problem| problem.text.clone()),
            )?
        }
    };
    let lifetime = lifetime.map(Duration::from_secs);
    Ok(HttpAnswer::Yes(ClientIdentity { principal: Principal(user), secret: None, lifetime, grants }))
}

fn filters(said: Option<&Value>) -> Result<Option<Vec<&str>>, String> {
    let Some(said) = said else { return Ok(None) };
    let filters = said.as_array().and_then(|filters| filters.iter().map(Value::as_str).collect());
    filters.map(Some).ok_or_else(|| "publish and subscribe are lists of topic filters".to_owned())
}
