//! Derives a person's name and role from the claims of an ID token.

use percent_encoding::percent_decode_str;
use quartet_broker::TokenRole;
use serde_json::Value;

use crate::jwt::claims::find;

/// Maximum length in bytes of a person's name and subject, which are both stored in a cookie. It is OpenID Connect's limit for `sub`.
const LONGEST: usize = 255;

const VERIFIED: &str = "email_verified";

/// Entra ID sends no `email_verified`. With this optional claim it says whether the owner of the address's domain is verified.
const VERIFIED_BY_ENTRA: &str = "xms_edov";

const UNVERIFIED: &str = "the provider marks the e-mail address as unverified; verify it there. If the provider marks all addresses so, \
    as Authentik does, and nobody can choose their own, set http.oidc.accept_unverified_email";

/// The rules that map the claims of an ID token to a person's name and role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PersonRules {
    /// The claim that holds the person's display name.
    pub name_claim: String,
    /// The claim with roles or groups.
    pub role_claim: String,
    /// Whether an e-mail address gives a role or a name although the provider marks it as unverified.
    pub accepts_unverified_email: bool,
    /// For each role, the values of `role_claim` that grant it. The first matching role wins.
    pub roles: Vec<(TokenRole, Vec<String>)>,
}

/// A person whom the OpenID provider has authenticated.
#[derive(Debug, PartialEq, Eq)]
pub struct Person {
    /// The person's display name. It may change, and need not be unique.
    pub name: String,
    /// The provider's permanent id for the person: the `sub` claim.
    pub subject: String,
    /// What the person may do.
    pub role: TokenRole,
}

impl PersonRules {
    pub(super) fn misses_a_claim(&self, claims: &Value) -> bool {
        [&self.name_claim, &self.role_claim].iter().any(|name| find(claims, name).is_none())
            || self.cannot_judge_email(claims)
    }

    pub(super) fn misses_role_claim(&self, claims: &Value) -> bool {
        find(claims, &self.role_claim).is_none()
    }

    /// Whether the provider has left out the role claim for its length. The user info does not have it either then.
    pub(super) fn role_claim_is_too_long(&self, claims: &Value) -> bool {
        claims["_claim_names"].get(&self.role_claim).is_some()
    }

    /// Whether only the user info can tell if the e-mail address may be used.
    pub(super) fn cannot_judge_email(&self, claims: &Value) -> bool {
        self.rests_on_email() && (claims["email"].is_null() || claims[VERIFIED].is_null())
    }

    /// Whether the role, or the name that the ACL uses, is an e-mail address that must not be unverified.
    fn rests_on_email(&self) -> bool {
        !self.accepts_unverified_email && (self.role_claim == "email" || self.name_claim == "email")
    }

    pub(super) fn person(&self, claims: &Value) -> Result<Person, String> {
        let text = |claim| {
            find(claims, claim)?
                .as_str()
                .filter(|text| (1..=LONGEST).contains(&text.len()) && !text.contains(char::is_control))
        };
        let subject = text("sub").ok_or("the ID token has no claim sub")?;
        let is_unverified = !claims["email"].is_null()
            && [VERIFIED, VERIFIED_BY_ENTRA].iter().any(|flag| is_false(&claims[flag]));
        // The ACL and the audit trail use the name, so an address that anybody can claim does not stand in for it.
        let address = text("email").filter(|_| !is_unverified || self.accepts_unverified_email);
        let (name, claim) = (text(&self.name_claim).or(address).unwrap_or(subject), &self.role_claim);
        let is_cognito = claims["cognito:username"].is_string() && claim != "email";
        let grants =
            |values: &Value, one: &str| has(values, one) || (is_cognito && is_in_flat_list(values, one));
        let why = match find(claims, claim) {
            Some(_) if is_unverified && self.rests_on_email() => UNVERIFIED.to_owned(),
            Some(values)
                if let Some((role, _)) =
                    self.roles.iter().find(|(_, all)| all.iter().any(|one| grants(values, one))) =>
            {
                return Ok(Person { name: name.to_owned(), subject: subject.to_owned(), role: *role });
            }
            Some(values) => format!(
                "the claim {claim} is {:.300}, and none of that is in write, read or users under [http.oidc]",
                values.to_string()
            ),
            None if self.role_claim_is_too_long(claims) => format!(
                "the provider leaves out the claim {claim} since it is too long; use app roles, or send only the groups of this application"
            ),
            None => format!(
                "the provider sends no claim {claim}; give the person a role, and have it put into the ID token. Or name another claim as \
                 http.oidc.role_claim"
            ),
        };
        Err(format!("{name:?} has no role: {why}"))
    }
}

