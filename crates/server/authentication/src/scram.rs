//! SCRAM-SHA-256 (RFC 5802, RFC 7677): client and node prove to each other that they know the password, without sending it.
//!
//! ```text
//!   CONNECT   n,,n=ann,r=<client nonce>                 ──► refused after too many failures
//!   AUTH 0x18 r=<both nonces>,s=<salt>,i=<iterations>   ◄── for unknown users too, always with the same salt
//!   AUTH 0x18 c=biws,r=<both nonces>,p=<proof>          ──► checked with the stored keys
//!   CONNACK   v=<signature>                             ◄── proves that the node has the keys
//! ```
//! Stolen [`ScramKeys`] are not enough to log in. Names and passwords are compared byte for byte (no SASLprep), and there is no channel
//! binding.

mod message;

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

use aws_lc_rs::hmac::{self, HMAC_SHA256, Key};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use quartet_admin::alarms::LoginFile;
use quartet_broker::Principal;
use quartet_connection::{AuthenticationResult, ClientIdentity};
use quartet_packet::{ReasonCode, Utf8String};
use quartet_replica::Replica;

use super::cluster_users::{self, Lookup};
use super::guard::Guard;
use super::password_file::{self, PasswordFile};
use super::password_hash::PasswordHash;
use super::scram_keys::{METHOD, ScramKeys};
use super::{AuthFileError, Exchange, secret};
use message::{ClientFinal, ClientFirst};
use quartet_edge::listener::ClientPeer;
use quartet_metrics::authentication::{DecidedBy, Outcome};

/// Returns `SCRAM-SHA-256` as the value of MQTT's Authentication Method property.
pub(super) fn method() -> Option<Utf8String> {
    Utf8String::try_from(METHOD).ok()
}

/// The length of the node's part of the nonce, in bytes.
const NONCE: usize = 18;

/// The users with SCRAM keys in a file.
pub(super) struct ScramFile {
    pub(super) version: LoginFile,
    by_name: HashMap<Box<str>, ScramKeys>,
    /// The HMAC key that derives fake salts for unknown users. It is computed from the file, so all nodes with the same file send the same
    /// salts.
    unknown: Key,
}

impl ScramFile {
    /// Reads the SCRAM keys from a password file. Users that have another kind of hash cannot use SCRAM.
    ///
    /// # Errors
    /// Fails if the file is invalid, or if it has users but none with SCRAM keys.
    pub(super) fn load(path: &Path) -> Result<Self, Vec<AuthFileError>> {
        let file = PasswordFile::load(password_file::SCRAM_SETTING, path)?;
        let mut first: &str = "";
        let mut by_name = HashMap::new();
        for (name, hash, text) in file.users() {
            if let PasswordHash::Scram(keys) = hash {
                by_name.insert(Box::from(name), keys.clone());
                first = if first.is_empty() || text < first { text } else { first };
            }
        }
        if by_name.is_empty() && !file.is_empty() {
            let wrong = "none of its users has keys for SCRAM; `quartet passwd --scram FILE USER` makes them";
            return Err(vec![AuthFileError::of_file(password_file::SCRAM_SETTING, path, wrong)]);
        }
        let unknown = Key::new(HMAC_SHA256, first.as_bytes());
        let version = file.version(password_file::SCRAM_SETTING);
        Ok(Self { version, by_name, unknown })
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.by_name.keys().map(|name| &**name)
    }

    pub(super) fn has(&self, user: &str) -> bool {
        self.by_name.contains_key(user)
    }
}

/// The server side of one client's SCRAM exchange.
pub(super) struct ScramExchange {
    file: Option<Arc<ScramFile>>,
    /// The replica in which the cluster's users are looked up.
    replica: Option<Replica>,
    guard: Arc<Guard>,
    peer: ClientPeer,
    nonce: String,
    begun: Option<ScramChallenge>,
}

/// The state kept between sending the challenge and receiving the client's proof.
struct ScramChallenge {
    user: Utf8String,
    /// The user's keys that the proof may match, each with the identity that it establishes. Empty for an unknown user.
    keys: Vec<(ScramKeys, ClientIdentity)>,
    /// The header of the client's first message, which it must repeat.
    header: String,
    nonce: String,
    /// The start of SCRAM's `AuthMessage`, which both sides sign. The client's final message is appended later.
    said: String,
}

impl ScramExchange {
    pub(super) fn new(
        file: Option<Arc<ScramFile>>,
        replica: Option<Replica>,
        guard: Arc<Guard>,
        peer: ClientPeer,
    ) -> Self {
        Self {
            file,
            replica,
            guard,
            peer,
            nonce: STANDARD.encode(rand::random::<[u8; NONCE]>()),
            begun: None,
        }
    }

