//! JSON Web Tokens as passwords (RFC 7519): a valid signature proves the claims about the client.
//!
//! ```text
//!   password ── a token? ─► algorithm listed? ─► a matching key ─► signature, exp, nbf, iss, aud ─► the user, until exp
//!                  │ no             │ no            │ no                    │ no
//!                  ▼                └───────────────┴───────────────────────┴──► refused
//!              next check
//! ```
//! A token with an audience is only for the recipients that it names (RFC 7519 section 4.1.3). A node without a configured audience refuses
//! it.
//!
//! The configuration lists the accepted algorithms, and a key is used only with algorithms of its own family. So a token cannot select a
//! weaker check, or use a public key as an HMAC secret. The user name in CONNECT is ignored, because clients before MQTT 5.0 must send one
//! with any password. Tokens cannot be guessed, so failures are not throttled. When a token expires, its connection is closed with 0xA0
//! (Maximum connect time), and the client may reconnect with a new token.

pub mod claims;
pub(crate) mod id_token;
pub mod key_server;
mod keys;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jsonwebtoken::errors::{Error, ErrorKind};
use jsonwebtoken::{Algorithm, Header, Validation, decode, decode_header};
use quartet_acl::AccessList;
use quartet_admin::alarms::LoginFile;
use quartet_broker::Principal;
use quartet_connection::ClientIdentity;
use quartet_egress::proxy::Proxies;
use quartet_packet::{ReasonCode, Utf8String};
use quartet_replica::Replica;
use serde_json::Value;
use tokio::time::Instant;

use super::{AuthFileError, CheckResult, LoginRequest};
use key_server::KeyServer;
use keys::TokenKey;

/// Maximum number of keys tried for one token. Several keys can match if the token has no key id.
const MOST_TRIED: usize = 8;

/// How to check tokens, and which claims are used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Where the keys come from.
    pub key: KeySource,
    /// The accepted signature algorithms.
    pub algorithms: Vec<Algorithm>,
    /// The value that `iss` must have.
    pub issuer: Option<String>,
    /// The accepted values of the `aud` claim. If this list is empty, any token that has an `aud` is rejected.
    pub audiences: Vec<String>,
    /// Values that a token's claims must have.
    pub required_claims: Vec<claims::RequiredClaim>,
    /// The claim with the user name.
    pub user_claim: String,
    /// The claim with the name of the tenant.
    pub tenant_claim: Option<String>,
    /// The claims with the topics to which the client may publish and subscribe.
    pub topic_claims: Option<TopicClaims>,
    /// The allowed difference between the clocks of the issuer and this node.
    pub leeway: Duration,
}

/// The source of the keys that verify token signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// A file on this node.
    File(KeyFile),
    /// A server that publishes the keys as a JSON Web Key Set.
    Server(key_server::Config),
}

impl KeySource {
    /// Returns the local file that this source reads: the key file, or the CA file for the key server.
    pub(super) fn path(&self) -> Option<&Path> {
        match self {
            Self::File(KeyFile::One(path) | KeyFile::Set(path)) => Some(path),
            Self::Server(server) => server.authority.as_deref(),
        }
    }
}

/// A file with one or several keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyFile {
    /// A secret, or a public key in PEM.
    One(PathBuf),
    /// A JSON Web Key Set (RFC 7517).
    Set(PathBuf),
}

/// The names of claims that hold one topic filter or a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicClaims {
    /// The claim with the topics that the client may publish to.
    pub publish: String,
    /// The claim with the topics that the client may receive.
    pub subscribe: String,
}

/// Why a token is refused.
enum TokenFault {
    /// No known key verifies the signature. This includes a known key id, because some issuers replace a key without changing its id.
    Key(String),
    Other(String),
}

/// Whether a password has the form of a token.
pub fn is_token(password: &[u8]) -> bool {
    decode_header(password).is_ok()
}

pub(super) struct JwtCheck {
    config: Config,
    /// The keys that were read from a file.
    keys: Vec<TokenKey>,
    pub(super) version: Option<LoginFile>,
    pub(super) server: Option<Arc<KeyServer>>,
    /// The token validation rules for each accepted algorithm.
    validations: Vec<(Algorithm, Validation)>,
}