/// Cognito writes the flag as text.
fn is_false(flag: &Value) -> bool {
    *flag == false || *flag == 0 || flag.as_str().is_some_and(|text| text.eq_ignore_ascii_case("false"))
}

fn has(claim: &Value, wanted: &str) -> bool {
    match claim {
        Value::Array(all) => all.iter().any(|one| one == wanted),
        // The provider Zitadel sends roles as an object with one key per role.
        Value::Object(all) => all.get(wanted).is_some_and(Value::is_object),
        one => one == wanted,
    }
}

/// Cognito writes several values from a federated provider as one text, `[a, b]`, and encodes each as in a form. Other providers' texts
/// are not split, since a person may be able to choose a part of one.
fn is_in_flat_list(claim: &Value, wanted: &str) -> bool {
    let list = claim.as_str().and_then(|text| text.strip_prefix('[')?.strip_suffix(']'));
    list.is_some_and(|list| {
        list.split(',').any(|one| percent_decode_str(&one.trim().replace('+', " ")).eq(wanted.bytes()))
    })
}

/// Adds the UserInfo claims in `more` that the ID token lacks, provided that both have the same `sub` (OpenID Connect Core 1.0, section
/// 5.3.2). An address that the user info marks as unverified is so, whatever the ID token says.
pub(super) fn add_user_info(claims: &mut Value, more: Value) {
    if let (Value::Object(claims), Value::Object(more)) = (claims, more)
        && claims.get("sub") == more.get("sub")
    {
        let addresses = [&*claims, &more].map(|all| all.get("email").and_then(Value::as_str));
        let is_other_address = matches!(addresses, [Some(one), Some(other)] if one != other);
        if !is_other_address && more.get(VERIFIED).is_some_and(is_false) {
            claims.insert(VERIFIED.to_owned(), false.into());
        }
        for (name, value) in more {
            claims.entry(name).or_insert(value);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn role(claims: &Value) -> Result<TokenRole, String> {
        let roles =
            vec![(TokenRole::Write, vec!["admins".to_owned()]), (TokenRole::Read, vec!["staff".to_owned()])];
        PersonRules {
            accepts_unverified_email: false,
            name_claim: "name".to_owned(),
            role_claim: "groups".to_owned(),
            roles,
        }
        .person(claims)
        .map(|person| person.role)
    }

    #[test]
    fn unverified_email_address_gives_no_role_unless_that_is_accepted() {
        let gets_in = |claim: &str, accepts_unverified_email, flag: Value| {
            let roles = vec![(TokenRole::Write, vec!["a@b".to_owned(), "admins".to_owned()])];
            let rules = PersonRules {
                name_claim: "sub".into(),
                role_claim: claim.into(),
                accepts_unverified_email,
                roles,
            };
            rules
                .person(&json!({ "sub": "x", "email": "a@b", "groups": ["admins"], "email_verified": flag }))
                .is_ok()
        };
        assert_eq!(
            [json!(true), json!(null), json!(false), json!("false")]
                .map(|flag| gets_in("email", false, flag)),
            [true, true, false, false]
        );
        assert!(gets_in("email", true, json!(false)) && gets_in("groups", false, json!(false)));
    }

    fn by_email(name_claim: &str, role_claim: &str) -> PersonRules {
        PersonRules {
            name_claim: name_claim.into(),
            role_claim: role_claim.into(),
            accepts_unverified_email: false,
            roles: vec![(TokenRole::Write, vec!["a@b".to_owned(), "admins".to_owned()])],
        }
    }

    #[test]
    fn address_that_the_user_info_marks_as_unverified_gives_no_role_and_no_name() {
        for rules in [by_email("sub", "email"), by_email("email", "groups")] {
            for mut claims in [
                json!({ "sub": "x", "email_verified": true }),
                json!({ "sub": "x", "email": "a@b", "email_verified": null }),
                json!({ "sub": "x", "email": "a@b" }),
            ] {
                claims["groups"] = json!(["admins"]);
                assert!(rules.cannot_judge_email(&claims) && rules.misses_a_claim(&claims), "{claims}");
                add_user_info(&mut claims, json!({ "sub": "x", "email": "a@b", "email_verified": false }));
                assert!(rules.person(&claims).expect_err("refused").contains("unverified"), "{claims}");
            }
        }
    }

    #[test]
    fn address_that_entra_marks_as_unverified_gives_no_role() {
        let gets_in = |flag| {
            by_email("sub", "email").person(&json!({ "sub": "x", "email": "a@b", "xms_edov": flag })).is_ok()
        };
        assert!(gets_in(true) && !gets_in(false));
    }

    #[test]
    fn unverified_address_does_not_stand_in_for_a_missing_name() {
        let name = |flag| {
            let claims = json!({ "sub": "x", "email": "a@b", "email_verified": flag, "groups": "admins" });
            by_email("preferred_username", "groups").person(&claims).expect("a role").name
        };
        assert_eq!([name(true), name(false)], ["a@b", "x"]);
    }

    #[test]
    fn verified_address_needs_no_user_info_and_is_not_doubted_for_another_one() {
        let (rules, mut claims) =
            (by_email("sub", "email"), json!({ "sub": "x", "email": "a@b", "email_verified": true }));
        assert!(!rules.cannot_judge_email(&claims));
        add_user_info(&mut claims, json!({ "sub": "x", "email": "other@b", "email_verified": false }));
        assert!(rules.person(&claims).is_ok());
        assert!(!by_email("sub", "groups").cannot_judge_email(&json!({ "sub": "x" })));
    }

    #[test]
    fn role_needs_an_exact_claim_value_and_the_first_configured_match_wins() {
        for (groups, expected) in [
            (json!(["staff", "admins"]), Some(TokenRole::Write)),
            (json!("staff"), Some(TokenRole::Read)),
            (json!({ "staff": { "1": "example.org" }, "admins": false }), Some(TokenRole::Read)),
            (json!("former admins"), None),
            (json!(["Admins", "/admins"]), None),
            (Value::Null, None),
        ] {
            assert_eq!(role(&json!({ "sub": "1", "groups": groups })).ok(), expected, "{groups}");
        }
        assert!(role(&json!({ "groups": "admins" })).is_err());
        assert!(
            role(&json!({ "sub": "1", "_claim_names": { "groups": "src1" } }))
                .expect_err("refused")
                .contains("too long")
        );
    }

    #[test]
    fn user_info_only_adds_claims_about_the_same_person() {
        let mut claims = json!({ "sub": "1" });
        for (subject, group) in [("2", "admins"), ("1", "staff"), ("1", "admins")] {
            add_user_info(&mut claims, json!({ "sub": subject, "groups": group }));
        }
        assert_eq!(role(&claims), Ok(TokenRole::Read));
    }

    #[test]
    fn list_in_one_text_is_read_only_from_cognito() {
        let of_cognito =
            |groups: &str| role(&json!({ "sub": "1", "cognito:username": "ann", "groups": groups })).ok();
        assert_eq!(of_cognito("[staff, admins]"), Some(TokenRole::Write));
        assert_eq!(of_cognito("[former+admins,x%2Cadmins,st%61ff]"), Some(TokenRole::Read));
        assert_eq!(of_cognito("staff, admins"), None);
        assert!(role(&json!({ "sub": "1", "groups": "[staff, admins]" })).is_err());
    }
}
