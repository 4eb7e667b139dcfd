//! Users and their password hashes, in a file that `quartet passwd` or `mosquitto_passwd` writes.
//!
//! Each line is `name:hash` ([`PasswordHash`]). Empty lines and lines that begin with `#` are ignored. A file with an error in any line is
//! refused as a whole: otherwise some users would be missing.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::sync::Arc;

use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use quartet_acl::Lookalike;
use quartet_admin::alarms::LoginFile;
use quartet_broker::Principal;
use quartet_packet::{ReasonCode, Utf8String};

use super::file_error::{self, AuthFileError};
use super::guard::LoginAttempt;
use super::password_hash::PasswordHash;
use super::{CheckResult, LoginRequest};
use quartet_units::words;

/// The configuration keys for the paths of the password file and the SCRAM file, as cited in errors.
pub(super) const SETTING: &str = "authentication.password_file.path";
pub(super) const SCRAM_SETTING: &str = "authentication.scram.path";

/// Maximum size of a password file in bytes, enough for half a million users.
pub const LARGEST: u64 = 64 << 20;

/// Maximum number of errors reported for one file.
const MOST_FAULTS: usize = 20;

/// The decoy hash for unknown users if the file has no users. It has the usual cost, so that the check takes the usual time, and matches no
/// password.
const NOBODY: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$bm9ib2R5bm9ib2R5$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

/// Parses the lines of a password file, with hashed or plain passwords. Yields each line's number (from 1) with the user name and the text
/// after the colon, or with an error. Spaces around names are ignored, as in Mosquitto.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, Result<(&str, &str), String>)> {
    let lines = (1..).zip(text.lines().map(str::trim_start));
    let lines = lines.filter(|(_, line)| !line.trim_end().is_empty() && !line.starts_with('#'));
    lines.map(|(number, line)| (number, split(line)))
}

/// Splits a line into name and secret, with specific errors for typical mistakes of hand editing and spreadsheet exports.
fn split(line: &str) -> Result<(&str, &str), String> {
    if line.starts_with('"') && line.trim_end().ends_with('"') {
        return Err("it is in quotation marks, as spreadsheets export text; remove them".to_owned());
    }
    let Some((name, secret)) = line.split_once(':') else {
        return Err(match line.contains([';', ',', '\t']) {
            true => "it has the columns of a spreadsheet; put a colon between name and password".to_owned(),
            false => "it has no colon; write a name, a colon, and the password or its hash".to_owned(),
        });
    };
    let name = name.trim_end();
    let mut lookalikes = name.chars().enumerate().filter_map(|(at, found)| Some((at, Lookalike::of(found)?)));
    // Reject look-alike characters, except for a typographic quotation mark after the first character, which may be intended.
    match lookalikes.find(|(at, found)| *at == 0 || !found.is_quote()) {
        Some((_, found)) => Err(format!("in the name is {found}")),
        None if name.contains(char::is_control) => {
            Err("in the name is a control character, as of a terminal's colours; remove it".to_owned())
        }
        None if name.is_empty() => Err("there is no user name before the colon".to_owned()),
        None if Utf8String::try_from(name).is_err() => Err("MQTT does not allow such a user name".to_owned()),
        None => Ok((name, secret)),
    }
}

struct UserLine {
    /// The hash as text.
    text: Box<str>,
    hash: PasswordHash,
}

/// All users of one file.
pub(super) struct PasswordFile {
    users: HashMap<Box<str>, Arc<UserLine>>,
    /// All users as a list, from which `pretend` picks a decoy hash for an unknown name.
    all: Vec<Arc<UserLine>>,
    nobody: PasswordHash,
    hasher: RandomState,
}

