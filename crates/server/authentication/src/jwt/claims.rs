//! Finds claims in a token, also nested ones, and checks those that are required.

use serde_json::Value;

/// A value that a claim must have, or must list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequiredClaim {
    /// The claim's name. Dots select nested claims.
    pub name: String,
    /// The value that the claim must equal or contain.
    pub value: String,
}

/// Looks up a claim by a dotted path into nested objects. Keys may contain dots themselves, as in `kubernetes.io.namespace`.
pub(crate) fn find<'a>(claims: &'a Value, name: &str) -> Option<&'a Value> {
    claims.get(name).or_else(|| {
        name.rmatch_indices('.').find_map(|(dot, _)| find(claims.get(&name[..dot])?, &name[dot + 1..]))
    })
}

/// Returns the tenant in the claim `name`: a string, a number (a database id), or a list with exactly one such value (Keycloak lists a
/// user's organizations).
pub(crate) fn tenant(claims: &Value, name: &str) -> Option<Box<str>> {
    let claim = find(claims, name)?;
    let one = claim.as_array().filter(|all| all.len() == 1).and_then(|all| all.first()).unwrap_or(claim);
    one.as_str().map(Box::from).or_else(|| Some(one.as_u64()?.to_string().into()))
}

impl RequiredClaim {
    fn is_in(&self, claim: &Value) -> bool {
        match claim {
            Value::Array(all) => all.iter().any(|one| self.is_in(one)),
            // A scope claim is a space-separated list (RFC 8693, section 4.2).
            Value::String(words) if matches!(self.name.as_str(), "scope" | "scp") => {
                words.split(' ').any(|word| word == self.value)
            }
            Value::String(text) => *text == self.value,
            Value::Bool(_) | Value::Number(_) => {
                self.value.parse::<Value>().is_ok_and(|value| value == *claim)
            }
            Value::Null | Value::Object(_) => false,
        }
    }
}

/// Checks the required claims. If several values are listed for one claim, one match is enough.
pub(super) fn check_required(claims: &Value, required: &[RequiredClaim]) -> Result<(), String> {
    let is_met = |name: &str| {
        find(claims, name)
            .is_some_and(|claim| required.iter().any(|one| one.name == name && one.is_in(claim)))
    };
    let unmet = required.iter().find(|one| !is_met(&one.name));
    unmet.map_or(Ok(()), |one| {
        Err(format!("its claim {} has no value of authentication.jwt.required_claims", one.name))
    })
}

/// Checks that the `iss` claim matches the issuer of the signing key. Microsoft Entra's multi-tenant issuer contains `{tenantid}`, which
/// stands for the token's `tid` claim.
pub(super) fn check_issuer(claims: &Value, issuer: &str) -> Result<(), String> {
    let issuer = issuer.replace("{tenantid}", claims["tid"].as_str().unwrap_or_default());
    if claims["iss"].as_str().is_some_and(|own| own.trim_end_matches('/') == issuer.trim_end_matches('/')) {
        return Ok(());
    }
    Err(format!(
        "its claim iss is {}, and the keys are those of {issuer:?}; if the token is right, write authentication.jwt.issuer",
        claims["iss"]
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_required_claim_must_match_one_of_its_allowed_values() {
        let claims = json!({"client_id": "a b", "scope": "mqtt x", "kubernetes.io": {"pod": {"name": "p"}}, "realm": {"roles": ["r"]}, "ok": true});
        let holds = |all: &str| {
            let pairs = all.split(',').filter_map(|pair| pair.split_once('='));
            check_required(
                &claims,
                &Vec::from_iter(
                    pairs.map(|(name, value)| RequiredClaim { name: name.into(), value: value.into() }),
                ),
            )
            .is_ok()
        };
        assert!(holds("client_id=c,client_id=a b,scope=mqtt,kubernetes.io.pod.name=p,realm.roles=r,ok=true"));
        for unmet in ["client_id=a", "scope=mq", "ok=true,realm.roles=s", "absent=null", "realm=r"] {
            assert!(!holds(unmet), "{unmet}");
        }
    }
}
