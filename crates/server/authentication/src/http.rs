//! Authenticates clients through an external HTTP login service, with one POST per login.
//!
//! ```text
//!   POST {client_id, user_name, password, address}
//!     200, 204   accepted unless the body refuses; it may add {user, publish, subscribe, lifetime}
//!     401, 403   refused
//!     404        unknown: the next check decides
//!     others, or no answer in time: the server is down, and `when_down` decides
//! ```
//! Accepted clients are cached for a while, so that a wave of reconnects does not overload the server.

mod answer;
mod cache;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::StatusCode;
use quartet_connection::ClientIdentity;
use quartet_egress::proxy::Proxies;
use quartet_egress::web_client::WebClient;
use quartet_packet::ReasonCode;
use tokio::sync::Semaphore;

use super::guard::LoginAttempt;
use super::{AuthFileError, CheckResult, LoginRequest, Url};
use answer::HttpAnswer;
use cache::AnswerCache;

/// Maximum number of concurrent requests; more would not help a slow server. Waiting for a free slot counts towards the timeout.
const MOST_REQUESTS: usize = 64;

/// The configuration of the HTTP login service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The address of the login service.
    pub url: Url,
    /// The CA file for the service's TLS certificate. `None` uses the system's CAs.
    pub authority: Option<PathBuf>,
    /// The time-out of a request, including the connection.
    pub timeout: Duration,
    /// How long an accepted login is cached. Zero disables the cache.
    pub cache: Duration,
    /// What happens while the service is down.
    pub when_down: WhenDown,
    /// The JSON key in the service's response that holds the client's tenant name.
    pub tenant_key: Option<String>,
}

/// What happens to clients while the server is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenDown {
    /// Clients are refused with 0x88, server unavailable.
    Deny,
    /// The next check decides. Clients that no check knows are refused with 0x88.
    Next,
}

pub(super) struct HttpCheck {
    config: Config,
    client: WebClient,
    places: Semaphore,
    cache: AnswerCache,
    is_down: AtomicBool,
}

impl HttpCheck {
    pub(super) fn load(config: &Config, proxies: &Proxies) -> Result<Self, AuthFileError> {
        let client =
            config.url.client("authentication.http.authority", config.authority.as_deref(), proxies)?;
        let (places, cache) = (Semaphore::new(MOST_REQUESTS), AnswerCache::new(config.cache));
        Ok(Self { config: config.clone(), client, places, cache, is_down: AtomicBool::new(false) })
    }

    /// Authenticates a client from the cache, or else by asking the login service.
    pub(super) async fn ask(&self, login: &LoginRequest, attempt: &mut LoginAttempt<'_>) -> CheckResult {
        let key = self.cache.key(login);
        if let Some(identity) = self.cache.get(&key, Instant::now()) {
            return CheckResult::Accepted(identity);
        }
        if let Err(reason) = attempt.begin() {
            return CheckResult::Refused(reason);
        }
        let answer = tokio::time::timeout(self.config.timeout, self.request(login)).await;
        let answer =
            answer.unwrap_or_else(|_| Err(self.client.silence(&self.config.url.0, self.config.timeout)));
        self.tell_down(answer.as_ref().err());
        match answer {
            Ok(HttpAnswer::Yes(identity)) => {
                self.cache.keep(key, &identity, Instant::now());
                CheckResult::Accepted(identity)
            }
            Ok(HttpAnswer::No) => CheckResult::Refused(ReasonCode::BadUserNameOrPassword),
            Ok(HttpAnswer::Unknown) => CheckResult::Unknown,
            Err(_) => match self.config.when_down {
                WhenDown::Deny => CheckResult::Refused(ReasonCode::ServerUnavailable),
                WhenDown::Next => CheckResult::Down,
            },
        }
    }

    async fn request(&self, login: &LoginRequest) -> Result<HttpAnswer, String> {
        let _place = self.places.acquire().await.map_err(|error| error.to_string())?;
        let response = self.client.ask(&self.config.url.0, Some(body(login)), None).await?;
        let status = response.status();
        match status {
            StatusCode::OK | StatusCode::NO_CONTENT => {
                Ok(self.with_tenant(answer::read(login, response.body())?, response.body()))
            }
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Ok(HttpAnswer::No),
            StatusCode::NOT_FOUND => Ok(HttpAnswer::Unknown),
            status => Err(format!("it answers {status}")),
        }
    }

    /// Adds the tenant from the response to an accepted client. If `tenant_key` is configured but missing, the client is rejected: treating
    /// that as a service failure could let the next check admit it.
    fn with_tenant(&self, answer: HttpAnswer, body: &[u8]) -> HttpAnswer {
        let (HttpAnswer::Yes(identity), Some(key)) = (&answer, &self.config.tenant_key) else {
            return answer;
        };
        let tenant = crate::jwt::claims::tenant(&serde_json::from_slice(body).unwrap_or_default(), key);
        if tenant.is_none() {
            tracing::warn!(
                user = identity.principal.0.as_str(),
                "a client is refused: the answer of {} names no tenant in {key:?}",
                self.config.url
            );
            return HttpAnswer::No;
        }
        HttpAnswer::Yes(ClientIdentity { tenant, ..identity.clone() })
    }

    /// Logs when the server goes down, and when it is back.
    fn tell_down(&self, why: Option<&String>) {
        let url = &self.config.url;
        match (why, self.is_down.swap(why.is_some(), Ordering::Relaxed)) {
            (Some(why), false) => tracing::warn!("{url} cannot identify clients: {why}"),
            (None, true) => tracing::info!("{url} identifies clients again"),
            (Some(_), true) | (None, false) => {}
        }
    }
}

/// Builds the JSON request body. A password that is not UTF-8 is sent in Base64, as `password_base64`.
fn body(login: &LoginRequest) -> Bytes {
    let credentials = &login.credentials;
    let mut body = serde_json::json!({
        "client_id": credentials.client_id.as_str(),
        "user_name": credentials.user_name.as_ref().map(|user| user.as_str()),
        "address": login.peer.address.ip().to_string(),
    });
    if let Some(password) = &credentials.password {
        match std::str::from_utf8(password) {
            Ok(text) => body["password"] = text.into(),
            Err(_) => body["password_base64"] = STANDARD.encode(password).into(),
        }
    }
    body.to_string().into()
}

#[cfg(test)]
mod tests;
