//! Checks what an OpenID provider signs: an ID token (Core 1.0, section 3.1.3.7), and user info (section 5.3.2).
//!
//! The JWT library checks only signatures here. It cannot read a token with ES512, and some providers have several issuers.

use aws_lc_rs::signature::{ECDSA_P521_SHA512_FIXED, UnparsedPublicKey};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::Algorithm::{self, ES256, ES384, EdDSA, PS256, PS384, PS512, RS256, RS384, RS512};
use jsonwebtoken::{crypto, get_current_timestamp};
use serde_json::Value;

use super::{MOST_TRIED, claims, keys};

/// The accepted signature algorithms besides ES512: only public-key ones. Each of the provider's keys determines which of them it can
/// verify.
const ALGORITHMS: [Algorithm; 9] = [RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, EdDSA];

/// The allowed difference between the clocks of the provider and this node, in seconds.
const LEEWAY: f64 = 60.0;

/// Google documents that its tokens name this issuer with or without the scheme.
const GOOGLE: &str = "https://accounts.google.com";

/// Entra ID has this in the issuer of an address that serves all its tenants.
pub(crate) const ANY_TENANT: &str = "{tenantid}";

/// The claim values that the ID token of one login must have.
#[derive(Clone, Copy)]
pub(crate) struct Expected<'a> {
    pub(crate) issuer: &'a str,
    /// The values that `tid` may have. If there are none, `issuer` alone decides.
    pub(crate) tenants: &'a [String],
    pub(crate) client_id: &'a str,
    pub(crate) nonce: &'a str,
}

/// The content of a token with a valid signature. Its claims are not checked yet.
pub(crate) struct Signed {
    claims: Value,
    /// The only issuer that may use the token's key, if the key set names one.
    key_issuer: Option<String>,
}

/// Verifies a token's signature. Returns `None` if no key of `key_set` has made it.
pub(crate) fn verify(token: &str, key_set: &Value) -> Result<Option<Signed>, String> {
    const UNSIGNED: &str =
        "it is not signed with a public key; let the provider sign it with RS256, and not encrypt it";
    let object = |part: &str| {
        serde_json::from_slice::<Value>(&URL_SAFE_NO_PAD.decode(part).ok()?).ok().filter(Value::is_object)
    };
    let (message, signature) = token.rsplit_once('.').ok_or(UNSIGNED)?;
    let (header, claims) = message
        .split_once('.')
        .and_then(|(header, claims)| object(header).zip(object(claims)))
        .ok_or(UNSIGNED)?;
    if !header["crit"].is_null() {
        return Err(
            "its header has crit, which this node does not support; have it issued without".to_owned()
        );
    }
    let (name, key_id, message) =
        (header["alg"].as_str().unwrap_or_default(), header["kid"].as_str(), message.as_bytes());
    let key_issuer = if name == "ES512" {
        let signature = URL_SAFE_NO_PAD.decode(signature).unwrap_or_default();
        let has_signed = |point: &[u8]| {
            UnparsedPublicKey::new(&ECDSA_P521_SHA512_FIXED, point).verify(message, &signature).is_ok()
        };
        let mut keys = keys::for_es512(key_set, key_id)?.into_iter().take(MOST_TRIED);
        keys.find(|(point, _)| has_signed(point)).map(|(_, issuer)| issuer)
    } else {
        let algorithm = name.parse().ok().filter(|one| ALGORITHMS.contains(one)).ok_or(UNSIGNED)?;
        let keys = keys::of_set(key_set, &ALGORITHMS)?.into_iter();
        keys.filter(|key| key.fits(algorithm, key_id))
            .take(MOST_TRIED)
            .find(|key| crypto::verify(signature, message, &key.key, algorithm).unwrap_or(false))
            .map(|key| key.issuer)
    };
    Ok(key_issuer.map(|key_issuer| Signed { claims, key_issuer }))
}

impl Signed {
    /// Returns the claims of an ID token, or the reason why it is refused.
    pub(crate) fn id_token(self, expected: Expected<'_>) -> Result<Value, String> {
        let (Self { claims, key_issuer }, Expected { issuer, tenants, client_id, nonce }) = (self, expected);
        if !tenants.is_empty() && !tenants.iter().any(|tenant| claims["tid"] == tenant.as_str()) {
            return Err(format!(
                "its tenant {:.100} is not in http.oidc.entra_tenants",
                claims["tid"].to_string()
            ));
        }
        expected.check_issuer(&claims)?;
        // All tenants share one key set, in which a key may be meant for only one of them.
        if let Some(key_issuer) = key_issuer.filter(|_| issuer.contains(ANY_TENANT)) {
            claims::check_issuer(&claims, &key_issuer)
                .map_err(|_| format!("its key is only for the issuer {key_issuer:?}"))?;
        }
        if !names(&claims["aud"], client_id) {
            return Err(format!("its audience is not {client_id:?}, which is http.oidc.client_id"));
        }
        if claims.get("azp").is_some_and(|party| party != client_id) {
            return Err(format!(
                "its claim azp names another client than {client_id:?}, which is http.oidc.client_id"
            ));
        }
        let (now, begins) =
            (get_current_timestamp() as f64, claims.get("nbf").map_or(Some(0.0), Value::as_f64));
        let (begins, ends) = begins
            .zip(claims["exp"].as_f64())
            .ok_or("its claim exp is missing, or exp or nbf is no number")?;
        if !(begins - LEEWAY..=ends + LEEWAY).contains(&now) {
            return Err(
                "it has expired or is not valid yet; compare the clocks of provider and node".to_owned()
            );
        }
        if claims["nonce"] != nonce {
            return Err("its nonce is not that of this login; sign in again".to_owned());
        }
        Ok(claims)
    }