impl PasswordFile {
    /// Reads and parses a password file.
    ///
    /// # Errors
    /// Returns the first errors in the file, at most `MOST_FAULTS`.
    pub(super) fn load(setting: &'static str, path: &Path) -> Result<Self, Vec<AuthFileError>> {
        let text = file_error::read_text(setting, path, LARGEST).map_err(|fault| vec![fault])?;
        // Reject an empty file, which is probably incompletely written. A file that is meant to have no users must contain a comment.
        if text.trim().is_empty() {
            let wrong =
                "it is empty; `quartet passwd FILE USER` adds a user (for none write a line `# nobody`)";
            return Err(vec![AuthFileError::of_file(setting, path, wrong)]);
        }
        let mut users = HashMap::new();
        let (mut all, mut faults) = (Vec::new(), Vec::new());
        for (number, line) in lines(&text) {
            let known = line.and_then(|(user, hash)| {
                let text = hash.trim();
                let hash = PasswordHash::read(text).map_err(|wrong| format!("{user:?}: {wrong}"))?;
                match users.entry(Box::<str>::from(user)) {
                    Entry::Vacant(place) => {
                        Ok(Arc::clone(place.insert(Arc::new(UserLine { text: text.into(), hash }))))
                    }
                    Entry::Occupied(_) => Err(format!("{user:?} has a line already; remove one")),
                }
            });
            match known {
                Ok(known) => all.push(known),
                Err(wrong) => faults.push(AuthFileError::of_line(setting, path, number, wrong)),
            }
            if faults.len() >= MOST_FAULTS {
                break;
            }
        }
        let nobody =
            PasswordHash::read(NOBODY).map_err(|wrong| vec![AuthFileError::of_file(setting, path, wrong)])?;
        match faults.is_empty() {
            true => Ok(Self { users, all, nobody, hasher: RandomState::new() }),
            false => Err(faults),
        }
    }

    /// All users: name, hash, and the hash as text.
    pub(super) fn users(&self) -> impl Iterator<Item = (&str, &PasswordHash, &str)> {
        self.users.iter().map(|(name, known)| (&**name, &known.hash, &*known.text))
    }

    /// Returns a digest of the users, used to detect nodes whose files differ. Comments and the order of lines do not affect it.
    pub(super) fn version(&self, setting: &str) -> LoginFile {
        let mut users: Vec<_> = self.users().map(|(name, _, hash)| (name, hash)).collect();
        users.sort_unstable();
        let mut digest = Context::new(&SHA256);
        users
            .iter()
            .flat_map(|(name, hash)| [*name, ":", *hash, "\n"])
            .for_each(|part| digest.update(part.as_bytes()));
        let digest = Bytes::copy_from_slice(digest.finish().as_ref());
        LoginFile { setting: setting.to_owned(), digest, holds: words::count(users.len() as u64, "user") }
    }

    pub(super) fn has(&self, user: &str) -> bool {
        self.users.contains_key(user)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.users.is_empty()
    }

    pub(super) async fn ask(&self, login: &LoginRequest, attempt: &mut LoginAttempt<'_>) -> CheckResult {
        let Some(user) = &login.credentials.user_name else { return CheckResult::Unknown };
        let Some(known) = self.users.get(user.as_str()) else { return CheckResult::Unknown };
        if login.credentials.password.is_none() {
            return CheckResult::Refused(ReasonCode::BadUserNameOrPassword);
        }
        if attempt.was_verified(&known.text) {
            return CheckResult::Accepted(Principal(user.clone()).into());
        }
        match attempt.verify(&known.text, known.hash.clone()).await {
            Ok(true) => CheckResult::Accepted(Principal(user.clone()).into()),
            Ok(false) => CheckResult::Refused(ReasonCode::BadUserNameOrPassword),
            Err(reason) => CheckResult::Refused(reason),
        }
    }

    /// Checks an unknown user's password against a decoy hash, so that the response time does not reveal which users exist. A name always
    /// gets the same decoy, and so the same time.
    pub(super) async fn pretend(
        &self,
        login: &LoginRequest,
        attempt: &mut LoginAttempt<'_>,
    ) -> Result<(), ReasonCode> {
        if login.credentials.password.is_none() {
            return Ok(());
        }
        let user = login.credentials.user_name.as_ref().map_or("", |user| user.as_str());
        let count = u64::try_from(self.all.len()).unwrap_or(u64::MAX).max(1);
        let place = usize::try_from(self.hasher.hash_one(user) % count).unwrap_or(0);
        let hash = self.all.get(place).map_or(&self.nobody, |known| &known.hash).clone();
        attempt.pretend(hash).await
    }
}
