//! Authenticates a client before its CONNECT is proposed to the Raft log.
//!
//! ```text
//!                          ┌─ a certificate: its name, if the user name is missing or the same
//!  CONNECT without a ──────┼─ neither user name nor password: anonymous, where the listener allows it
//!  method: identify        └─ the users of the cluster, then the checks in the configured order: jwt, password_file, http
//!                                ├─ the first check that knows the client decides: accepted or refused
//!                                └─ no check knows it: refused
//!  CONNECT with a method ──── its Exchange (SCRAM), step by step: begin
//! ```
//! A rejection ends the chain of checks, so that a later check cannot accept a wrong password. `quartet-connection` handles the packets and
//! calls this crate. All files are read again together, after a change or on reload; if any has an error, the previous versions of all stay
//! in force (`rules.rs`). `guard.rs` throttles password guessing and limits its cost to the node.

pub mod api_token;
mod attempts;
mod cluster_users;
mod file_error;
mod guard;
mod hashing;
pub mod http;
pub mod jwt;
mod keyed_digest;
mod mechanism;
pub mod oidc;
pub mod password_file;
pub mod password_hash;
mod rules;
mod scram;
pub mod scram_keys;
pub mod secret;
mod url;
pub mod verified_passwords;
mod wrong_passwords;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
pub use quartet_acl::OPERATOR_PREFIX;
use quartet_admin::alarms::LoginFile;
use quartet_broker::{Principal, SecretHash};
use quartet_connection::{AuthenticationResult, ClientCredentials, ClientIdentity};
use quartet_egress::proxy::Proxies;
use quartet_host::thread::spawn_blocking;
use quartet_packet::{ReasonCode, Utf8String};
use quartet_replica::Replica;

use cluster_users::Lookup;
pub use file_error::AuthFileError;
use guard::Guard;
pub use mechanism::Exchange;
use password_hash::{PasswordHash, USUAL_MEMORY};
use quartet_edge::file_watch::{FileWatch, RefusedFile};
use quartet_edge::listener::ClientPeer;
use quartet_metrics::authentication::{AuthenticationMetrics, DecidedBy, Outcome};
pub use rules::AuthenticationRules;
use scram::ScramExchange;
pub use url::{Url, UrlError};
use verified_passwords::VerifiedPasswords;

/// Interval between checks for changed authentication files, each of which costs a few system calls.
const LOOK: Duration = Duration::from_secs(1);

/// The authentication configuration. Relative paths are resolved against the working directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// The order in which the sources check a user name and password. The fields below configure each source.
    pub order: Vec<IdentitySource>,
    /// How JWTs are verified. `None` disables JWT authentication.
    pub jwt: Option<jwt::Config>,
    /// A file of user names and password hashes.
    pub password_file: Option<PathBuf>,
    /// An HTTP server that identifies clients.
    pub http: Option<http::Config>,
    /// A file of user names and SCRAM keys. It may be the same file as `password_file`.
    pub scram: Option<PathBuf>,
    /// Number of distinct wrong passwords from one address before its clients are throttled. 0 means no limit.
    pub wrong_passwords_per_address: u32,
    /// The proxies through which the key server and the login service are reached.
    pub proxies: Proxies,
    /// `limits.memory_mark`, which bounds the hashing of passwords. `None` for its default.
    pub memory_mark: Option<u64>,
    /// Whether a listener admits anonymous clients only until there is a user.
    pub closes_with_first_user: bool,
}

/// A way to check a user name and a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdentitySource {
    /// The password is a JWT.
    Jwt,
    /// A file of password hashes.
    PasswordFile,
    /// An external HTTP login service.
    Http,
}

/// The login of a client whose CONNECT has no Authentication Method.
#[derive(Clone, Debug)]
pub struct LoginRequest {
    /// The client's address and certificate.
    pub peer: ClientPeer,
    /// The client id, user name and password from the CONNECT.
    pub credentials: ClientCredentials,
    /// Whether the listener accepts anonymous clients.
    pub anonymous: bool,
}

enum CheckResult {
    Accepted(ClientIdentity),
    /// The credentials are wrong, or the check failed.
    Refused(ReasonCode),
    /// This source does not know the client, so the next source decides.
    Unknown,
    /// This source is unavailable. The next source decides, if it knows the client.
    Down,
}

/// The node's authentication service, shared by all connections.
pub struct Authentication {
    rules: ArcSwap<AuthenticationRules>,
    watch: FileWatch,
    /// Users that were removed from the password files, with the time of removal. They are kept here until their connections are closed.
    gone: Mutex<HashMap<Box<str>, Instant>>,
    /// The replica, which holds the cluster's users. It is set later, because the replica starts after the files are read.
    replica: OnceLock<Replica>,
    guard: Arc<Guard>,
    counters: AuthenticationMetrics,
}

