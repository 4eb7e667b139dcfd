//! Reads many users from a text, one on each line: `USER:PASSWORD`, or `USER:HASH` as in a password file.
//!
//! A hash is stored unchanged, or refused: if it were hashed again, nobody could log in with the password. All lines are checked before the
//! first password is hashed.

use anyhow::{anyhow, bail, ensure};
use quartet_acl::Lookalike;
use quartet_authentication::password_file::lines;
use quartet_authentication::password_hash::{PasswordHash, kind};

use super::users::check_name;

/// The password of a user, or its hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Secret<'a> {
    Password(&'a str),
    Hash(&'a str),
}

/// The advice in errors about a password that looks like a hash or like a copying mistake.
const SET_UNCHANGED: &str = "a password that really looks like this is set with `quartet passwd FILE USER`";

/// Parses the user and the secret on each line of `text`. `source` names the input in errors. With `scram`, hashes other than SCRAM keys
/// are rejected.
pub(super) fn users<'a>(
    text: &'a str,
    source: &str,
    scram: bool,
) -> anyhow::Result<Vec<(&'a str, Secret<'a>)>> {
    let read = lines(text).map(|(number, line)| {
        let (user, secret) = line.map_err(|wrong| anyhow!("line {number} of {source}: {wrong}"))?;
        let given = check_name(user).and_then(|()| given(secret, scram));
        Ok((user, given.map_err(|wrong| anyhow!("line {number} of {source}: {wrong:#}"))?))
    });
    let users = read.collect::<anyhow::Result<Vec<_>>>()?;
    for end in [';', ','] {
        let has_it =
            |(_, given): &(_, Secret<'_>)| matches!(given, Secret::Password(text) if text.ends_with(end));
        ensure!(
            users.len() < 2 || !users.iter().all(has_it),
            "every line ends with {end:?}, as spreadsheets export empty columns; remove it"
        );
    }
    Ok(users)
}

fn given(secret: &str, scram: bool) -> anyhow::Result<Secret<'_>> {
    let hash = secret.trim();
    if let Some(kind) = kind(hash) {
        let read = PasswordHash::read(hash).map_err(|wrong| anyhow!("{wrong}; {SET_UNCHANGED}"))?;
        ensure!(
            !scram || matches!(read, PasswordHash::Scram(_)),
            "it is hashed already ({kind}), and keys for SCRAM can only be made from a password; leave out --scram, or give the password"
        );
        return Ok(Secret::Hash(hash));
    }
    ensure!(
        hash == secret,
        "the password begins or ends with a space or a tab; remove it, or if it is meant: {SET_UNCHANGED}"
    );
    if let Some(found) = secret.chars().filter_map(Lookalike::of).find(|found| !found.is_quote()) {
        bail!("in the password is {found}, or if it is meant: {SET_UNCHANGED}");
    }
    Ok(Secret::Password(secret))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOSQUITTO: &str = "$7$101$0x7v+8PEVnWd9F6D$mEvydCOxlJbYmhUhjnO5bAtZo68IkEJNLJVm5sb0Jke+NQ+37M61RWmv4so5ub5W4fMolEPRU4dgX6L7WxT4Rw==";

    #[test]
    fn existing_hash_is_recognised_and_not_treated_as_a_password() {
        let text = format!("# all\nann:se:cret\n\nbob : {MOSQUITTO} \n");
        let expected = [("ann", Secret::Password("se:cret")), ("bob", Secret::Hash(MOSQUITTO))];
        assert_eq!(users(&text, "input", false).expect("good"), expected);
    }

    #[test]
    fn malformed_or_ambiguous_user_lines_are_rejected_with_line_and_cause() {
        let scram = format!("ann:{MOSQUITTO}");
        let cases = [
            (
                "ann:a\nbob:$2y$10$abcdefghijklmnopqrstuu5Lo0g67CiD3M4RpN1BmBb4Crp5w7dbK",
                false,
                "line 2",
                "bcrypt",
            ),
            ("ann:$7$101$0x7v", false, "line 1", "not whole"),
            (&scram, true, "line 1", "hashed already"),
            ("\"ann:a\"\nbob:b", false, "line 1", "quotation marks"),
            ("ann;a\nbob;b", false, "line 1", "columns"),
            ("ann\ta\nbob\tb", false, "line 1", "columns"),
            ("ann:a;;\nbob:b;;", false, "every line", "';'"),
            ("ann:a\nbob:b ", false, "line 2", "ends with a space"),
            ("ann:a\u{a0}b", false, "line 1", "no-break space"),
            ("an\u{200b}n:a", false, "line 1", "invisible"),
            ("ann", false, "line 1", "no colon"),
            ("\u{1b}[32mann:a", false, "line 1", "control character"),
        ];
        for (text, scram, place, cause) in cases {
            let said = users(text, "input", scram).expect_err(text).to_string();
            assert!(said.starts_with(place) && said.contains(cause), "{text:?}: {said}");
        }
    }
}
