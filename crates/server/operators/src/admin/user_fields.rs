//! Validates the user fields of an operator's request, and converts them to a `UserEdit`. The CLI runs the same checks before it sends a
//! request.

use quartet_acl::Lookalike;
use quartet_admin::users::UserFields;
use quartet_broker::{SecretEdit, SecretHash, UserEdit};
use quartet_packet::Utf8String;

use super::clock::Clock;
use quartet_authentication::password_hash::PasswordHash;
use quartet_authentication::scram_keys::ScramKeys;
use quartet_authentication::{OPERATOR_PREFIX, secret};

/// The maximum bytes of a user name, group or client id. `LONGEST_TEXT` limits notes and secrets. Every node keeps users in memory.
const LONGEST_NAME: usize = 256;
const LONGEST_TEXT: usize = 1024;

/// The maximum number of groups, and of client ids, of one user. Each group is looked up for each message.
const MOST_NAMES: usize = 64;

/// Validates all fields of a user, including the name.
///
/// # Errors
/// Describes the first invalid field. The message never contains a secret.
pub fn check(fields: &UserFields) -> Result<(), String> {
    check_name("the name", &fields.name)?;
    if fields.name.starts_with(OPERATOR_PREFIX) {
        return Err(format!("names that begin with {OPERATOR_PREFIX} are those of operators; take another"));
    }
    check_values(fields)
}

/// Checks the fields of a user, except the name.
pub(super) fn check_values(fields: &UserFields) -> Result<(), String> {
    for (what, names) in [("group", &fields.groups), ("client id", &fields.client_ids)] {
        if names.as_ref().is_some_and(|names| names.len() > MOST_NAMES) {
            return Err(format!("a user has at most {MOST_NAMES} {what}s"));
        }
        names.iter().flatten().try_for_each(|name| check_name(&format!("a {what}"), name))?;
    }
    check_note("the note", fields.note.as_deref().unwrap_or_default())?;
    fields.until.iter().try_for_each(|until| Clock::now(None).read_end(until).map(drop))?;
    let secrets: Vec<_> = [&fields.password, &fields.secret, &fields.hash].into_iter().flatten().collect();
    match (secrets.as_slice(), fields.no_secret) {
        ([], _) => Ok(()),
        ([_], true) | ([_, _, ..], _) => Err("give at most one of password, secret, hash and no_secret".to_owned()),
        ([one], _) if one.is_empty() || one.len() > LONGEST_TEXT => Err(format!("a password has 1 to {LONGEST_TEXT} bytes")),
        ([one], _) if fields.secret.is_some() && !secret::is_long_enough(one) => {
            Err("the secret is too short for 128 bits: it needs 22 letters and digits, or 32 of hex; give it as a password".to_owned())
        }
        ([one], _) if fields.hash.is_some() => match PasswordHash::read(one) {
            Ok(_) if one.contains(' ') => Err("the hash has a space".to_owned()),
            Ok(_) => Ok(()),
            Err(wrong) => Err(format!("the hash: {}", wrong.split(';').next().unwrap_or_default())),
        },
        ([_], _) => Ok(()),
    }
}

pub(super) fn check_name(what: &str, name: &str) -> Result<(), String> {
    // Allow typographic quotation marks after the first character, where they may be intended, as in O’Neil.
    let mut lookalikes = name.chars().enumerate().filter_map(|(at, found)| Some((at, Lookalike::of(found)?)));
    Err(match lookalikes.find(|(at, found)| *at == 0 || !found.is_quote()) {
        _ if name.is_empty() || name.len() > LONGEST_NAME => {
            format!("{what} must have 1 to {LONGEST_NAME} bytes")
        }
        Some((_, found)) => format!("in {what} is {found}"),
        None if name.contains(is_unseen) => {
            format!("{what} has a character that nobody sees: {name:?}; remove it")
        }
        None if name.trim() != name => format!("{what} begins or ends with a space: {name:?}; remove it"),
        None if Utf8String::try_from(name).is_err() => format!("MQTT does not allow {what}: {name:?}"),
        None => return Ok(()),
    })
}

pub(super) fn check_note(what: &str, note: &str) -> Result<(), String> {
    if note.len() > LONGEST_TEXT { Err(format!("{what} has more than {LONGEST_TEXT} bytes")) } else { Ok(()) }
}