    /// Returns the claims of signed user info. It need not name an issuer or an audience, but it must not name others.
    pub(crate) fn user_info(self, id_token: &Value, client_id: &str) -> Result<Value, String> {
        let bare =
            |issuer: &Value| issuer.as_str().map(|issuer| issuer.trim_start_matches("https://").to_owned());
        match self.claims {
            claims if claims.get("iss").is_some_and(|issuer| bare(issuer) != bare(&id_token["iss"])) => {
                Err("its issuer is not that of the ID token".to_owned())
            }
            claims if claims.get("aud").is_some_and(|audience| !names(audience, client_id)) => {
                Err(format!("its audience is not {client_id:?}"))
            }
            claims => Ok(claims),
        }
    }
}

impl Expected<'_> {
    fn check_issuer(&self, claims: &Value) -> Result<(), String> {
        let tenant = self.tenants.iter().filter(|tenant| claims["tid"] == tenant.as_str());
        if spellings(self.issuer, tenant).any(|issuer| names(&claims["iss"], &issuer)) {
            return Ok(());
        }
        Err(format!(
            "its issuer is {:.300}, and not {:?}; the browser and the nodes must reach the provider under one name",
            claims["iss"].to_string(),
            self.issuer
        ))
    }
}

/// The values of `iss` that stand for `issuer`. An issuer of all tenants stands for only those in `tenants`.
pub(crate) fn spellings<'a>(
    issuer: &str,
    tenants: impl Iterator<Item = &'a String>,
) -> impl Iterator<Item = String> {
    let all = match issuer {
        GOOGLE => vec![GOOGLE.to_owned(), GOOGLE.replace("https://", "")],
        _ if issuer.contains(ANY_TENANT) => {
            tenants.map(|tenant| issuer.replace(ANY_TENANT, tenant)).collect()
        }
        _ => vec![issuer.to_owned()],
    };
    all.into_iter()
}

/// Whether a claim is this text, or lists it.
fn names(claim: &Value, wanted: &str) -> bool {
    claim == wanted || claim.as_array().is_some_and(|all| all.iter().any(|one| one == wanted))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(issuer: &str, tenants: &[&str], key_issuer: Option<&str>, more: &Value) -> Result<(), String> {
        let mut claims = json!({ "iss": issuer, "aud": "q", "nonce": "n", "exp": get_current_timestamp() });
        more.as_object().into_iter().flatten().for_each(|(name, value)| claims[name] = value.clone());
        let tenants = Vec::from_iter(tenants.iter().map(|tenant| (*tenant).to_owned()));
        let expected = Expected { issuer, tenants: &tenants, client_id: "q", nonce: "n" };
        Signed { claims, key_issuer: key_issuer.map(str::to_owned) }.id_token(expected).map(drop)
    }

    #[test]
    fn wrong_or_missing_claim_is_refused_with_its_cause() {
        assert_eq!(check("i", &[], None, &json!({ "aud": ["other", "q"], "azp": "q", "nbf": 1.5 })), Ok(()));
        for (name, wrong, cause) in [
            ("iss", json!("other"), "issuer"),
            ("aud", json!(["other"]), "audience"),
            ("azp", json!("other"), "azp"),
            ("exp", json!(get_current_timestamp() - 120), "exp"),
            ("nbf", json!(get_current_timestamp() + 120), "not"),
            ("nonce", json!("other"), "nonce"),
        ] {
            let why = check("i", &[], None, &json!({ name: wrong })).expect_err(name);
            assert!(why.contains(cause), "{why}");
            assert!(check("i", &[], None, &json!({ name: null })).is_err(), "{name}");
        }
    }

    #[test]
    fn only_google_may_leave_out_the_scheme() {
        assert_eq!(check(GOOGLE, &[], None, &json!({ "iss": "accounts.google.com" })), Ok(()));
        assert!(check("https://id.test", &[], None, &json!({ "iss": "id.test" })).is_err());
    }

    #[test]
    fn issuer_of_all_tenants_admits_only_listed_ones_with_their_own_keys() {
        let (all, of) =
            ("https://e.test/{tenantid}/v2.0", |tenant: &str| format!("https://e.test/{tenant}/v2.0"));
        let token = |issuer: &str, tenant: &str| json!({ "iss": of(issuer), "tid": tenant });
        assert_eq!(check(all, &["a", "b"], Some(all), &token("a", "a")), Ok(()));
        assert!(check(all, &["a"], None, &token("c", "c")).expect_err("unlisted").contains("entra_tenants"));
        assert!(check(all, &["a", "b"], None, &token("b", "a")).is_err());
        assert!(check(all, &["a", "b"], Some(&of("b")), &token("a", "a")).is_err());
        assert!(
            check(all, &[], None, &token("a", "a")).is_err() && check(all, &[], None, &json!({})).is_err()
        );
    }
}
