//! Checks an ID token of OpenID Connect (Core 1.0, section 3.1.3.7).

use std::time::Duration;

use jsonwebtoken::Algorithm::{self, ES256, ES384, EdDSA, PS256, PS384, PS512, RS256, RS384, RS512};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{decode, decode_header};
use serde_json::Value;

use super::{MOST_TRIED, keys, validation};

/// The accepted signature algorithms: only public-key ones. Each of the provider's keys determines which of them it can verify.
const ALGORITHMS: [Algorithm; 9] = [RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, EdDSA];

/// The allowed difference between the clocks of the provider and this node.
const LEEWAY: Duration = Duration::from_secs(60);

/// The claim values that the ID token of one login must have.
pub(crate) struct Expected<'a> {
    pub(crate) issuer: &'a str,
    pub(crate) client_id: &'a str,
    pub(crate) nonce: &'a str,
}

/// Verifies an ID token against the provider's `key_set`. Returns its claims, or the reason why it is rejected.
pub(crate) fn claims(
    token: &str,
    key_set: &Value,
    Expected { issuer, client_id, nonce }: Expected<'_>,
) -> Result<Value, String> {
    let header =
        decode_header(token).ok().filter(|header| header.crit.is_none() && ALGORITHMS.contains(&header.alg));
    let header = header.ok_or(
        "it is not signed with a public key; let the provider sign it with RS256, and not encrypt it",
    )?;
    let (keys, rules) = (
        keys::of_set(key_set, &ALGORITHMS)?,
        validation(header.alg, LEEWAY, Some(issuer), &[client_id.to_owned()]),
    );
    let mut tried = keys
        .iter()
        .filter(|key| key.fits(header.alg, header.kid.as_deref()))
        .take(MOST_TRIED)
        .map(|key| decode::<Value>(token, &key.key, &rules));
    let signed =
        tried.find(|tried| !tried.as_ref().is_err_and(|error| *error.kind() == ErrorKind::InvalidSignature));
    let other_audience = || format!("its audience is not {client_id:?}, which is http.oidc.client_id");
    let token = signed.ok_or("its signature is not made with a key of the provider")?.map_err(|error| match error.kind() {
        ErrorKind::InvalidIssuer => format!("its issuer is not {issuer:?}; the browser and the nodes must reach the provider under one name"),
        ErrorKind::InvalidAudience => other_audience(),
        ErrorKind::ExpiredSignature | ErrorKind::ImmatureSignature => "it has expired or is not valid yet; compare the clocks of provider and node".to_owned(),
        _ => error.to_string(),
    })?;
    match token.claims {
        claims if claims.get("azp").is_some_and(|party| party != client_id) => Err(other_audience()),
        claims if claims["nonce"] != nonce => {
            Err("its nonce is not that of this login; sign in again".to_owned())
        }
        claims => Ok(claims),
    }
}
