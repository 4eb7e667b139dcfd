//! Fetches the keys that verify JWTs from a JWKS URL (RFC 7517), given directly or through an OpenID configuration.
//!
//! The key set is fetched periodically, and whenever a token is signed with an unknown key. While the server is down, the last good set
//! stays in use. That set is stored on this node's disk, so it survives a restart.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use hyper::header::LOCATION;
use jsonwebtoken::{Algorithm, AlgorithmFamily};
use quartet_egress::proxy::Proxies;
use quartet_egress::web_client::WebClient;
use quartet_host::thread::spawn_blocking;
use quartet_replica::Replica;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

use super::keys::{self, TokenKey};
use crate::{AuthFileError, Url};
use quartet_text_file as text_file;

/// Minimum time between two fetches, because anybody can trigger a fetch by sending a token with an unknown key.
const PAUSE: Duration = Duration::from_secs(2);

/// Timeout for one fetch. Together with `PAUSE`, it is shorter than the time that a connecting client waits.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Time until a failed fetch is retried, unless a client's login triggers a fetch earlier.
const AFTER_FAILURE: Duration = Duration::from_secs(10);

/// Maximum number of URLs requested in one fetch, including redirects and the OpenID configuration.
pub(crate) const MOST_HOPS: usize = 4;

/// Maximum length of a bearer token, in bytes. Servers would reject a longer header.
const LONGEST_TOKEN: u64 = 64 << 10;

/// The configuration of a JWKS key server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The address of the key set, or of an OpenID configuration.
    pub url: Url,
    /// The CA file for the server's TLS certificate. `None` uses the system's CAs.
    pub authority: Option<PathBuf>,
    /// The interval between periodic fetches, which bounds how long a key that the server has revoked stays valid.
    pub refresh: Duration,
    /// The file with a bearer token for the server. Kubernetes renews it, so it is read for each fetch.
    pub token: Option<PathBuf>,
}

/// The start times of earlier fetches. The two differ after a client has disconnected, which cancels the fetch for its login.
#[derive(Default)]
struct FetchTimes {
    last_started: Option<Instant>,
    last_completed: Option<Instant>,
}

pub(crate) struct KeyServer {
    config: Config,
    algorithms: Vec<Algorithm>,
    client: WebClient,
    keys: ArcSwapOption<Vec<TokenKey>>,
    /// Locked during a fetch.
    fetched: Mutex<FetchTimes>,
    /// Why the last fetch failed.
    failure: ArcSwapOption<String>,
    /// The last good key set as JSON, until it is written to disk. At start-up, the first fetch may finish before the disk is open.
    unstored: ArcSwapOption<String>,
}

impl KeyServer {
    pub(super) fn load(
        config: &Config,
        algorithms: &[Algorithm],
        proxies: &Proxies,
    ) -> Result<Self, AuthFileError> {
        let client =
            config.url.client("authentication.jwt.authority", config.authority.as_deref(), proxies)?;
        let (keys, fetched, failure, unstored) = Default::default();
        Ok(Self {
            config: config.clone(),
            algorithms: algorithms.to_vec(),
            client,
            keys,
            fetched,
            failure,
            unstored,
        })
    }

    pub(super) fn keys(&self) -> Option<Arc<Vec<TokenKey>>> {
        self.keys.load_full()
    }

    /// Describes why the last fetch failed, and whether tokens can still be checked. `None` if it did not fail.
    pub(crate) fn failure(&self) -> Option<String> {
        let keys = if self.keys().is_some_and(|keys| !keys.is_empty()) {
            "the last good keys still count"
        } else {
            "no token can be checked"
        };
        self.failure.load_full().map(|why| format!("{} gives no keys ({why}); {keys}", self.config.url))
    }