/// Rejects an identity whose name has the prefix reserved for operators, so that no certificate, token or login service can grant operator
/// rights.
fn unless_operator(identity: ClientIdentity) -> Result<ClientIdentity, ReasonCode> {
    let user = identity.principal.0.as_str();
    if user.starts_with(OPERATOR_PREFIX) {
        tracing::warn!(
            user,
            "a client is refused: names that begin with {OPERATOR_PREFIX} are those of operators"
        );
        return Err(ReasonCode::NotAuthorized);
    }
    Ok(identity)
}

/// The authentication methods that a node may offer.
pub fn methods() -> Vec<Utf8String> {
    scram::method().into_iter().collect()
}

/// Checks whether a node could use the configuration.
///
/// # Errors
/// Returns all errors found in the files that the configuration names.
pub fn check(config: &Config) -> Result<(), Vec<AuthFileError>> {
    AuthenticationRules::load(config).map(drop)
}

impl Authentication {
    /// Creates the authentication service, reading all files that `config` names.
    ///
    /// # Errors
    /// Returns all errors found in the authentication files.
    pub fn load(config: &Config, counters: AuthenticationMetrics) -> Result<Self, Vec<AuthFileError>> {
        let guard = Arc::new(Guard::new(config.memory_mark, counters.clone()));
        let rules = ArcSwap::from_pointee(AuthenticationRules::load(config)?);
        guard.limit_addresses(config.wrong_passwords_per_address);
        let (watch, gone, replica): (FileWatch, _, _) = Default::default();
        watch.note(rules.load().stamps.clone(), Vec::new(), Instant::now());
        Ok(Self { rules, watch, gone, replica, guard, counters })
    }

    /// Supplies the started replica, which gives access to the cluster's users.
    pub fn attach(&self, replica: &Replica) {
        self.replica.get_or_init(|| replica.clone());
    }

    /// Reads the files of a new configuration, without putting the resulting rules in force.
    ///
    /// # Errors
    /// Returns all errors found in the authentication files.
    pub fn read(&self, config: &Config) -> Result<AuthenticationRules, Vec<AuthFileError>> {
        // The proxies change only at a restart, as those of links and of single sign-on do.
        let config = Config { proxies: self.rules.load().config.proxies.clone(), ..config.clone() };
        AuthenticationRules::load(&config).inspect_err(|_| {
            self.counters.files_refused.inc();
        })
    }

    /// Replaces the rules for new logins, and records the users that the new files no longer contain.
    pub fn put_in_force(&self, rules: AuthenticationRules) {
        self.guard.limit_addresses(rules.config.wrong_passwords_per_address);
        let rules = Arc::new(rules);
        let (before, now) = (self.rules.swap(Arc::clone(&rules)), Instant::now());
        let gone = before.file_users().filter(|name| !rules.has_file_user(name));
        self.gone.lock().extend(gone.map(|name| (name.into(), now)));
        self.watch.note(rules.stamps.clone(), Vec::new(), now);
    }

    /// Returns the users removed from the password files since the last call, each with the time of removal.
    pub fn take_gone(&self) -> HashMap<Box<str>, Instant> {
        std::mem::take(&mut self.gone.lock())
    }

    /// Whether this node's password file or SCRAM file lists the user.
    pub fn has_file_user(&self, name: &str) -> bool {
        self.rules.load().has_file_user(name)
    }

    /// Whether this node has any authentication source besides the cluster's own users.
    pub fn has_other_sources(&self) -> bool {
        let rules = self.rules.load();
        !rules.is_empty() || rules.scram.is_some()
    }

    /// Whether the cluster has ever had a user, or this node knows users from elsewhere.
    pub fn knows_users(&self) -> bool {
        self.has_other_sources()
            || self
                .replica
                .get()
                .is_none_or(|replica| replica.read(|broker| broker.registry().head().has_had_users))
    }

    /// Whether a listener of this node admits anonymous clients only until there is a user.
    pub fn closes_with_first_user(&self) -> bool {
        self.rules.load().config.closes_with_first_user
    }

    /// Describes why the last fetch from the JWT key server failed. `None` if it did not, or if there is no key server.
    pub fn key_server_failure(&self) -> Option<String> {
        self.rules.load().key_server()?.failure()
    }

    /// The cache of recently verified passwords.
    pub fn verified(&self) -> &VerifiedPasswords {
        &self.guard.remembered
    }