/// Whether a character is invisible: a control character, or one that changes the direction of text.
fn is_unseen(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Whether the secret in `fields` needs an expensive hash, which takes milliseconds.
#[must_use]
pub fn is_slow(fields: &UserFields) -> bool {
    fields.password.is_some() || fields.scram && fields.secret.is_some()
}

/// Hashes a password in the format of a password file. `beside` holds the SCRAM keys of an older secret that remains valid, if there is
/// one.
///
/// # Errors
/// The error text of the hashing library.
pub fn hash_password(password: &str, scram: bool, beside: Option<&ScramKeys>) -> Result<String, String> {
    match scram {
        true => Ok(ScramKeys::beside(beside, password.as_bytes()).to_string()),
        false => PasswordHash::make(password.as_bytes()).map_err(|error| error.to_string()),
    }
}

/// Finds the existing hash that matches the secret in `fields`. A new hash would have another salt and close the user's connections.
pub(super) fn same_secret<'a>(fields: &UserFields, present: &'a [SecretHash]) -> Option<&'a SecretHash> {
    present.iter().find(|hash| match fields.password.as_ref().or(fields.secret.as_ref()) {
        Some(given) => {
            (!fields.scram || secret::scram_keys(hash).is_some())
                && secret::is_hash_of(hash, given.as_bytes())
        }
        None => matches!(hash, SecretHash::Text(text) if Some(&**text) == fields.hash.as_deref()),
    })
}

/// Hashes the password or secret in `fields`, which must have been validated. `None` if they have none.
pub(super) fn hash(fields: &UserFields, beside: Option<&ScramKeys>) -> Result<Option<SecretHash>, String> {
    if let Some(secret) = &fields.secret {
        let keys = fields.scram.then(|| ScramKeys::beside(beside, secret.as_bytes()));
        return Ok(Some(secret::of_generated(secret, keys.as_ref())));
    }
    let of_password = fields.password.as_ref().map(|password| hash_password(password, fields.scram, beside));
    Ok(of_password.transpose()?.or_else(|| fields.hash.clone()).map(|text| SecretHash::Text(text.into())))
}

/// Converts validated `fields`, and the `hash` of their secret, to a `UserEdit`.
pub(super) fn edit(fields: &UserFields, hash: Option<SecretHash>, clock: Clock) -> Result<UserEdit, String> {
    let old_until = fields.keep_old.as_deref().map(|until| clock.read_end(until)).transpose()?;
    let secret = hash.map(|hash| match old_until {
        _ if fields.keep_secret => SecretEdit::IfNone(hash),
        Some(until) => SecretEdit::Rotate(hash, until),
        None => SecretEdit::Replace(hash),
    });
    Ok(UserEdit {
        name: fields.name.as_str().into(),
        secret: secret.or((fields.no_secret && !fields.keep_secret).then_some(SecretEdit::EndAll)),
        groups: fields.groups.as_ref().map(|groups| groups.iter().collect()),
        is_disabled: fields.disabled,
        until: fields.until.as_ref().map(|until| clock.read_end(until)).transpose()?,
        client_ids: fields.client_ids.as_ref().map(|ids| ids.iter().map(|id| id.as_str().into()).collect()),
        only_own_client_ids: fields.only_own_client_ids,
        note: fields.note.as_deref().map(Box::from),
        ..UserEdit::default()
    })
}

/// Describes what `fields` change, for the audit trail. A new secret is mentioned, but never shown.
pub(super) fn in_words(fields: &UserFields) -> String {
    let list = |what: &str, names: &Option<Vec<String>>| {
        names.as_ref().map(|names| format!("{what} [{}]", names.join(", ")))
    };
    let parts = [
        Some(fields.name.clone()),
        fields
            .tenant
            .as_ref()
            .map(|name| if name.is_empty() { "no tenant".to_owned() } else { format!("tenant {name}") }),
        list("groups", &fields.groups),
        fields.disabled.map(|disabled| if disabled { "disabled" } else { "enabled" }.to_owned()),
        fields.names_secret().then(|| "a new secret".to_owned()),
        fields.no_secret.then(|| "no secret".to_owned()),
        fields.until.as_ref().map(|until| format!("until {until}")),
        list("client ids", &fields.client_ids),
        fields
            .only_own_client_ids
            .map(|only| if only { "no other client ids" } else { "any client id" }.to_owned()),
        fields.note.as_ref().map(|note| if note.is_empty() { "no note" } else { "a note" }.to_owned()),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deceptive_user_names_are_rejected_but_unusual_ones_are_accepted() {
        let named = |name: &str| check(&UserFields { name: name.to_owned(), ..UserFields::default() });
        for good in ["press-7", "a/b+#", "..", "-", "<b>", "=1+1", "Zoë O’Neil", "a:b", "%u"] {
            assert_eq!(named(good), Ok(()), "{good}");
        }
        for bad in [
            "",
            " a",
            "a\n",
            "a\0",
            "a\u{1b}[0m",
            "a\u{a0}b",
            "a\u{200b}",
            "\u{202e}a",
            "console:ann",
            &"a".repeat(257),
        ] {
            assert!(named(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn error_messages_and_audit_texts_never_contain_the_secret() {
        let (name, text) = ("ann".to_owned(), Some("hunter2".to_owned()));
        for fields in [
            UserFields { name: name.clone(), secret: text.clone(), ..UserFields::default() },
            UserFields { name: name.clone(), hash: text.clone(), ..UserFields::default() },
            UserFields { name, password: text, no_secret: true, ..UserFields::default() },
        ] {
            assert!(check(&fields).is_err_and(|fault| !fault.contains("hunter2")));
            assert!(!in_words(&fields).contains("hunter2"));
        }
    }
}