    /// Returns the user's SCRAM keys: from the cluster if the user has a secret there, otherwise from the file. Also returns decoy keys,
    /// for the challenge to an unknown user.
    fn keys(&self, user: &Utf8String) -> (Vec<(ScramKeys, ClientIdentity)>, ScramKeys) {
        let look = |replica: &Replica| replica.read(|broker| Lookup::of(broker, user.as_str()));
        let Lookup { secrets, seed, .. } = self.replica.as_ref().map(look).unwrap_or_default();
        let of_cluster = |hash| Some((secret::scram_keys(hash)?, cluster_users::identity(user, hash)));
        let mut keys: Vec<_> = secrets.iter().filter_map(of_cluster).collect();
        if secrets.is_empty() {
            let of_file = self.file.as_ref().and_then(|file| file.by_name.get(user.as_str()));
            keys.extend(of_file.map(|keys| (keys.clone(), Principal(user.clone()).into())));
        } else if keys.is_empty() {
            tracing::warn!(
                user = user.as_str(),
                "this user has no keys for SCRAM; set its password with quartet user passwd --scram"
            );
        }
        let of_seed = || Key::new(HMAC_SHA256, &seed.to_be_bytes());
        let unknown = self.file.as_ref().map_or_else(of_seed, |file| file.unknown.clone());
        (keys, ScramKeys::of_nobody(hmac::sign(&unknown, user.as_bytes()).as_ref()))
    }

    fn first(&mut self, data: &str) -> Result<AuthenticationResult, ReasonCode> {
        let first = ClientFirst::read(data).ok_or(ReasonCode::NotAuthorized)?;
        let user = Utf8String::try_from(first.user.as_str()).map_err(|_| ReasonCode::NotAuthorized)?;
        self.guard.admits(self.peer.address.ip(), user.as_str())?;
        let (keys, of_nobody) = self.keys(&user);
        let named = keys.first().map_or(&of_nobody, |(keys, _)| keys);
        let nonce = format!("{}{}", first.nonce, self.nonce);
        let answer = format!("r={nonce},s={},i={}", STANDARD.encode(&named.salt), named.iterations);
        let said = format!("{},{answer}", first.bare);
        let header = first.header.to_owned();
        self.begun = Some(ScramChallenge { user, keys, header, nonce, said });
        Ok(AuthenticationResult::Continue { data: Some(answer.into()) })
    }

    fn last(&mut self, begun: ScramChallenge, data: &str) -> Result<AuthenticationResult, ReasonCode> {
        let last = ClientFinal::read(data).ok_or(ReasonCode::NotAuthorized)?;
        if last.nonce != begun.nonce || last.header != begun.header.as_bytes() {
            return Err(ReasonCode::NotAuthorized);
        }
        // Check the throttle again, or all exchanges that were opened in parallel would get their guess.
        self.guard.admits(self.peer.address.ip(), begun.user.as_str())?;
        let said = format!("{},{}", begun.said, last.without_proof);
        let Some((keys, identity)) =
            begun.keys.into_iter().find(|(keys, _)| keys.are_proven(&said, &last.proof))
        else {
            self.guard.note_failure(self.peer.address.ip(), begun.user.as_str());
            return Err(ReasonCode::BadUserNameOrPassword);
        };
        self.guard.note_success(self.peer.address.ip(), begun.user.as_str());
        // A client with a certificate cannot become another user with a password.
        if self.peer.certificate.as_ref().is_some_and(|name| *name != begun.user) {
            return Err(ReasonCode::BadUserNameOrPassword);
        }
        let signature = format!("v={}", STANDARD.encode(keys.signature(&said)));
        Ok(AuthenticationResult::Success { identity, data: Some(signature.into()) })
    }
}

impl Exchange for ScramExchange {
    fn step(&mut self, data: Option<Bytes>) -> BoxFuture<'_, AuthenticationResult> {
        let data = data.unwrap_or_default();
        let answer = match (std::str::from_utf8(&data), self.begun.take()) {
            (Err(_), _) => Err(ReasonCode::NotAuthorized),
            (Ok(data), None) => self.first(data),
            (Ok(data), Some(begun)) => self.last(begun, data),
        };
        if !matches!(answer, Ok(AuthenticationResult::Continue { .. })) {
            let outcome =
                answer.as_ref().map_or_else(|reason| Outcome::of_refusal(*reason), |_| Outcome::Accepted);
            self.guard.counters.answered(DecidedBy::Scram, outcome);
        }
        std::future::ready(answer.unwrap_or_else(AuthenticationResult::Failure)).boxed()
    }
}

#[cfg(test)]
mod tests;
