//! The browser's side of a login with OpenID Connect.
//!
//! ```text
//!   /oidc/login ── a cookie for this login ─► the provider ─► /oidc/callback, at any node ── a cookie for the person ─► the console
//! ```
//! No node stores any login state. `state`, `nonce` and the PKCE verifier are derived from the login's cookie, so only the browser that
//! began a login can finish it. All keys are derived from the client secret, which is in no backup, and from the cluster's random seed,
//! which the provider lacks.

use std::time::Duration;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper::header::{LOCATION, SET_COOKIE};
use hyper::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use quartet_admin::exchanges::{BeginOidcLogin, FinishOidcLogin};
use quartet_authentication::oidc::{Config, LoginError, LoginValues, Person, PersonRules, Provider};
use quartet_broker::{Broker, TokenRole};
use quartet_configuration::tokens::Operator;
use quartet_host::thread::spawn_blocking;
use quartet_metrics::authentication::AuthenticationMetrics;
use quartet_replica::Replica;
use serde_json::json;
use tokio::sync::Semaphore;

use super::cookie::{self, COOKIE_PREFIX, cookie, is_signed, now, part_in};
use super::page_key;
use crate::http::answer::Answer;

/// The prefix of names from single sign-on, so that a person cannot get the rights that the ACL gives to a token of the same name.
const NAME_PREFIX: &str = "sso:";

/// The seconds that a person has to finish logging in at the provider: enough to find a second factor.
const LOGIN_LASTS: u64 = 900;

/// The time limit for all calls to the identity provider in one step of a login.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum number of requests that wait for the identity provider. It is limited because anybody who reaches the port can begin a
/// login.
const MOST_WAITING: usize = 16;

/// The maximum bytes of the console address to return to after the login. It is stored in a cookie.
const LONGEST_VIEW: usize = 1000;

pub(super) struct SingleSignOn {
    config: Config,
    replica: Replica,
    metrics: AuthenticationMetrics,
    /// The origin of `public_url`. `path` holds the rest of that URL, without a trailing slash.
    origin: String,
    path: String,
    /// The last client secret that was read successfully. It is used while the secret's file is unreadable.
    last_secret: Mutex<Option<String>>,
    waiting: Semaphore,
}

impl SingleSignOn {
    pub(super) fn new(config: Config, replica: Replica, metrics: AuthenticationMetrics) -> Self {
        let (origin, url) = (config.public_url.to_string(), config.public_url.whole());
        let path = url.trim_start_matches(&origin).trim_end_matches('/').to_owned();
        Self {
            last_secret: Mutex::new(config.secret().ok()),
            config,
            replica,
            metrics,
            origin,
            path,
            waiting: Semaphore::new(MOST_WAITING),
        }
    }

    /// The URL at which a login begins. It is under `public_url`, because the login's cookie must be set for the host to which the provider
    /// redirects.
    pub(super) fn login_url(&self) -> String {
        self.url("/api/v1/oidc/login")
    }

    pub(super) async fn begin(&self, BeginOidcLogin { view }: BeginOidcLogin) -> Answer {
        self.answer(async {
            if !is_view(&view) {
                return Err(LoginError::Refused("the return address is no view of the console".to_owned()));
            }
            let secret = self.secret().await?;
            let sealed = cookie(
                self.key(&secret, "login").as_bytes(),
                "",
                Some(view.as_bytes()),
                None,
                now() + LOGIN_LASTS,
            );
            let login = self.login(&secret, &sealed);
            let url = Provider::discover(&self.config).await?.login_url(&login)?;
            Ok(Answer::empty(StatusCode::SEE_OTHER)
                .with(LOCATION, url)
                .with(SET_COOKIE, self.login_cookie(&login, &sealed, LOGIN_LASTS)))
        })
        .await
    }

    pub(super) async fn finish(&self, request: FinishOidcLogin, headers: &HeaderMap) -> Answer {
        let (FinishOidcLogin { code, state, iss, error, error_description }, refused) =
            (request, LoginError::Refused);
        self.answer(async {
            let (secret, prefix) = (self.secret().await?, login_prefix(&state));
            let is_own = |sealed: &&str| is_signed(sealed, self.key(&secret, "login").as_bytes(), now()) && self.login(&secret, sealed).state == state;
            let sealed = cookie::values(headers, &prefix).find(is_own).ok_or_else(|| {
                refused("the state is not that of a login which this browser has begun in the last 15 minutes; sign in again. All nodes need the same [http.oidc]".to_owned())
            })?;
            if !error.is_empty() {
                return Err(refused(format!("the provider says {:?}", quartet_units::words::shortened(&format!("{error}: {error_description}"), 300))));
            }
            let (login, provider) = (self.login(&secret, sealed), Provider::discover(&self.config).await?);
            // Check the `iss` parameter, against mix-up attacks (RFC 9207).
            if !iss.is_empty() && !provider.is_issuer(&iss) {
                return Err(refused(format!("the browser comes from another issuer than {:?}", provider.issuer())));
            }
            let Person { name, subject, role } = provider.person(&code, &login, &secret).await?;
            tracing::info!(who = format!("{NAME_PREFIX}{name}"), subject, role = role.name(), "a person has signed in");
            let (person, seconds) = (json!([name, subject, role.name()]).to_string(), self.config.lifetime.as_secs());
            // A browser sends the fragment of an address to no server, so only the console's page gets this key.
            let page_key = page_key::generate();
            let signed = cookie(self.key(&secret, "person").as_bytes(), &self.origin, Some(person.as_bytes()), Some(&page_key), now() + seconds);
            Ok(Answer::empty(StatusCode::SEE_OTHER)
                .with(LOCATION, [self.url(&format!("/console/#key={page_key}&")).into_bytes(), part_in(sealed).unwrap_or_default()].concat())
                .with(SET_COOKIE, self.login_cookie(&login, "", 0))
                .with(SET_COOKIE, format!("{COOKIE_PREFIX}{signed}; SameSite=Strict; {}", self.attributes("/api/v1", seconds))))
        })
        .await
    }