    /// Runs `work`, which hashes a new password, under the same limits as the hashes of logins. It may also compare the password with the
    /// `present` secrets of its user.
    ///
    /// # Errors
    /// Returns 0x89 (Server busy) if too many hashes are already queued.
    pub async fn hash<T: Send + 'static>(
        &self,
        present: Vec<SecretHash>,
        work: impl FnOnce(&[SecretHash]) -> T + Send + 'static,
    ) -> Result<T, ReasonCode> {
        let (hashing, mut memory, mut affordable) = (&self.guard.hashing, USUAL_MEMORY, Vec::new());
        // A hash that is too large for this node is replaced without a comparison.
        for secret in present {
            let hash = secret::of_password(&secret).and_then(|text| PasswordHash::read(text).ok());
            let needed = hash.map_or(0, |hash| hash.memory());
            if needed <= hashing.largest {
                memory = memory.max(needed);
                affordable.push(secret);
            }
        }
        hashing.run(memory, move || work(&affordable)).await
    }

    /// Periodically refreshes the keys from the JWT key server, until the future is dropped.
    pub async fn follow_keys(self: Arc<Self>) {
        loop {
            let server = self.rules.load().key_server().cloned();
            if let Some(server) = server {
                server.refresh(self.replica.get()).await;
            }
            quartet_replica::tick(LOOK).await;
        }
    }

    /// Returns the digests of the authentication files in force, for comparison between nodes.
    pub fn versions(&self) -> Vec<LoginFile> {
        self.rules.load().versions.clone()
    }

    /// Returns the changed files that were rejected because of errors, which keeps their previous versions in force.
    pub fn refused(&self) -> Vec<RefusedFile> {
        self.watch.refused()
    }

    /// Watches the authentication files and reloads them when they change, until the future is dropped.
    pub async fn follow(self: Arc<Self>) {
        loop {
            quartet_replica::tick(LOOK).await;
            if self.rules.load().config.files().next().is_none() {
                continue;
            }
            let all = Arc::clone(&self);
            // Use a blocking thread, so that a hanging disk delays only the next check of the files.
            spawn_blocking(move || all.look()).await.ok();
        }
    }

    /// Checks the files for changes once, and puts the new versions in force if all are valid.
    fn look(&self) {
        let rules = self.rules.load_full();
        let stamps = rules.config.stamps();
        if !self.watch.is_due(&stamps, false, Instant::now()) {
            return;
        }
        match AuthenticationRules::load(&rules.config) {
            Ok(new) => {
                self.put_in_force(new);
                tracing::info!("files of [authentication] have changed and are read again");
            }
            Err(faults) => {
                if !self.watch.note(stamps, faults.iter().map(Into::into).collect(), Instant::now()) {
                    return;
                }
                self.counters.files_refused.inc();
                for fault in faults {
                    tracing::error!(
                        "a changed file cannot be used, and the previous version stays in force: {fault}"
                    );
                }
            }
        }
    }

    /// Starts an MQTT 5 enhanced authentication exchange. Returns `None` if this node does not offer `method`.
    pub fn begin(&self, method: &Utf8String, peer: &ClientPeer) -> Option<Box<dyn Exchange>> {
        let file = self.rules.load().scram.clone();
        let is_offered =
            scram::method().as_ref() == Some(method) && (file.is_some() || self.look_up("").has_had_users);
        let exchange =
            ScramExchange::new(file, self.replica.get().cloned(), Arc::clone(&self.guard), peer.clone());
        is_offered.then(|| Box::new(exchange) as Box<dyn Exchange>)
    }

    fn look_up(&self, name: &str) -> Lookup {
        self.replica.get().map(|replica| replica.read(|broker| Lookup::of(broker, name))).unwrap_or_default()
    }

    /// Authenticates a client whose CONNECT has no Authentication Method.
    pub async fn identify(&self, login: LoginRequest) -> AuthenticationResult {
        let (by, answer) = self.found(&login).await;
        let answer = answer.and_then(unless_operator);
        self.counters.answered(by, Outcome::of(&answer));
        match answer {
            Ok(identity) => AuthenticationResult::Success { identity, data: None },
            Err(reason) => AuthenticationResult::Failure(reason),
        }
    }

    async fn found(&self, login: &LoginRequest) -> (DecidedBy, Result<ClientIdentity, ReasonCode>) {
        let ClientCredentials { user_name, password, .. } = &login.credentials;
        if let Some(name) = &login.peer.certificate {
            let is_another = user_name.as_ref().is_some_and(|user| user != name);
            let answer = match is_another {
                true => Err(ReasonCode::BadUserNameOrPassword),
                false => Ok(Principal(name.clone()).into()),
            };
            return (DecidedBy::Certificate, answer);
        }
        let mut attempt = self.guard.attempt(login);
        let rules = self.rules.load_full();
        let users = self.look_up(user_name.as_ref().map_or("", Utf8String::as_str));
        let says_nothing = user_name.is_none() && password.is_none();
        if says_nothing || (rules.is_empty() && !users.has_had_users && login.anonymous) {
            let anonymous = Principal(Utf8String::default()).into();
            return (
                DecidedBy::Nobody,
                if login.anonymous { Ok(anonymous) } else { Err(ReasonCode::NotAuthorized) },
            );
        }
        let begun = Instant::now();
        let asked = rules.ask(login, &users, self.replica.get(), &mut attempt).await;
        self.counters.lasted.add(begun.elapsed());
        let (by, answer) = match asked {
            // An empty name would make the client anonymous.
            Ok((by, identity)) if identity.principal.0.is_empty() => (by, Err(ReasonCode::NotAuthorized)),
            Ok((by, identity)) => (by, Ok(identity)),
            Err((by, reason)) => (by, Err(reason)),
        };
        attempt.end(&answer);
        (by, answer)
    }
}

#[cfg(test)]
mod tests;