impl JwtCheck {
    /// Creates the JWT check, reading the key file or preparing the client for the key server.
    ///
    /// # Errors
    /// Fails if the key file, or the key server's CA file, is unreadable or invalid.
    pub(super) fn load(config: &Config, proxies: &Proxies) -> Result<Self, AuthFileError> {
        let (keys, version, server) = match &config.key {
            KeySource::File(file) => {
                let keys = keys::load(file, &config.algorithms)?;
                let version = keys::version(file, &keys)?;
                (keys, Some(version), None)
            }
            KeySource::Server(server) => {
                (Vec::new(), None, Some(Arc::new(KeyServer::load(server, &config.algorithms, proxies)?)))
            }
        };
        let validations = config.algorithms.iter().map(|algorithm| {
            (*algorithm, validation(*algorithm, config.leeway, config.issuer.as_deref(), &config.audiences))
        });
        Ok(Self { config: config.clone(), keys, version, server, validations: validations.collect() })
    }

    /// Verifies the password as a JWT, or returns `Unknown` if it is not one. `replica` is used to persist keys fetched from a key server.
    pub(super) async fn ask(&self, claim: &LoginRequest, replica: Option<&Replica>) -> CheckResult {
        let Some(token) = &claim.credentials.password else { return CheckResult::Unknown };
        let Ok(header) = decode_header(token) else { return CheckResult::Unknown };
        let (begun, mut found) = (Instant::now(), self.identity(token, &header));
        if let (Err(TokenFault::Key(_)), Some(server)) = (&found, &self.server) {
            let is_fresh = server.fetch_after(begun, replica).await;
            found = self.identity(token, &header);
            if !is_fresh && matches!(found, Err(TokenFault::Key(_))) {
                return CheckResult::Refused(ReasonCode::ServerUnavailable);
            }
        }
        match found {
            Ok(identity) => CheckResult::Accepted(identity),
            Err(TokenFault::Key(why) | TokenFault::Other(why)) => {
                let client_id = claim.credentials.client_id.as_str();
                // Log at warning level, so that the rate limit for repeated log lines applies.
                tracing::warn!(client = %claim.peer.address, client_id, "a client's token is refused: {why}");
                CheckResult::Refused(ReasonCode::BadUserNameOrPassword)
            }
        }
    }

    fn identity(&self, token: &[u8], header: &Header) -> Result<ClientIdentity, TokenFault> {
        if let Some(names) = &header.crit {
            return Err(TokenFault::Other(format!(
                "its header has crit = {names:?}, and this node supports none of these (RFC 7515 section 4.1.11); have it issued without them"
            )));
        }
        let algorithm = header.alg;
        let listed = self.validations.iter().find(|(listed, _)| *listed == algorithm);
        let (_, validation) = listed.ok_or_else(|| {
            TokenFault::Other(format!(
                "{algorithm:?}, with which it is signed, is not in authentication.jwt.algorithms"
            ))
        })?;
        let mut why =
            "no key matches; compare the kid in its header with the keys of [authentication.jwt]".to_owned();
        let key_id = header.kid.as_deref();
        let fetched = self.server.as_ref().and_then(|server| server.keys());
        for key in fetched
            .as_deref()
            .unwrap_or(&self.keys)
            .iter()
            .filter(|key| key.fits(algorithm, key_id))
            .take(MOST_TRIED)
        {
            match decode::<Value>(token, &key.key, validation) {
                Ok(token) => return self.read(&token.claims, key).map_err(TokenFault::Other),
                Err(error) if *error.kind() == ErrorKind::InvalidSignature => {
                    "its signature is wrong: it was signed with another key than that of [authentication.jwt]"
                        .clone_into(&mut why);
                }
                Err(error) => return Err(TokenFault::Other(self.in_words(&error))),
            }
        }
        Err(TokenFault::Key(why))
    }