    /// Returns the person that a single sign-on cookie identifies, if the cookie is valid. The provider is not contacted.
    pub(super) async fn operator(&self, cookie: &str) -> Option<Operator> {
        let [name, subject, role]: [String; 3] = serde_json::from_slice(&part_in(cookie)?).ok()?;
        let role = TokenRole::ALL.into_iter().find(|known| known.name() == role)?;
        is_signed(cookie, self.key(&self.secret().await.ok()?, "person").as_bytes(), now()).then(|| {
            Operator {
                identity: Some(format!("{subject} at {}", self.config.issuer.whole())),
                ..Operator::new(format!("{NAME_PREFIX}{name}"), role)
            }
        })
    }

    /// Runs one step of a login within the limits on time and concurrency. A failure becomes a plain-text response.
    async fn answer(&self, step: impl Future<Output = Result<Answer, LoginError>>) -> Answer {
        let unavailable = |why| Err(LoginError::Unavailable(why));
        let done = match self.waiting.try_acquire() {
            Ok(_place) => tokio::time::timeout(TIMEOUT, step)
                .await
                .unwrap_or_else(|_| unavailable(self.config.silence(TIMEOUT))),
            Err(_) => unavailable("too many logins wait for the provider; try again".to_owned()),
        };
        let (status, why) = match done {
            Ok(answer) => return answer,
            Err(LoginError::Refused(why)) => (StatusCode::FORBIDDEN, why),
            Err(LoginError::ClientRefused(why)) => {
                self.metrics.oidc_client_refusals.inc();
                (StatusCode::SERVICE_UNAVAILABLE, why)
            }
            Err(LoginError::Unavailable(why)) => (StatusCode::SERVICE_UNAVAILABLE, why),
        };
        tracing::warn!("single sign-on has failed: {why}");
        Answer::text(
            status,
            format!(
                "You are not signed in: {why}.\n\nTry again, or sign in with a token, at {}\n",
                self.url("/console/")
            ),
        )
    }

    async fn secret(&self) -> Result<String, LoginError> {
        let config = self.config.clone();
        let read = spawn_blocking(move || config.secret().ok()).await.unwrap_or_default();
        let mut last = self.last_secret.lock();
        *last = read.or(last.take());
        last.clone().ok_or_else(|| {
            LoginError::Unavailable("http.oidc.client_secret cannot be read; see quartet status".to_owned())
        })
    }

    /// Derives the key for one `purpose`. It depends on the configured role mapping, so changing that mapping invalidates all cookies.
    fn key(&self, secret: &str, purpose: &str) -> String {
        let PersonRules { role_claim, roles, .. } = &self.config.people;
        let roles = Vec::from_iter(roles.iter().map(|(_, values)| values));
        let mut all =
            json!([purpose, self.replica.read(Broker::seed), self.config.issuer.whole(), role_claim, roles]);
        // Nodes of 0.8.0 must derive the same key, and they leave an empty list out.
        if !self.config.entra_tenants.is_empty() {
            all = json!([all, self.config.entra_tenants]);
        }
        URL_SAFE_NO_PAD.encode(hmac::sign(
            &hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()),
            all.to_string().as_bytes(),
        ))
    }

    fn login(&self, secret: &str, sealed: &str) -> LoginValues {
        let [state, nonce, verifier] =
            ["state", "nonce", "verifier"].map(|name| self.key(secret, &format!("{name} {sealed}")));
        LoginValues { state, nonce, verifier, callback: self.url("/api/v1/oidc/callback") }
    }

    /// Builds the cookie of a login in progress. It is `SameSite=Lax`, because a `Strict` cookie would not be sent on the redirect from the
    /// provider.
    fn login_cookie(&self, login: &LoginValues, value: &str, seconds: u64) -> String {
        format!(
            "{}{value}; SameSite=Lax; {}",
            login_prefix(&login.state),
            self.attributes("/api/v1/oidc/callback", seconds)
        )
    }

    fn attributes(&self, path: &str, seconds: u64) -> String {
        let secure = if self.config.public_url.is_https() { "; Secure" } else { "" };
        format!("Path={}{path}; Max-Age={seconds}; HttpOnly{secure}", self.path)
    }

    fn url(&self, path: &str) -> String {
        format!("{}{}{path}", self.origin, self.path)
    }
}

/// The name of a login's cookie, with `=`. Each login gets a different name, so that two tabs can sign in at once.
fn login_prefix(state: &str) -> String {
    format!("quartet-login-{state:.8}=")
}

fn is_view(view: &str) -> bool {
    let (name, query) = view.split_once('?').unwrap_or((view, ""));
    view.len() <= LONGEST_VIEW
        && name.bytes().all(|byte| byte.is_ascii_lowercase())
        && query.bytes().all(|byte| byte.is_ascii_graphic())
}