    /// Fetches the keys if the refresh interval, or the retry delay after a failure, has passed.
    pub(crate) async fn refresh(&self, replica: Option<&Replica>) {
        let pause = if self.failure.load().is_some() { AFTER_FAILURE } else { self.config.refresh };
        if self
            .fetched
            .try_lock()
            .is_ok_and(|times| times.last_completed.is_none_or(|at| at.elapsed() >= pause))
        {
            self.fetch_after(Instant::now(), replica).await;
        }
        // Store or load the key set on disk, unless a fetch holds the lock: the fetch does that itself.
        if let Ok(_idle) = self.fetched.try_lock() {
            self.use_disk(replica).await;
        }
    }

    /// Waits for a fetch that began after `since`, starting one if necessary; concurrent logins share it. Returns whether the fetch
    /// succeeded.
    pub(super) async fn fetch_after(&self, since: Instant, replica: Option<&Replica>) -> bool {
        let mut fetched = self.fetched.lock().await;
        if fetched.last_completed.is_none_or(|at| at < since) {
            self.use_disk(replica).await;
            sleep_until(fetched.last_started.map_or(since, |at| at + PAUSE)).await;
            fetched.last_started = Some(Instant::now());
            let done = timeout(TIMEOUT, self.fetch(replica)).await;
            self.note(done.unwrap_or_else(|_| Err(self.client.silence(&self.config.url.0, TIMEOUT))).err());
            fetched.last_completed = fetched.last_started;
        }
        self.failure.load().is_none()
    }

    fn note(&self, failure: Option<String>) {
        let had_failed = self.failure.swap(failure.map(Arc::new)).is_some();
        match self.failure() {
            Some(failure) if !had_failed => tracing::warn!("{failure}"),
            None if had_failed => tracing::info!("{} gives keys again", self.config.url),
            Some(_) | None => {}
        }
    }

    async fn fetch(&self, replica: Option<&Replica>) -> Result<(), String> {
        let set = self.document().await?;
        let keys = self.read(&set)?;
        // An empty key set is reported as a failure, but still replaces the old keys, which revokes them all.
        let outcome = keys::require_one(&keys);
        self.keys.store(Some(Arc::new(keys)));
        self.unstored.store(Some(Arc::new(
            json!({ "url": self.config.url.whole(), "keys": set["keys"], "issuer": set["issuer"] })
                .to_string(),
        )));
        self.use_disk(replica).await;
        outcome
    }

    /// Writes a newly fetched key set to disk, or loads the stored set if there are no keys in memory yet.
    async fn use_disk(&self, replica: Option<&Replica>) {
        let Some(replica) = replica.filter(|replica| replica.can_store_token_keys()) else { return };
        if let Some(set) = self.unstored.swap(None)
            && let Err(error) = replica.store_token_keys(set.as_bytes()).await
        {
            tracing::warn!("the keys of {} are not stored: {error}", self.config.url);
        }
        if self.keys().is_none() {
            self.keys.store(self.stored(replica).map(Arc::new));
        }
    }

    fn stored(&self, replica: &Replica) -> Option<Vec<TokenKey>> {
        let mut set: Value = serde_json::from_slice(&replica.stored_token_keys()?).ok()?;
        // A key set stored by 0.4.0 lacks the issuer. Derive it from the OpenID configuration's URL, which begins with the issuer.
        let url = self.config.url.whole();
        set.as_object_mut()?
            .entry("issuer")
            .or_insert(url.split_once("/.well-known/openid-configuration").map(|(issuer, _)| issuer).into());
        self.read(&set).ok().filter(|_| set["url"] == url)
    }

    fn read(&self, set: &Value) -> Result<Vec<TokenKey>, String> {
        // Ignore HMAC keys: anybody can read a shared secret that a key server publishes.
        let is_public = |algorithm: &Algorithm| algorithm.family() != AlgorithmFamily::Hmac;
        keys::of_set(set, &self.algorithms.iter().copied().filter(is_public).collect::<Vec<_>>())
    }

