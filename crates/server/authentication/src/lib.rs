//! Finds out who a client is, before its CONNECT is proposed.
//!
//! ```text
//!                          ┌─ a certificate: its name, if the user name is missing or the same
//!  CONNECT without a ──────┼─ neither user name nor password: anonymous, where the listener allows it
//!  method: identify        └─ the users of the cluster, then the checks in the configured order: jwt, password_file, http
//!                                ├─ the first check that knows the client decides: accepted or refused
//!                                └─ no check knows it: refused
//!  CONNECT with a method ──── its Exchange (SCRAM), step by step: begin
//! ```
//! A refusal ends the chain, so that a wrong password cannot be right in a later check. `quartet-connection` handles the packets and calls
//! this module. Files are read again after a change and on reload, always together; with an error in one of them the previous version of
//! all stays in force (`rules.rs`). `guard.rs` slows guessing down and keeps it cheap for the node.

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
use quartet_broker::Principal;
use quartet_connection::{AuthenticationResult, ClientCredentials, ClientIdentity};
use quartet_packet::{ReasonCode, Utf8String};
use quartet_replica::Replica;

use cluster_users::Lookup;
pub use file_error::AuthFileError;
use guard::Guard;
pub use mechanism::Exchange;
use quartet_edge::file_watch::{FileWatch, RefusedFile};
use quartet_edge::listener::ClientPeer;
use quartet_metrics::authentication::{AuthenticationMetrics, DecidedBy, Outcome};
pub use rules::AuthenticationRules;
use scram::ScramExchange;
pub use url::{Url, UrlError};
use verified_passwords::VerifiedPasswords;

/// Pause between two looks at the files, which take a few system calls.
const LOOK: Duration = Duration::from_secs(1);

/// The configured checks. Relative paths start at the working directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// The checks of user name and password, in this order. Each is configured below.
    pub order: Vec<IdentitySource>,
    /// How JWTs are checked, if they are.
    pub jwt: Option<jwt::Config>,
    /// User names with password hashes.
    pub password_file: Option<PathBuf>,
    /// An HTTP server that identifies clients.
    pub http: Option<http::Config>,
    /// User names with SCRAM keys; may be the same file.
    pub scram: Option<PathBuf>,
    /// Wrong passwords of one address, each counted once, before its clients have to wait; 0 is no limit.
    pub wrong_passwords_per_address: u32,
}

/// A way to check a user name and a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdentitySource {
    /// The password is a JWT.
    Jwt,
    /// A file of password hashes.
    PasswordFile,
    /// A login service.
    Http,
}

/// A client to identify, without an authentication method.
#[derive(Clone, Debug)]
pub struct LoginRequest {
    /// The client's address and certificate.
    pub peer: ClientPeer,
    /// What its CONNECT says.
    pub credentials: ClientCredentials,
    /// Whether the listener accepts anonymous clients.
    pub anonymous: bool,
}

enum CheckResult {
    Accepted(ClientIdentity),
    /// The credentials are wrong, or the check failed.
    Refused(ReasonCode),
    /// The client is unknown here: the next check decides.
    Unknown,
    /// The check is down: the next one decides, if it knows the client.
    Down,
}

/// Shared by all connections of the process.
pub struct Authentication {
    rules: ArcSwap<AuthenticationRules>,
    watch: FileWatch,
    /// Users that have left the files, and when, until their connections are closed.
    gone: Mutex<HashMap<Box<str>, Instant>>,
    /// Has the users of the cluster. It starts after the files are read.
    replica: OnceLock<Replica>,
    guard: Arc<Guard>,
    counters: AuthenticationMetrics,
}

/// No certificate, token or server may give a client the rights of an operator.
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
/// All errors in its files.
pub fn check(config: &Config) -> Result<(), Vec<AuthFileError>> {
    AuthenticationRules::load(config).map(drop)
}