    /// Explains which claim is wrong.
    fn in_words(&self, error: &Error) -> String {
        let leeway = self.config.leeway;
        match error.kind() {
            ErrorKind::MissingRequiredClaim(claim) => {
                format!("it has no claim {claim}, or one of another type than in RFC 7519")
            }
            ErrorKind::InvalidClaimFormat(claim) => format!("its claim {claim} is not a number of seconds"),
            ErrorKind::ExpiredSignature => {
                format!("its claim exp is over for more than {leeway:?}; the client needs a new token")
            }
            ErrorKind::ImmatureSignature => {
                format!("its claim nbf is more than {leeway:?} ahead; compare the clocks of issuer and node")
            }
            ErrorKind::InvalidIssuer => format!(
                "its claim iss is not {:?}, as authentication.jwt.issuer wants it",
                self.config.issuer.as_deref().unwrap_or_default()
            ),
            ErrorKind::InvalidAudience => format!(
                "its claim aud does not name {:?}, which is authentication.jwt.audience: it is for another recipient",
                self.config.audiences.join(" or ")
            ),
            _ => error.to_string(),
        }
    }

    /// Builds the client's identity from a token with a valid signature, checking the claims that the JWT library does not.
    fn read(&self, claims: &Value, key: &TokenKey) -> Result<ClientIdentity, String> {
        if let (None, Some(issuer)) = (&self.config.issuer, &key.issuer) {
            claims::check_issuer(claims, issuer)?;
        }
        claims::check_required(claims, &self.config.required_claims)?;
        if self.config.audiences.is_empty()
            && let Some(audience) = claims.get("aud").filter(|audience| !audience.is_null())
        {
            return Err(format!(
                "its claim aud is {audience}, and this node has no configured audience; write audience under \
                 [authentication.jwt]"
            ));
        }
        let claim = &self.config.user_claim;
        let user = claims::find(claims, claim).and_then(Value::as_str).filter(|user| !user.is_empty());
        let user = user.and_then(|user| Utf8String::try_from(user).ok());
        let user = user.ok_or_else(|| format!("its claim {claim:?} names no user"))?;
        let expires = claims.get("exp").and_then(Value::as_f64).ok_or("it never expires")?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0.0, |since| since.as_secs_f64());
        // The JWT library has already rejected expired tokens. An expiry too distant for a `Duration` means no limit.
        let left = (expires + self.config.leeway.as_secs_f64() - now).max(0.0);
        let lifetime = Duration::try_from_secs_f64(left).ok();
        let grants = match &self.config.topic_claims {
            None => AccessList::default(),
            Some(TopicClaims { publish, subscribe }) => AccessList::granting(
                filters(claims, publish),
                filters(claims, subscribe),
            )
            .map_err(|problems| {
                problems.first().map_or_else(String::new, |problem| format!("its topics: {}", problem.text))
            })?,
        };
        let tenant = self.config.tenant_claim.as_ref().map(|claim| {
            claims::tenant(claims, claim)
                .ok_or_else(|| format!("its claim {claim:?} does not name exactly one tenant"))
        });
        Ok(ClientIdentity {
            principal: Principal(user),
            secret: None,
            lifetime,
            grants,
            tenant: tenant.transpose()?,
        })
    }
}

/// The topic filters in a claim; none if it is missing or of another type.
fn filters<'a>(claims: &'a Value, claim: &str) -> Vec<&'a str> {
    match claims::find(claims, claim) {
        Some(Value::String(filter)) => vec![filter],
        Some(Value::Array(filters)) => filters.iter().filter_map(Value::as_str).collect(),
        Some(_) | None => Vec::new(),
    }
}

fn validation(
    algorithm: Algorithm,
    leeway: Duration,
    issuer: Option<&str>,
    audiences: &[String],
) -> Validation {
    let mut validation = Validation::new(algorithm);
    validation.leeway = leeway.as_secs();
    validation.validate_nbf = true;
    // Without a configured audience, `JwtCheck::read` checks `aud` instead of the library, so that the error can quote the token's
    // audience.
    validation.validate_aud = !audiences.is_empty();
    let mut required = vec!["exp"];
    if let Some(issuer) = issuer {
        validation.set_issuer(&[issuer]);
        required.push("iss");
    }
    if validation.validate_aud {
        validation.set_audience(audiences);
        required.push("aud");
    }
    validation.set_required_spec_claims(&required);
    validation
}

#[cfg(test)]
mod tests;