    async fn token(&self) -> Result<Option<String>, String> {
        let Some(path) = self.config.token.clone() else { return Ok(None) };
        let read = move || {
            text_file::read(&path, LONGEST_TOKEN)
                .map_err(|fault| format!("authentication.jwt.jwks_token {}", fault.at(&path)))
        };
        Ok(Some(spawn_blocking(read).await.map_err(|error| error.to_string())??.trim().to_owned()))
    }

    /// Downloads the key set, following redirects and `jwks_uri`. The result includes the issuer if an OpenID configuration led to the
    /// keys.
    async fn document(&self) -> Result<Value, String> {
        let (mut url, mut issuer, token) = (self.config.url.clone(), Value::Null, self.token().await?);
        for _ in 0..MOST_HOPS {
            // Send the bearer token to another host only if the configured CA vouches for that host. Kubernetes needs this, because its
            // `jwks_uri` is an IP address.
            let is_trusted =
                self.config.authority.is_some() || url.0.authority() == self.config.url.0.authority();
            let answer = self.client.ask(&url.0, None, token.as_deref().filter(|_| is_trusted)).await?;
            let next = match (answer.status(), answer.headers().get(LOCATION)) {
                (status, Some(location)) if status.is_redirection() => {
                    location.to_str().unwrap_or_default().to_owned()
                }
                (status, _) if !status.is_success() => return Err(format!("it answers {status}")),
                _ => {
                    let json: Value = serde_json::from_slice(answer.body())
                        .map_err(|error| format!("its answer is no JSON: {error}"))?;
                    let Some(next) = json["jwks_uri"].as_str() else {
                        return Ok(json!({ "keys": json["keys"], "issuer": issuer }));
                    };
                    issuer = json["issuer"].clone();
                    next.to_owned()
                }
            };
            url = follow(&url, &next)
                .ok_or_else(|| format!("it points to {next:?}, which is no address, or is less protected"))?;
        }
        Err(format!("it points to other addresses more than {} times", MOST_HOPS - 1))
    }
}

/// Resolves the URL `next` to which the server at `from` refers. Returns `None` if the URL is invalid, switches between HTTPS and HTTP, or
/// leads from this machine to another without TLS.
pub(crate) fn follow(from: &Url, next: &str) -> Option<Url> {
    let next = match next.starts_with('/') {
        true => Url::read(&format!("{}://{}{next}", from.0.scheme_str()?, from.0.authority()?)),
        false => Url::read(next),
    };
    next.ok().filter(|next| next.is_https() == from.is_https() && (from.is_exposed() || !next.is_exposed()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirect_to_a_less_secure_url_is_not_followed() {
        for (from, next, expected) in [
            ("https://a.test/x", "/keys", Some("https://a.test/keys")),
            ("https://a.test/x", "https://b.test/keys", Some("https://b.test/keys")),
            ("https://a.test/x", "http://b.test/keys", None),
            ("https://a.test/x", "http://127.0.0.1/keys", None),
            ("http://localhost:1/x", "http://[::1]:2/keys", Some("http://[::1]:2/keys")),
            ("http://localhost:1/x", "http://b.test/keys", None),
            ("https://a.test/x", "file:///keys", None),
        ] {
            let found = follow(&Url::read(from).expect("a url"), next);
            assert_eq!(found.map(|url| url.whole()).as_deref(), expected, "{from} {next}");
        }
    }

    #[tokio::test]
    async fn cancelled_fetch_still_delays_the_next_one() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url =
            Url::read(&format!("http://{}/keys", listener.local_addr().expect("an address"))).expect("a url");
        let server = KeyServer::load(
            &Config { url, authority: None, refresh: PAUSE, token: None },
            &[],
            &Proxies::default(),
        )
        .expect("a client");
        let start = Instant::now();
        for since in [start - PAUSE, start] {
            tokio::select! {
                _ = server.fetch_after(since, None) => panic!("the fetch did not reach the server"),
                _ = listener.accept() => {}
            }
        }
        assert!(start.elapsed() >= PAUSE);
    }
}