impl Authentication {
    /// Reads all files.
    ///
    /// # Errors
    /// All their errors.
    pub fn load(config: &Config, counters: AuthenticationMetrics) -> Result<Self, Vec<AuthFileError>> {
        let guard = Arc::new(Guard::new(counters.clone()));
        let rules = ArcSwap::from_pointee(AuthenticationRules::load(config)?);
        guard.limit_addresses(config.wrong_passwords_per_address);
        let (watch, gone, replica): (FileWatch, _, _) = Default::default();
        watch.note(rules.load().stamps.clone(), Vec::new(), Instant::now());
        Ok(Self { rules, watch, gone, replica, guard, counters })
    }

    /// Adds the running replica.
    pub fn attach(&self, replica: &Replica) {
        self.replica.get_or_init(|| replica.clone());
    }

    /// Reads all files for a new configuration.
    ///
    /// # Errors
    /// All their errors.
    pub fn read(&self, config: &Config) -> Result<AuthenticationRules, Vec<AuthFileError>> {
        AuthenticationRules::load(config).inspect_err(|_| {
            self.counters.files_refused.inc();
        })
    }

    /// Replaces the rules for new clients.
    pub fn put_in_force(&self, rules: AuthenticationRules) {
        self.guard.limit_addresses(rules.config.wrong_passwords_per_address);
        let rules = Arc::new(rules);
        let (before, now) = (self.rules.swap(Arc::clone(&rules)), Instant::now());
        let gone = before.file_users().filter(|name| !rules.has_file_user(name));
        self.gone.lock().extend(gone.map(|name| (name.into(), now)));
        self.watch.note(rules.stamps.clone(), Vec::new(), now);
    }

    /// The users that have left the files since the last call, and when.
    pub fn take_gone(&self) -> HashMap<Box<str>, Instant> {
        std::mem::take(&mut self.gone.lock())
    }

    /// Whether a file of this node has this user.
    pub fn has_file_user(&self, name: &str) -> bool {
        self.rules.load().has_file_user(name)
    }

    /// Whether this node has another source of users than the cluster.
    pub fn has_other_sources(&self) -> bool {
        let rules = self.rules.load();
        !rules.is_empty() || rules.scram.is_some()
    }

    /// What is wrong with the server of the keys for tokens.
    pub fn key_server_failure(&self) -> Option<String> {
        self.rules.load().key_server()?.failure()
    }

    /// The passwords that were found right lately.
    pub fn verified(&self) -> &VerifiedPasswords {
        &self.guard.remembered
    }

    /// Makes the hash of a new password in one of the places for hashes.
    ///
    /// # Errors
    /// Too many wait for one.
    pub async fn hash<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ReasonCode> {
        self.guard.hashing.run(work).await
    }

    /// Fetches the keys for tokens whenever that is due, until dropped.
    pub async fn follow_keys(self: Arc<Self>) {
        loop {
            let server = self.rules.load().key_server().cloned();
            if let Some(server) = server {
                server.refresh(self.replica.get()).await;
            }
            quartet_replica::tick(LOOK).await;
        }
    }

    /// The versions of the files in force.
    pub fn versions(&self) -> Vec<LoginFile> {
        self.rules.load().versions.clone()
    }

    /// Why the files on disk are not those in force.
    pub fn refused(&self) -> Vec<RefusedFile> {
        self.watch.refused()
    }

    /// Follows the files until dropped.
    pub async fn follow(self: Arc<Self>) {
        loop {
            quartet_replica::tick(LOOK).await;
            if self.rules.load().config.files().next().is_none() {
                continue;
            }
            let all = Arc::clone(&self);
            // A disk that hangs delays only the next look.
            tokio::task::spawn_blocking(move || all.look()).await.ok();
        }
    }

    /// Looks at the files once, and uses changed ones if all are valid.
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

    /// Begins an exchange with this method; `None` if it is not offered.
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

    /// Identifies a client without an authentication method.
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
